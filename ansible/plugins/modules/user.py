#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages users."""

from __future__ import annotations

DOCUMENTATION = r"""
module: user
short_description: Manage users
description:
  - A local user account.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.resource.replaceable
options:
  disabled:
    description:
      - Whether the account is disabled. Disabling it blocks sign-in and ends the user's sessions.
      - The default is C(false).
    type: bool
  password:
    description:
      - >-
        Password (at least 10 characters, up to 1,024 bytes). Write-only. Easily guessed passwords are rejected.
        Required for a new user; if omitted in an update, the current password is kept.
    type: str
  role:
    description:
      - Role granted to the user.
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
        Labels that limit the user's access, such as C(team=web) (up to 64). Access is limited to resources that have
        at least one of them. If empty, there is no limit. Not allowed with the C(admin) role.
    type: list
    elements: str
  second_factor:
    description:
      - >-
        The user's 2FA enrollment, if any. Users enroll themselves; an administrator can reset 2FA by setting
        C(enrolled_at_ms) to 0.
      - >-
        A 2FA enrollment: an authenticator app (TOTP, RFC 6238) and recovery codes in case it is lost.
    type: dict
    suboptions:
      enrolled_at_ms:
        description:
          - Time of enrollment, in milliseconds since the Unix epoch.
          - Required unless it is already set.
        type: int
  second_factor_required:
    description:
      - Whether the user must set up two-factor authentication (2FA) before doing anything else.
      - The default is C(false).
    type: bool
"""

EXAMPLES = r"""
- name: Let Ada edit her team's resources
  ballast.lb.user:
    name: ada
    role: editor
    scope: [team=web]
    password: "{{ ada_password }}"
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
"""

from ..module_utils._options.user import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("users", OPTIONS, ["present", "replaced", "absent"], is_provisional=False)


if __name__ == "__main__":
    main()
