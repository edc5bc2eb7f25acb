#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Waits until the cluster is as it should be."""

from __future__ import annotations

DOCUMENTATION = r"""
module: wait
short_description: Wait until the cluster is healthy
description:
  - >-
    Returns once every node responds, is a voter and has applied the current configuration, and the cluster accepts
    writes. Run it after maintenance on one node, before you move on to the next.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  nodes:
    description:
      - Names of nodes that must be in the cluster. By default, the module checks only the cluster's current nodes.
    type: list
    elements: str
  index:
    description: The index of a change that every node must have applied, such as one returned by M(ballast.lb.config).
    type: int
  serving:
    description: >-
      Also waits until the cluster reports no critical problems, such as a virtual server that can't serve clients.
    type: bool
    default: false
  certificates:
    description:
      - Names of ACME certificates that must have been issued for their currently configured domain names.
      - If the certificate authority (CA) rejects an order, the task fails immediately with the CA's error.
    type: list
    elements: str
  wait_timeout:
    description: How long to wait, in seconds.
    type: int
    default: 300
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Wait until the cluster is healthy
  ballast.lb.wait:
    nodes: [lb1, lb2, witness]
    serving: true

- name: Wait for the first certificate
  ballast.lb.wait:
    certificates: [shop]
"""

RETURN = r"""
index:
  description: The index of the configuration that every node has applied.
  returned: success
  type: int
problems:
  description: Messages for any remaining problems, such as a member that is down.
  returned: success
  type: list
  elements: str
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError, Unavailable
from ..module_utils._module import poll, run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "nodes": {"type": "list", "elements": "str"},
    "index": {"type": "int"},
    "serving": {"type": "bool", "default": False},
    "certificates": {"type": "list", "elements": "str"},
    "wait_timeout": {"type": "int", "default": 300},
}
# How long to try for one look, in seconds: nodes that restart do not answer at first.
LOOK_TIMEOUT_S = 5


def missing(status: dict[str, Any], wanted: dict[str, Any], index: int) -> list[str]:
    """What keeps the cluster from being healthy, in parts of a sentence. Every node must work with `index`."""
    reports = {it["name"]: it for it in status["nodes"]}
    left = [f"node {name} is not in the cluster" for name in wanted["nodes"] or [] if name not in reports]
    if not status["writable"]:
        left.append("the cluster is read-only")
    for name, report in reports.items():
        node = report["status"]
        if node is None:
            left.append(f"{name} is not responding: {report['error']}")
            continue
        if node["node_id"] not in node["raft"]["voters"]:
            left.append(f"{name} is not a voter yet")
        behind = [plane for plane in node["planes"] if plane["error"] or plane["applied_index"] < index]
        left += [f"{name}: {it['plane']} {it['error'] or 'has not caught up'}" for it in behind]
    if wanted["serving"]:
        left += [it["message"] for it in status.get("diagnostics", []) if it["severity"] == "critical"]
    return left


def not_issued(report: dict[str, Any]) -> list[str]:
    """Why a certificate is still awaited; empty once it is issued. Raises if the CA has rejected its order."""
    if report["state"] == "current":
        return []
    name, failure = report["certificate"], report.get("failure")
    if not failure:
        return [f"certificate {name} is being ordered"]
    message = f"certificate {name} was not issued: {failure['message']}"
    # An order that is still open survived a transient error, and an attempt without backoff never reached the CA.
    backs_off = failure["next_try_at_ms"] > failure["last_at_ms"]
    if report["state"] == "failed" and "order" not in report and backs_off:
        raise ClientError(message)
    return [message]


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Looks until nothing is missing."""
    api.timeout_s = min(api.timeout_s, LOOK_TIMEOUT_S)
    status: dict[str, Any] = {}
    index = module.params["index"]

    def look() -> str:
        nonlocal index
        try:
            status.update(api.get("status"))
            reports = [api.get("certificates", name, "issuance") for name in module.params["certificates"] or []]
        except Unavailable as error:
            return str(error)
        # That of the first look: others may go on changing things.
        index = index or status["index"]
        awaited = [why for report in reports for why in not_issued(report)]
        return "; ".join(awaited + missing(status, module.params, index))

    poll("the cluster", module.params["wait_timeout"], look)
    return {"changed": False, "index": index, "problems": status["problems"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
