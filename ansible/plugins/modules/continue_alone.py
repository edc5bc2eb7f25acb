#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Makes the surviving node drop all others."""

from __future__ import annotations

DOCUMENTATION = r"""
module: continue_alone
short_description: Continue with a single node after the others have failed
description:
  - >-
    The node that receives the request drops all other nodes, so that it has a quorum on its own. Traffic is not
    interrupted. The task fails if another node is up, and changes nothing if the node is already alone.
  - >-
    Make sure that the other nodes are down, not just unreachable, and pass only the URL of the surviving node. When a
    dropped node comes back, run C(ballastd rejoin) on it.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  cluster_name:
    description: The name of the cluster, as confirmation.
    type: str
    required: true
attributes:
  diff_mode:
    description: There is nothing to compare.
    support: none
"""

EXAMPLES = r"""
- name: Continue without the failed peer
  ballast.lb.continue_alone:
    cluster_name: prod
"""

RETURN = r"""
node:
  description: The node that continues alone.
  returned: success
  type: str
dropped_nodes:
  description: The nodes that were dropped.
  returned: success
  type: list
  elements: str
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {"cluster_name": {"type": "str", "required": True}}


def predict(api: Client, cluster_name: str) -> dict[str, Any]:
    """What the request would return, for check mode."""
    status = api.get("status")
    if status["cluster_name"] != cluster_name:
        raise ClientError("cluster_name does not match the name of this cluster", code="wrong_cluster_name")
    up = [it["name"] for it in status["nodes"] if it["status"]]
    if len(up) > 1:
        raise ClientError(f"more than one node is up: {', '.join(up)}", code="node_alive")
    return {"node": up[0], "dropped_nodes": [it["name"] for it in status["nodes"] if not it["status"]]}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Drops the other nodes."""
    name = module.params["cluster_name"]
    if module.check_mode:
        report = predict(api, name)
    else:
        report = api.send("POST", ("cluster", "continue-alone"), body={"cluster_name": name}).json()
    return {"changed": bool(report["dropped_nodes"]), "node": report["node"], "dropped_nodes": report["dropped_nodes"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
