#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages credential sets."""

from __future__ import annotations

DOCUMENTATION = r"""
module: credential_set
short_description: Manage credential sets
description:
  - >-
    Users and API keys for the C(basic_auth) and C(api_key) filters. They give no access to Ballast itself. Passwords
    and keys are stored as hashes and never returned.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  api_keys:
    description:
      - Keys for C(api_key) (up to 5,000). Removing a key revokes access immediately.
    type: list
    elements: dict
    suboptions:
      expires_at_ms:
        description:
          - Expiration time, in milliseconds since the Unix epoch. If omitted, the key never expires.
        type: int
      name:
        description:
          - Name of the key's owner (up to 256 bytes, without colons). It is logged as the user.
        type: str
        required: true
      secret:
        description:
          - >-
            The key (16 to 256 visible ASCII characters), such as the output of C(openssl rand -hex 32). Write-only,
            and stored as a SHA-256 hash.
        type: str
      secret_sha256:
        description:
          - SHA-256 hash of the key in hexadecimal, to keep the key itself out of configuration files. Write-only.
        type: str
  htpasswd:
    description:
      - >-
        Contents of an htpasswd file, with one C(name:hash) per line. Write-only. Each line adds a user to C(users),
        or sets the hash of the user with that name. Locked accounts and repeated names are skipped with a warning.
    type: str
  users:
    description:
      - Users for C(basic_auth) (up to 5,000). Removing a user revokes access immediately.
    type: list
    elements: dict
    suboptions:
      name:
        description:
          - Username (up to 256 bytes, without colons). It is case-sensitive.
        type: str
        required: true
      password:
        description:
          - >-
            Password (up to 256 bytes). Write-only, and stored as an Argon2id hash. One request can set up to 100
            passwords.
        type: str
      password_hash:
        description:
          - >-
            Hash of the password, as in an htpasswd file: bcrypt, Argon2, SHA-crypt, MD5-crypt (C($apr1$), C($1$)) or
            C({SHA}). Write-only.
        type: str
"""

EXAMPLES = r"""
- name: Define who may use the staging site and its API
  ballast.lb.credential_set:
    name: staging
    users:
      - name: ann
        password: "{{ staging_password | default('change this password') }}"
    api_keys:
      - name: ci
        secret_sha256: ff8440e3c5f3587ec807de7d2e4eb6ca3b9ba551c8a3f4b79cefdb3f7a264370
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

from ..module_utils._options.credential_set import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("credential-sets", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
