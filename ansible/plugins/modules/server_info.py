#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Lists the machines behind the pools."""

from __future__ import annotations

DOCUMENTATION = r"""
module: server_info
short_description: List backend machines with their members in all pools
description:
  - Returns each IP address that pool members have, and whether that machine gets traffic.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  address:
    description: Returns only the server with this IP address, and fails if there is none.
    type: str
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Stop unless the machine is out of all its pools
  ballast.lb.server_info:
    address: 192.0.2.21
  register: found
  failed_when: found.servers[0].state != 'idle'
"""

RETURN = r"""
servers:
  description:
    - The servers, each with C(address), C(state), C(in_flight) and C(members).
    - The state is C(in_service), C(partly_in_service), C(draining) or C(idle).
  returned: success
  type: list
  elements: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {"address": {"type": "str"}}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Lists the servers."""
    address = module.params["address"]
    return {"changed": False, "servers": [api.get("servers", address)] if address else api.get("servers")["items"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
