#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages ACME accounts."""

from __future__ import annotations

DOCUMENTATION = r"""
module: acme_account
short_description: Manage ACME accounts
description:
  - An account with an ACME certificate authority (CA), such as Let's Encrypt, for automatic certificates.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  ca_pem:
    description:
      - >-
        CA certificates used to verify the ACME server's TLS certificate, in PEM format (up to 64 certificates and 256
        KiB). If omitted, the node's system trust store is used.
    type: str
  challenge:
    description:
      - Challenge type used to prove control of the domain names.
      - The default is C(http-01).
    type: str
    choices:
      - http-01
      - tls-alpn-01
      - dns-01
  contacts:
    description:
      - Email addresses at which the CA can contact you (up to 8).
    type: list
    elements: str
  directory_url:
    description:
      - URL of the CA's ACME directory, such as C(https://acme-v02.api.letsencrypt.org/directory). Must use HTTPS.
      - Required unless it is already set.
    type: str
  dns:
    description:
      - >-
        How records are published at a DNS provider. The C(dns-01) challenge requires this or C(use_dns_zones), and
        the others allow neither.
      - Settings for publishing the DNS records of the C(dns-01) challenge.
    type: dict
    suboptions:
      hook:
        description:
          - >-
            Name of the hook that creates and deletes the records. Its command is defined under C([acme.dns_hooks]) in
            each node's C(node.toml).
          - Required unless it is already set.
        type: str
      propagation_s:
        description:
          - Time to wait for a new record to reach all name servers, in seconds (0 to 3,600).
          - The default is C(30).
        type: int
  external_account:
    description:
      - External account binding (EAB) credentials, for CAs that require an existing account.
      - >-
        External account binding (EAB): links the ACME account to an existing account at the CA (RFC 8555 §7.3.4).
    type: dict
    suboptions:
      hmac_key:
        description:
          - >-
            HMAC key issued by the CA, in base64url. Write-only. If omitted in an update, the stored key is kept,
            unless C(key_id) or C(directory_url) changes.
        type: str
      key_id:
        description:
          - Key ID issued by the CA (1 to 2,048 bytes).
          - Required unless it is already set.
        type: str
  terms_of_service_agreed:
    description:
      - Whether you agree to the CA's terms of service. Most CAs require this to create an account.
      - The default is C(false).
    type: bool
  use_dns_zones:
    description:
      - >-
        Whether the cluster's own DNS zones complete the C(dns-01) challenge for the names in them. Only other names
        then need C(dns).
      - The default is C(false).
    type: bool
"""

EXAMPLES = r"""
- {"name": "Delete one of the ACME accounts", "ballast.lb.acme_account": {"name": "old", "state": "absent"}}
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

from ..module_utils._options.acme_account import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("acme-accounts", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
