#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Starts and controls the automatic canary release of a site."""

from __future__ import annotations

DOCUMENTATION = r"""
module: rollout
short_description: Move a site or route to another pool in steps, with automatic rollback
description:
  - >-
    At each step, the cluster compares the errors and response times of the new pool (the canary) with those of the
    stable pool. It then continues, waits for more traffic, or rolls back.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  site:
    description: The name of the site.
    type: str
    required: true
  state:
    description:
      - C(running) starts a rollout or resumes a paused one, unless the site or route already uses the pool.
      - C(promoted) does the same, waits until the rollout ends, and fails unless the canary was promoted.
      - C(paused), C(aborted) and C(finished) apply to the site's current rollout.
    type: str
    choices: [running, promoted, paused, aborted, finished]
    default: running
  pool:
    description: The pool with the new version. Required for C(running) and C(promoted).
    type: str
  route:
    description: The route to move. If omitted, the site's own pool is replaced.
    type: str
  steps:
    description: The canary's share at each step, in percent. If omitted, the steps are 10, 25 and 50.
    type: list
    elements: int
  step_s:
    description: The minimum duration of a step, in seconds. If omitted, it is 300.
    type: int
  max_error_increase_percent:
    description: How far the canary's error rate may exceed the stable pool's, in percentage points (default 1).
    type: float
  max_latency_increase_percent:
    description: How far the canary's average response time may exceed the stable pool's, in percent (default 50).
    type: int
  stable_by:
    description: The key that keeps a client on one pool. It is C(source), or a dictionary with C(cookie) or C(header).
    type: raw
  wait_s:
    description: How long C(promoted) waits, in seconds. The rollout continues after the task has failed.
    type: int
    default: 3600
attributes:
  diff_mode:
    description: There is nothing to compare.
    support: none
"""

EXAMPLES = r"""
- name: Release the new version, and fail if it is rolled back
  ballast.lb.rollout:
    site: shop
    pool: shop-v2
    steps: [5, 20, 50]
    state: promoted
"""

RETURN = r"""
rollout:
  description: The site's rollout, with its state and measurements.
  returned: if the site has one
  type: dict
"""

import time
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import run
from ..module_utils._values import Arguments

SETTINGS: Arguments = {
    "pool": {"type": "str"},
    "route": {"type": "str"},
    "steps": {"type": "list", "elements": "int"},
    "step_s": {"type": "int"},
    "max_error_increase_percent": {"type": "float"},
    "max_latency_increase_percent": {"type": "int"},
    "stable_by": {"type": "raw"},
}
ARGUMENTS: Arguments = {
    "site": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["running", "promoted", "paused", "aborted", "finished"], "default": "running"},
    "wait_s": {"type": "int", "default": 3600},
    **SETTINGS,
}
ACTIVE = ("preparing", "running", "paused")
# For each state, its action and the states in which that action is unnecessary.
ACTIONS = {
    "paused": ("pause", ("paused",)),
    "aborted": ("abort", (None, "aborted", "rolled_back")),
    "finished": ("finish", (None, "finished")),
}


def needed_path(parameters: dict[str, Any], spec: dict[str, Any]) -> tuple[str, ...] | None:
    """The path below the site to post to, or None if the site is already in the requested state."""
    rollout = spec.get("rollout", {})
    state, settings = rollout.get("state"), rollout.get("settings", {})
    if parameters["state"] in ACTIONS:
        action, unnecessary = ACTIONS[parameters["state"]]
        return None if state in unnecessary else ("rollout", action)
    if state in ACTIVE and all(settings.get(key) == parameters[key] for key in ("pool", "route")):
        return ("rollout", "resume") if state == "paused" else None
    actions = {None: {"pool": spec.get("pool")}, **{it["name"]: it.get("action") for it in spec.get("routes", [])}}
    return None if actions.get(parameters["route"]) == {"pool": parameters["pool"]} else ("rollout",)


def wait_for_promotion(api: Client, site: str, wait_s: int, changed: bool) -> dict[str, Any]:
    """Returns the promoted rollout, or fails with the measurements."""
    deadline = time.monotonic() + wait_s
    while True:
        rollout: dict[str, Any] = api.get("sites", site, "rollout")
        if rollout["state"] == "promoted":
            return rollout
        if rollout["state"] not in ACTIVE or time.monotonic() >= deadline:
            message = f"the canary was not promoted (state {rollout['state']})"
            raise ClientError(message + evidence(rollout.get("comparison") or {}), changed=changed)
        time.sleep(1)


def evidence(comparison: dict[str, Any]) -> str:
    """The measurements of both pools, as the rest of a sentence."""
    if comparison.get("is_canary_down"):
        return "; it had no available member, or no healthy instance in its discovery source"
    counts = {"errors": "error_count", "retries": "retry_count", "4xx": "client_error_count", "3xx": "redirect_count"}
    text = ""
    for role in ("canary", "stable"):
        measured = comparison.get(role)
        if measured:
            figures = ", ".join(f"{name}: {measured.get(key, 0)}" for name, key in counts.items())
            average_ms = measured.get("average_us", 0) / 1000
            text += f"; the {role} pool had {measured.get('request_count', 0)} requests"
            text += f" ({figures}, average time: {average_ms:.1f} ms)"
    return text


def warn_if_unchecked(module: AnsibleModule, api: Client, rollout: dict[str, Any]) -> None:
    """Warns if the pool has been edited since `rollout` moved the site to it, and so may run another version."""
    pool = module.params["pool"]
    if rollout["settings"]["pool"] == pool and api.get("pools", pool)["updated_at_ms"] > rollout["changed_at_ms"]:
        module.warn(
            f"nothing was checked: pool {pool} already gets all traffic, and has been edited since its rollout; "
            "release each version through the pool that is not in use"
        )


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Brings the rollout into the requested state."""
    parameters, site = module.params, module.params["site"]
    spec = api.get("sites", site)["spec"]
    path = needed_path(parameters, spec)
    if path:
        settings = {key: parameters[key] for key in SETTINGS if parameters[key] is not None}
        body = settings if path == ("rollout",) else None
        written = api.send("POST", ("sites", site, *path), query={"dry_run": module.check_mode}, body=body).json()
        spec = written["spec"]
        for warning in written.get("warnings", []):
            module.warn(warning)
    rollout = spec.get("rollout")
    is_requested = rollout and rollout["settings"]["pool"] == parameters["pool"] and rollout["state"] in ACTIVE
    if parameters["state"] in ("running", "promoted") and rollout and not is_requested:
        warn_if_unchecked(module, api, rollout)
    if parameters["state"] == "promoted" and is_requested and not module.check_mode:
        rollout = wait_for_promotion(api, site, parameters["wait_s"], changed=bool(path))
    return {"changed": bool(path), **({"rollout": rollout} if rollout else {})}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS, required_if=[("state", state, ["pool"]) for state in ("running", "promoted")])


if __name__ == "__main__":
    main()
