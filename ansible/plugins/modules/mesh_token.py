#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Creates an enrollment token for the sidecars of a mesh service."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh_token
short_description: Create an enrollment token for a mesh service
description:
  - Creates a new token on every run, so the task always reports a change. Requires the editor role.
  - The result contains the secret, so set C(no_log) on the task. The C(ballast.lb.sidecar) role creates its own tokens.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  service:
    description: The mesh service that sidecars enroll as.
    type: str
    required: true
  valid_s:
    description: How long the token can be used, in seconds (10 to 31,536,000).
    type: int
    default: 3600
  single_use:
    description: Whether only one sidecar can enroll with the token.
    type: bool
    default: false
  note:
    description: The reason for the change, shown in the history.
    type: str
attributes:
  diff_mode:
    description: Enrollment tokens are not part of the configuration.
    support: none
"""

EXAMPLES = r"""
- name: Create a token for an autoscaling group, valid for 30 days
  ballast.lb.mesh_token:
    service: orders
    valid_s: 2592000
  register: enrollment
  no_log: true
"""

RETURN = r"""
secret:
  description: The token, for the sidecar's token file. It is returned only once.
  returned: success, except in check mode
  type: str
id:
  description: The token's public ID.
  returned: success, except in check mode
  type: str
expires_at_ms:
  description: When the token expires, in milliseconds since the Unix epoch.
  returned: success, except in check mode
  type: int
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import foreseen, run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "service": {"type": "str", "required": True},
    "valid_s": {"type": "int", "default": 3600},
    "single_use": {"type": "bool", "default": False},
    "note": {"type": "str"},
}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Creates the token, or in check mode only checks that the service exists."""
    path = ("mesh-services", module.params["service"])
    if module.check_mode:
        try:
            api.get(*path)
        except ClientError as error:
            return foreseen(module, error)
        return {"changed": True}
    body = {name: module.params[name] for name in ("valid_s", "single_use")}
    token = api.send("POST", (*path, "tokens"), query={"note": module.params["note"]}, body=body).json()
    return {"changed": True, "secret": token["token"], "id": token["id"], "expires_at_ms": token["expires_at_ms"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
