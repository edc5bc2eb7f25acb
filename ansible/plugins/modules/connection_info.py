#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Lists the connections that the kernel forwards."""

from __future__ import annotations

DOCUMENTATION = r"""
module: connection_info
short_description: List the connections that the kernel forwards
description:
  - Returns the connections of virtual servers in the kernel modes C(nat), C(dr) and C(tunnel), from all traffic nodes.
  - Requires the C(operator) role.
author:
  - Ballast (@ballast-lb)
options:
  virtual_server:
    description: Filters by virtual server.
    type: str
  client:
    description: Filters by client IP address or network.
    type: str
  member:
    description: Filters by member name, IP address, or address and port.
    type: str
  connection_state:
    description: Filters by connection state.
    type: str
    choices: [opening, established, closing, closed]
  node:
    description: Filters by node.
    type: str
  synced:
    description: Also lists the copies of connections that are synchronized between nodes for failover.
    type: bool
    default: false
  limit:
    description: The maximum number of connections to list, up to 10000.
    type: int
    default: 1000
extends_documentation_fragment:
  - ballast.lb.connection
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Wait until a member has no established connections
  ballast.lb.connection_info:
    member: web-1
    connection_state: established
    limit: 1
  register: listed
  until: listed.matched_count == 0 and not listed.errors
  retries: 60
  delay: 5
"""

RETURN = r"""
connections:
  description: The connections, each with C(node), C(virtual_server), C(client), C(member), C(state) and more.
  returned: success
  type: list
  elements: dict
matched_count:
  description: The number of matching connections, including those beyond I(limit).
  returned: success
  type: int
errors:
  description: Nodes whose connections could not be listed, each with the reason.
  returned: success
  type: list
  elements: str
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run

ARGUMENTS: dict[str, dict[str, Any]] = {
    "virtual_server": {"type": "str"},
    "client": {"type": "str"},
    "member": {"type": "str"},
    "connection_state": {"type": "str", "choices": ["opening", "established", "closing", "closed"]},
    "node": {"type": "str"},
    "synced": {"type": "bool", "default": False},
    "limit": {"type": "int", "default": 1000},
}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Lists the connections."""
    query = {name: module.params[name] for name in ARGUMENTS}
    query["state"] = query.pop("connection_state")
    return {"changed": False, **api.get("connections", query=query)}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
