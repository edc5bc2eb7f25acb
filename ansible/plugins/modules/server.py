#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Takes a machine out of all its pools, or puts it back."""

from __future__ import annotations

DOCUMENTATION = r"""
module: server
short_description: Drain, disable or enable a machine in all of its pools
description:
  - Sets the state of every pool member that has an IP address, as one change. Requires the C(operator) role.
  - >-
    Taking a server out never gives a member more traffic than it has. For example, a drain leaves a member that is
    forced offline as it is.
  - >-
    Members that come from the service mesh cannot be changed. While one of them is enabled, the server does
    not become idle.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  address:
    description: The server's IP address.
    type: str
    required: true
  state:
    description: The state of its members.
    type: str
    required: true
    choices: [enabled, disabled, drained, forced_offline]
  members:
    description:
      - Changes only these members, each given as C(POOL/MEMBER). With an empty list, the task does nothing.
      - Pass RV(taken_out) of an earlier task to enable only the members that it took out of service.
    type: list
    elements: str
  deadline_s:
    description: With O(state=drained), closes the remaining sessions after this many seconds.
    type: int
  force:
    description: Takes out even the last healthy member of a pool that is in use.
    type: bool
    default: false
  wait:
    description: Waits until the members are idle, or with O(state=enabled) until they pass their health checks.
    type: bool
    default: true
  wait_timeout:
    description: Seconds to wait, in addition to O(deadline_s).
    type: int
    default: 300
  ignore_unreachable_nodes:
    description: >-
      Assumes that traffic nodes that do not respond are off. By default, the server is not idle until they respond,
      because a node that is cut off from the cluster can still send requests to it.
    type: bool
    default: false
  note:
    description: The reason for the change, shown in the history.
    type: str
attributes:
  diff_mode:
    description: RV(previous_states) lists what changed.
    support: none
"""

EXAMPLES = r"""
- name: Take the machine out of all its pools, and wait until it is idle
  ballast.lb.server:
    address: 192.0.2.21
    state: drained
    deadline_s: 300
  register: drain

- name: Put back the members that were in service, and wait until they are healthy
  ballast.lb.server:
    address: 192.0.2.21
    state: enabled
    members: "{{ drain.taken_out }}"
"""

RETURN = r"""
server:
  description: The server, with its C(state), C(in_flight) and C(members).
  returned: success
  type: dict
previous_states:
  description: The previous state of each member that was changed, by C(POOL/MEMBER).
  returned: success
  type: dict
taken_out:
  description: The members that were enabled before this task changed them.
  returned: success
  type: list
  elements: str
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import check_carried_out, poll, run, write
from ..module_utils._values import Arguments

# The API's action for each state.
ACTIONS = {"enabled": "enable", "disabled": "disable", "drained": "drain", "forced_offline": "force-offline"}
ARGUMENTS: Arguments = {
    "address": {"type": "str", "required": True},
    "state": {"type": "str", "required": True, "choices": list(ACTIONS)},
    "members": {"type": "list", "elements": "str"},
    "deadline_s": {"type": "int"},
    "force": {"type": "bool", "default": False},
    "wait": {"type": "bool", "default": True},
    "wait_timeout": {"type": "int", "default": 300},
    "ignore_unreachable_nodes": {"type": "bool", "default": False},
    "note": {"type": "str"},
}


def obstacle(member: dict[str, Any], enables: bool) -> str:
    """Why a member is not healthy or idle yet. Empty once it is."""
    if (member["admin_state"] == "enabled") != enables:
        return str(member["admin_state"])
    if not member["is_applied"]:
        return "not applied on every node"
    if enables:
        return str(member["health"]) if member["health"] in ("checking", "down") else ""
    return f"{member['in_flight']} in flight" if member["in_flight"] else ""


def wait(parameters: dict[str, Any], api: Client, result: dict[str, Any]) -> None:
    """Waits for the selected members, and keeps the server in `result` up to date."""
    address, selected, enables = parameters["address"], parameters["members"], parameters["state"] == "enabled"

    def members() -> dict[str, dict[str, Any]]:
        found = {f"{it['pool']}/{it['member']}": it for it in result["server"]["members"]}
        return {key: it for key, it in found.items() if key in (selected or found)}

    def look() -> str:
        result["server"] = api.get("servers", address)
        pending = [f"{key}: {obstacle(it, enables)}" for key, it in members().items() if obstacle(it, enables)]
        if not enables and not parameters["ignore_unreachable_nodes"]:
            advice = "if it is off, set ignore_unreachable_nodes"
            silent = result["server"].get("unreachable_nodes", [])
            pending += [f"node {it} does not respond ({advice})" for it in silent]
        return "; ".join(pending)

    goal = "healthy" if enables else "idle"
    timeout_s = parameters["wait_timeout"] + (parameters["deadline_s"] or 0)
    # The action has changed every configured member that the account may change.
    configured = {key: it for key, it in members().items() if not it["is_discovered"]}
    shared = ", ".join(key for key, it in configured.items() if (it["admin_state"] == "enabled") != enables)
    if shared:
        message = f"{address} cannot become {goal}, because your account cannot change {shared}"
        raise ClientError(message, code=f"member_not_{goal}", **result)
    try:
        poll(f"{address} to be {goal}", timeout_s, look, code=f"member_not_{goal}")
    except ClientError as error:
        error.facts.update(result)
        raise


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Sets the state, and waits."""
    parameters = module.params
    address, state = parameters["address"], parameters["state"]
    if parameters["members"] == []:
        return {"changed": False, "server": api.get("servers", address), "previous_states": {}, "taken_out": []}
    body = {name: parameters[name] for name in ("deadline_s", "members") if parameters[name] is not None}
    query = {"force": parameters["force"]} if state != "enabled" else {}
    answer = write(module, api, "POST", ("servers", address, ACTIONS[state]), body, query=query)
    report = answer.json()
    previous = report["changed"]
    taken_out = [key for key, was in previous.items() if was == "enabled"]
    result = {"server": report["server"], "previous_states": previous, "taken_out": taken_out}
    result["changed"] = bool(previous)
    check_carried_out(module, answer, api, bool(previous))
    if parameters["wait"] and not module.check_mode:
        wait(parameters, api, result)
    return result


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
