#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Reads the status of the service mesh."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh_info
short_description: Read the status of the service mesh
description:
  - Returns the mesh's services and workloads, the traffic between the services, and recently denied calls.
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
- name: Read the status of the mesh
  ballast.lb.mesh_info:
  register: status

- name: Fail if the rules of orders would deny a recent call
  ansible.builtin.assert:
    that: status.mesh.denied | selectattr('to', 'eq', 'orders') | length == 0
"""

RETURN = r"""
mesh:
  description: >-
    The API's C(MeshStatus), with C(trust_domain), C(ca_fingerprint), C(servers), C(services), C(workloads), C(edges)
    and C(denied). C(trust_domain) is null if the cluster has no mesh.
  returned: success
  type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run


def act(_module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Reads the status."""
    return {"changed": False, "mesh": api.get("mesh")}


def main() -> None:
    """Runs the module."""
    run(act, {})


if __name__ == "__main__":
    main()
