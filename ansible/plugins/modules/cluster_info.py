#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Reads what the cluster is and what is wrong with it."""

from __future__ import annotations

DOCUMENTATION = r"""
module: cluster_info
short_description: Read the state of the cluster
description:
  - Returns the nodes and their status, the owner of each traffic group, and all current problems.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Read the state of the cluster
  ballast.lb.cluster_info:
  register: cluster

- name: Fail if there is a critical problem
  ansible.builtin.assert:
    that: cluster.status.diagnostics | selectattr('severity', 'eq', 'critical') | length == 0
"""

RETURN = r"""
cluster:
  description: Cluster information, such as C(name), C(leader), C(writable), C(nodes) and C(steps).
  returned: success
  type: dict
status:
  description: >-
    The status of each node in C(nodes), and the current problems, most severe first. Problems are listed as text in
    C(problems) and in machine-readable form in C(diagnostics).
  returned: success
  type: dict
ha:
  description: The traffic groups, each with its owner and the node that would take over next.
  returned: success
  type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run


def act(_module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Reads the state."""
    return {"changed": False, **{part: api.get(part) for part in ("cluster", "status", "ha")}}


def main() -> None:
    """Runs the module."""
    run(act, {})


if __name__ == "__main__":
    main()
