#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages JWT providers."""

from __future__ import annotations

DOCUMENTATION = r"""
module: jwt_provider
short_description: Manage JWT providers
description:
  - >-
    An issuer of JSON Web Tokens (JWT, RFC 7519): its public keys or shared secret, and the claims that its tokens
    must have.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  algorithms:
    description:
      - >-
        Accepted public-key algorithms (1 to 32). The algorithm is determined by the signing key, not by the token's
        header. With C(hmac), only C(hmac.algorithm) is accepted.
      - The default is C(RS256, RS384, RS512, PS256, ES256, ES384, EdDSA).
    type: list
    elements: str
    choices:
      - RS256
      - RS384
      - RS512
      - PS256
      - ES256
      - ES384
      - EdDSA
  audiences:
    description:
      - >-
        Accepted audiences (up to 32). The token's C(aud) claim must contain at least one of them. If empty, the
        audience is not checked.
    type: list
    elements: str
  ca_pem:
    description:
      - >-
        CA certificates used to verify an HTTPS C(jwks_url), in PEM format (up to 64 certificates and 256 KiB). If
        omitted, the node's system trust store is used.
    type: str
  clock_skew_s:
    description:
      - Allowed clock skew between the issuer and the nodes, in seconds (0 to 600).
      - The default is C(60).
    type: int
  hmac:
    description:
      - >-
        Shared secret for tokens signed with HS256, HS384 or HS512. Set exactly one of C(jwks), C(jwks_url) and
        C(hmac).
      - A secret shared with the issuer. Only tokens signed with this secret and algorithm are accepted.
    type: dict
    suboptions:
      algorithm:
        description:
          - Signature algorithm.
          - The default is C(HS256).
        type: str
        choices:
          - HS256
          - HS384
          - HS512
      base64:
        description:
          - Whether C(secret) is base64-encoded (standard or URL-safe). It is decoded when it is set.
          - The default is C(false).
        type: bool
      secret:
        description:
          - >-
            The shared secret (32 to 1,024 bytes). Write-only, and encrypted at rest. If omitted in an update, the
            current secret is kept.
        type: str
  issuer:
    description:
      - Required value of the C(iss) claim (1 to 2,048 bytes). If omitted, the issuer is not checked.
    type: str
  jwks:
    description:
      - >-
        Public keys as an inline JSON Web Key Set (JWKS, RFC 7517 §5). The format is C({"keys": [...]}), with 1 to 64
        keys and up to 256 KiB. Set exactly one of C(jwks), C(jwks_url) and C(hmac).
    type: dict
  jwks_url:
    description:
      - >-
        URL from which each traffic node fetches the key set. Use C(https://); C(http://) is safe only on trusted
        networks, because anyone who can impersonate the server can forge tokens. Set exactly one of C(jwks),
        C(jwks_url) and C(hmac).
    type: str
  refresh_s:
    description:
      - >-
        Interval between key set fetches, in seconds (10 seconds to 1 day). A token signed with an unknown key
        triggers an early fetch, at most once every 10 seconds.
      - The default is C(300).
    type: int
  requires_expiry:
    description:
      - Whether tokens must have an expiration time (C(exp) claim).
      - The default is C(true).
    type: bool
"""

EXAMPLES = r"""
- name: Trust JWTs signed with these keys
  ballast.lb.jwt_provider:
    name: login
    issuer: https://login.example.com
    jwks: "{{ lookup('ansible.builtin.file', 'keys.json') | from_json }}"
"""

RETURN = r"""
resource:
  description: The resource, without secrets. In check mode, the resource as it would be after the change.
  returned: unless C(state) is C(absent)
  type: dict
  contains:
    name:
      description: The resource name.
      type: str
    labels:
      description: Key-value labels.
      type: dict
    description:
      description: A free-form description.
      type: str
    spec:
      description: All settings, including those that the task did not specify.
      type: dict
    revision:
      description: The index of the last change to the resource.
      type: int
unconfirmed:
  description: The index of the unconfirmed change, to pass to M(ballast.lb.confirm).
  returned: when C(confirm_within) is set and something changed
  type: int
"""

from ..module_utils._options.jwt_provider import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("jwt-providers", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
