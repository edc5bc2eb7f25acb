#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Asks the digital twin of a pool a what-if question."""

from __future__ import annotations

DOCUMENTATION = r"""
module: simulation_info
short_description: Predict a pool's latency, errors and load after a change
description:
  - >-
    Simulates the pool from its recorded timings, which requires C(record_timings) in the pool. The options can be
    combined. Nothing is changed.
  - An answer of C(cannot_tell) or C(overloaded) does not fail the task; test the returned C(verdict).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  pool:
    description: The pool to simulate.
    type: str
    required: true
  drain:
    description: Members that are drained.
    type: list
    elements: str
  lose:
    description: Members that crash.
    type: list
    elements: str
  add_count:
    description: Number of members to add.
    type: int
  add_like:
    description: The member that added members resemble. If omitted, it is the one with the median speed.
    type: str
  traffic_factor:
    description: Multiple of the recorded traffic (0.1 to 20).
    type: float
  settings:
    description: >-
      Pool settings to change: C(algorithm), C(weights), C(connection_limit), C(queue), C(retry), C(circuit_breaker),
      C(adaptive_concurrency) or C(outlier_ejection).
    type: dict
  response_timeout_ms:
    description: Response timeout to use instead of the virtual servers'.
    type: int
  headroom:
    description: Also finds how much more traffic the pool could then take.
    type: bool
  p99_limit_ms:
    description: The highest acceptable p99 for O(headroom). If omitted, it is twice the current p99.
    type: int
  window_s:
    description: How much of the recording to use, in seconds. If omitted, it is 300.
    type: int
attributes:
  diff_mode:
    description: Nothing is changed.
    support: none
"""

EXAMPLES = r"""
- name: Predict the effect of draining this host
  ballast.lb.simulation_info:
    pool: web
    drain: ["{{ inventory_hostname }}"]
  register: twin

- name: Stop the deployment if the other members cannot take the traffic
  ansible.builtin.assert:
    that:
      - twin.verdict == "predicted"
      - twin.report.after.p99_ms.high < 250
      - twin.report.after.error_percent.value < 1
    fail_msg: "{{ twin.summary }}"
"""

RETURN = r"""
verdict:
  description: C(predicted), C(overloaded) or C(cannot_tell).
  returned: success
  type: str
summary:
  description: The answer in one sentence.
  returned: success
  type: str
report:
  description: The API's C(SimulationReport), with the figures in C(before) and C(after).
  returned: success
  type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "pool": {"type": "str", "required": True},
    "drain": {"type": "list", "elements": "str"},
    "lose": {"type": "list", "elements": "str"},
    "add_count": {"type": "int"},
    "add_like": {"type": "str"},
    "traffic_factor": {"type": "float"},
    "settings": {"type": "dict"},
    "response_timeout_ms": {"type": "int"},
    "headroom": {"type": "bool"},
    "p99_limit_ms": {"type": "int"},
    "window_s": {"type": "int"},
}
# How long the node may simulate, in seconds.
SIMULATION_MAX_S = 50


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Simulates, in check mode too."""
    body = {name: module.params[name] for name in ARGUMENTS if name != "pool" and module.params[name] is not None}
    report = api.send("POST", ("pools", module.params["pool"], "simulate"), body=body, wait_s=SIMULATION_MAX_S).json()
    return {"changed": False, "verdict": report["verdict"], "summary": report["summary"]["text"], "report": report}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
