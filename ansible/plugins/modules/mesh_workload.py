#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Drains, enables or revokes a workload of the service mesh."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh_workload
short_description: Drain, enable or revoke a mesh workload
description:
  - Draining and enabling require the operator role, and revoking requires the editor role.
  - A drained workload gets no new calls. The task does not wait for its open calls to finish.
  - Revoking is permanent. The sidecar exits, and needs a new token to enroll again.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  service:
    description: The workload's mesh service.
    type: str
    required: true
  name:
    description: >-
      The workload's name, as M(ballast.lb.mesh_info) lists it. A workload that enrolls under a name that is taken, such
      as that of a revoked workload, gets a suffix.
    type: str
    required: true
  state:
    description: The state of the workload.
    type: str
    choices: [enabled, drained, revoked]
    required: true
  force:
    description: Drains the workload even if it is the last healthy one in its pool.
    type: bool
    default: false
  wait_timeout:
    description: Seconds to wait for an enabled workload to be healthy. With 0, the task does not wait.
    type: int
    default: 300
  note:
    description: The reason for the change, shown in the history.
    type: str
attributes:
  diff_mode:
    description: Shows the state before and after.
    support: full
"""

EXAMPLES = r"""
- name: Stop sending calls to this host
  ballast.lb.mesh_workload:
    service: orders
    name: "{{ inventory_hostname }}"
    state: drained
  delegate_to: localhost

- name: Send calls again, and wait until the application is healthy
  ballast.lb.mesh_workload:
    service: orders
    name: "{{ inventory_hostname }}"
    state: enabled
  delegate_to: localhost
"""

RETURN = r"""
workload:
  description: The API's C(WorkloadStatus), with fields such as C(state), C(drained), C(pool) and C(address).
  returned: success
  type: dict
"""

import re
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import poll, run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "service": {"type": "str", "required": True},
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["enabled", "drained", "revoked"], "required": True},
    "force": {"type": "bool", "default": False},
    "wait_timeout": {"type": "int", "default": 300},
    "note": {"type": "str"},
}
# The API's action for each state.
ACTIONS = {"enabled": "enable", "drained": "drain", "revoked": "revoke"}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Changes the workload, unless it is already in the wanted state."""
    service, name, wanted = (module.params[key] for key in ("service", "name", "state"))
    workload, namesakes = find(api, service, name)
    before = state_of(workload)
    if namesakes:
        module.warn(f"this task does not affect {', '.join(namesakes)}, which enrolled under the same name")
    if before == "revoked" and wanted != "revoked":
        raise ClientError(f"workload {name} of mesh service {service} is revoked", code="not_able")
    changed = before != wanted
    result = {"changed": changed, "diff": {"before": {"state": before}, "after": {"state": wanted}}}
    if module.check_mode:
        return {**result, "workload": workload}
    if changed:
        query = {"note": module.params["note"], "force": module.params["force"] if wanted == "drained" else None}
        api.send("POST", ("mesh-services", service, "workloads", name, ACTIONS[wanted]), query=query)

    def unhealthy() -> str:
        current = find(api, service, name)[0]
        return "" if current["state"] == "healthy" else str(current.get("health_reason") or f"it is {current['state']}")

    if wanted == "enabled" and module.params["wait_timeout"] > 0:
        try:
            poll(f"workload {name} to be healthy", module.params["wait_timeout"], unhealthy)
        except ClientError as error:
            raise ClientError(str(error), **error.facts, changed=changed) from error
    return {**result, "workload": find(api, service, name)[0]}


def find(api: Client, service: str, name: str) -> tuple[dict[str, Any], list[str]]:
    """The workload, and the unrevoked workloads that got a suffix because they enrolled under its name."""
    workloads = {it["name"]: it for it in api.get("mesh")["workloads"] if it["service"] == service}
    suffixed = re.compile(re.escape(name) + "-[0-9a-f]{6}")
    namesakes = [other for other, it in workloads.items() if suffixed.fullmatch(other) and it["state"] != "revoked"]
    if name not in workloads:
        hint = f"; did you mean {' or '.join(namesakes)}?" if namesakes else ""
        raise ClientError(f"mesh service {service} has no workload {name}{hint}", code="not_found")
    return workloads[name], namesakes


def state_of(workload: dict[str, Any]) -> str:
    """The workload's state, in the terms of the `state` option."""
    if workload["state"] == "revoked":
        return "revoked"
    return "drained" if workload["drained"] else "enabled"


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
