#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Explains whether the service mesh allows a call."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh_call_info
short_description: Explain whether the service mesh allows a call
description:
  - Evaluates a mesh service's rules for a call, without making the call.
  - A denied call does not fail the task; test the returned C(allowed).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  service:
    description: The called service.
    type: str
    required: true
  from:
    description: The calling service, or C(ingress) for the virtual servers.
    type: str
    required: true
  method:
    description: The HTTP method. It is ignored for a TCP service.
    type: str
    default: GET
  path:
    description: The request path. It is ignored for a TCP service.
    type: str
    default: /
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Stop the deployment unless storefront may create orders
  ballast.lb.mesh_call_info:
    service: orders
    from: storefront
    method: POST
    path: /orders
  register: call
  failed_when: call is failed or not call.allowed
"""

RETURN = r"""
allowed:
  description: Whether the call would reach the application. It is always true in authorization mode C(log_only).
  returned: success
  type: bool
explanation:
  description: >-
    The API's C(MeshExplanation), with the matching rule in C(rule_index), the caller's C(local_port), and the
    C(workloads) that can receive the call.
  returned: success
  type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "service": {"type": "str", "required": True},
    "from": {"type": "str", "required": True},
    "method": {"type": "str", "default": "GET"},
    "path": {"type": "str", "default": "/"},
}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Explains the call, in check mode too."""
    body = {name: module.params[name] for name in ("from", "method", "path")}
    explanation = api.send("POST", ("mesh-services", module.params["service"], "explain"), body=body).json()
    return {"changed": False, "allowed": explanation["allowed"], "explanation": explanation}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
