#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages tokens."""

from __future__ import annotations

DOCUMENTATION = r"""
module: token
short_description: Manage tokens
description:
  - A long-lived API token. Its secret is shown once, at creation, and stored as a hash.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.resource.replaceable
options:
  allowed_networks:
    description:
      - >-
        Networks from which the token can be used (up to 64), such as C(192.0.2.0/24). If empty, it can be used from
        anywhere.
    type: list
    elements: str
  expires_at_ms:
    description:
      - Expiration time, in milliseconds since the Unix epoch. If omitted, the token never expires.
    type: int
  role:
    description:
      - Role granted to the token.
      - Required unless it is already set.
    type: str
    choices:
      - viewer
      - operator
      - editor
      - admin
  scope:
    description:
      - >-
        Labels that limit the token's access, such as C(team=web) (up to 64). Access is limited to resources that have
        at least one of them. If empty, there is no limit. Not allowed with the C(admin) role.
    type: list
    elements: str
"""

EXAMPLES = r"""
- name: Create a token for deployments
  ballast.lb.token:
    name: deploy
    role: operator
    allowed_networks: [192.0.2.0/24]
  register: deploy
  no_log: true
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
secret:
  description: The token's secret. It is returned only once, so register the result with C(no_log).
  returned: when the token is created
  type: str
"""

from ..module_utils._options.token import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("tokens", OPTIONS, ["present", "replaced", "absent"], is_provisional=False)


if __name__ == "__main__":
    main()
