#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Moves traffic groups to other nodes."""

from __future__ import annotations

DOCUMENTATION = r"""
module: failover
short_description: Fail traffic groups over to other nodes
description:
  - >-
    Performs a planned failover of floating IP addresses (VIPs), for example before maintenance on their owner. Clients
    are not interrupted. No quorum is required.
  - >-
    After the failover, a group stays on its new owner until that node fails. To keep groups off a node, also set the
    node's C(availability) with M(ballast.lb.node).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  group:
    description: The traffic group to fail over.
    type: str
  to:
    description:
      - The node that should own C(group). If it already does, nothing changes.
      - If omitted, every run fails the group over to the node that is next in line.
    type: str
  node:
    description: Fails over all groups that this node owns.
    type: str
attributes:
  diff_mode:
    description: Shows which node owns each group.
    support: full
"""

EXAMPLES = r"""
- name: Fail over all groups that lb1 owns
  ballast.lb.failover:
    node: lb1

- name: Fail one group back to lb1
  ballast.lb.failover:
    group: blue
    to: lb1
"""

RETURN = r"""
moves:
  description: The groups that failed over, or that would in check mode.
  returned: success
  type: list
  elements: dict
  contains:
    group:
      description: The traffic group.
      type: str
    from:
      description: The previous owner.
      type: str
    to:
      description: The new owner.
      type: str
    moved_ms:
      description: The duration of the failover, in milliseconds.
      type: int
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {"group": {"type": "str"}, "to": {"type": "str"}, "node": {"type": "str"}}
# How long a move may take on top of the timeout, in seconds: clients get time to finish.
MOVE_MAX_S = 15


def planned(module: AnsibleModule, groups: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The moves that the options ask for."""
    name, to, node = (module.params[key] for key in ("group", "to", "node"))
    if node:
        leaving = [it for it in groups if node in it["owners"]]
        return [{"group": it["group"], "from": node, "to": it.get("next")} for it in leaving]
    group = next((it for it in groups if it["group"] == name), None)
    if group is None:
        raise ClientError(f"traffic group {name} does not exist")
    to = to or group.get("next")
    if not to:
        raise ClientError(f"no other node can take over traffic group {name}")
    owner = next(iter(group["owners"]), None)
    return [] if group["owners"] == [to] else [{"group": name, "from": owner, "to": to}]


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Moves the groups that are not where they should be."""
    moves = planned(module, api.get("ha")["groups"])
    if moves and not module.check_mode:
        moves = carry_out(module, api, moves)
    owners = [{it["group"]: it[side] for it in moves} for side in ("from", "to")]
    return {"changed": bool(moves), "moves": moves, "diff": {"before": owners[0], "after": owners[1]}}


def carry_out(module: AnsibleModule, api: Client, moves: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Has the cluster move them, and fails if one stays."""
    if module.params["node"]:
        path, body = ("nodes", module.params["node"], "standby"), None
    else:
        # The target is named, so that a request that is sent again moves nothing on.
        path, body = ("traffic-groups", moves[0]["group"], "failover"), {"to": moves[0]["to"]}
    done: list[dict[str, Any]] = api.send("POST", path, body=body, wait_s=MOVE_MAX_S).json()["moves"]
    failures = [f"{it['group']}: {it['error']}" for it in done if it.get("error")]
    if failures:
        changed = len(failures) < len(done)
        raise ClientError("some traffic groups did not fail over: " + "; ".join(failures), moves=done, changed=changed)
    return done


def main() -> None:
    """Runs the module."""
    run(
        act,
        ARGUMENTS,
        required_one_of=[("group", "node")],
        mutually_exclusive=[("group", "node")],
        required_by={"to": "group"},
    )


if __name__ == "__main__":
    main()
