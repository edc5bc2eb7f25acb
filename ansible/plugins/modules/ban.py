#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Bans a client from a virtual server, or lifts its ban."""

from __future__ import annotations

DOCUMENTATION = r"""
module: ban
short_description: Ban or unban a client on all nodes
description:
  - Bans an address or network from a virtual server for a limited time. Requires the operator role, and no quorum.
  - An existing ban of the same network keeps its duration. For permanent lists, use a region.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  virtual_server:
    description: The virtual server that refuses the client.
    type: str
    required: true
  network:
    description: An IP address or CIDR range.
    type: str
    required: true
  duration_s:
    description: How long a new ban lasts, in seconds (up to 30 days).
    type: int
    default: 3600
  state:
    description: Whether the network is banned.
    type: str
    choices: [present, absent]
    default: present
attributes:
  diff_mode:
    description: Bans are not part of the configuration.
    support: none
"""

EXAMPLES = r"""
- name: Ban a scraper for a day
  ballast.lb.ban:
    virtual_server: shop
    network: 203.0.113.0/24
    duration_s: 86400
"""

RETURN = r"""
pending_nodes:
  description: Nodes that did not confirm. They get the change when they are back.
  returned: changed, except in check mode
  type: list
  elements: str
"""

from ipaddress import ip_network
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "virtual_server": {"type": "str", "required": True},
    "network": {"type": "str", "required": True},
    "duration_s": {"type": "int", "default": 3600},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Changes the ban, unless it is already as wanted."""
    name, network = module.params["virtual_server"], module.params["network"]
    bans = api.send("GET", ("security", "bans"), query={"virtual_server": name, "search": network}).json()["bans"]
    is_wanted = module.params["state"] == "present"
    if is_wanted:
        # A ban on one of its sites does not cover the virtual server.
        bans = [ban for ban in bans if ban["virtual_server"] == name]
    # The listed bans overlap the network. The API refuses to lift part of a wider one, and names it.
    lengths = [ip_network(ban["network"]).prefixlen - ip_network(network).prefixlen for ban in bans]
    changed = 0 not in lengths if is_wanted else any(length <= 0 for length in lengths)
    if module.check_mode or not changed:
        return {"changed": changed}
    body = {"network": network, "duration_s": module.params["duration_s"] if is_wanted else 0}
    report = api.send("POST", ("virtual-servers", name, "bans"), body=body).json()
    return {"changed": True, "pending_nodes": report["pending_nodes"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
