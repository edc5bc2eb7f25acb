#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Starts or ends an incident action."""

from __future__ import annotations

DOCUMENTATION = r"""
module: incident_action
short_description: Start or end a drain, block, freeze, maintenance or silence
description:
  - Starts or ends an incident action. It survives applying a configuration file, a rollback and a restore.
  - Requires the operator role, and no quorum.
  - An action that is already in effect keeps its deadline.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
options:
  action:
    description:
      - What to do. V(block) adds O(network) to a region, V(drain) applies to a global site, V(freeze) to a pool with
        the adaptive algorithm, and V(silence) to a notifier.
    type: str
    required: true
    choices: [block, drain, freeze, node_maintenance, node_offline, silence, site_maintenance]
  name:
    description: The name of the region, global site, pool, node, notifier or site.
    type: str
    required: true
  state:
    description: Whether the action is in effect.
    type: str
    choices: [present, absent]
    default: present
  duration_s:
    description: End a new action after this many seconds. Required to start a V(block).
    type: int
  network:
    description: For V(block), an IP address or CIDR range.
    type: str
  allow_sources:
    description: For V(site_maintenance), the addresses and networks that are still served.
    type: list
    elements: str
attributes:
  diff_mode:
    description: Incident actions are not part of the configuration.
    support: none
"""

EXAMPLES = r"""
- name: Put the shop in maintenance for at most an hour, except for the office
  ballast.lb.incident_action:
    action: site_maintenance
    name: shop
    duration_s: 3600
    allow_sources: [192.0.2.0/24]
    note: Database migration

- name: Serve the shop again
  ballast.lb.incident_action:
    action: site_maintenance
    name: shop
    state: absent
"""

RETURN = r"""
resource:
  description: The resource after the change.
  returned: always
  type: dict
"""

import time
from ipaddress import ip_network
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import CHANGE, check_carried_out, run, write
from ..module_utils._resource import find_despite_lost_quorum
from ..module_utils._values import Arguments

# The resources of each action, and the routes that start and end it.
ROUTES = {
    "block": ("regions", "block", "unblock"),
    "drain": ("global-sites", "drain", "enable"),
    "freeze": ("pools", "freeze", "unfreeze"),
    "node_maintenance": ("nodes", "availability/maintenance", "availability/available"),
    "node_offline": ("nodes", "availability/offline", "availability/available"),
    "silence": ("notifiers", "silence", "unsilence"),
    "site_maintenance": ("sites", "maintenance", "resume"),
}
ARGUMENTS: Arguments = {
    "action": {"type": "str", "required": True, "choices": list(ROUTES)},
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "duration_s": {"type": "int"},
    "network": {"type": "str"},
    "allow_sources": {"type": "list", "elements": "str"},
    **CHANGE,
}


def networks(texts: list[str]) -> list[Any]:
    """Parses addresses and networks, so that different spellings compare equal."""
    try:
        return [ip_network(text) for text in texts]
    except ValueError as error:
        raise ClientError(str(error), code="invalid") from error


def is_in_effect(parameters: dict[str, Any], spec: dict[str, Any]) -> bool:
    """Whether the resource shows the action."""
    action = parameters["action"]
    if action == "block":
        # An expired entry stays in the list for a while.
        current = [it["cidr"] for it in spec.get("temporary", []) if it["until_ms"] > time.time() * 1000]
        return networks([parameters["network"]])[0] in networks(current)
    if action.startswith("node_"):
        return bool(action == "node_" + spec["availability"])
    if action == "site_maintenance":
        return spec.get("maintenance") is not None
    if action == "freeze":
        return bool((spec.get("adaptive") or {}).get("frozen"))
    return bool(spec.get("drained" if action == "drain" else "silenced"))


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Starts or ends the action, unless it is already as wanted."""
    parameters = module.params
    action, name, is_wanted = parameters["action"], parameters["name"], parameters["state"] == "present"
    plural, start, end = ROUTES[action]
    before = find_despite_lost_quorum(api, (plural, name)) or api.get(plural, name)
    body: Any = {"networks": [parameters["network"]]} if action == "block" else None
    is_done = is_in_effect(parameters, before["spec"]) == is_wanted
    if action == "site_maintenance" and is_wanted:
        body = {"allow_sources": parameters["allow_sources"] or []}
        allowed = (before["spec"].get("maintenance") or {}).get("allow_sources", [])
        is_done = is_done and networks(allowed) == networks(body["allow_sources"])
    if is_done:
        return {"changed": False, "resource": before}
    path = (plural, name, *(start if is_wanted else end).split("/"))
    query = {"duration_s": parameters["duration_s"]} if is_wanted else {}
    answer = write(module, api, "POST", path, body, query=query)
    after = answer.json()
    changed = after["spec"] != before["spec"]
    check_carried_out(module, answer, api, changed=changed)
    return {"changed": changed, "resource": after}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS, required_if=[("action", "block", ["network"])])


if __name__ == "__main__":
    main()
