#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Finds recent failed, denied and slow requests."""

from __future__ import annotations

DOCUMENTATION = r"""
module: request_info
short_description: Find recent failed, denied and slow requests
description:
  - Searches the requests that the traffic nodes keep in memory. Requires the C(operator) role.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  request_id:
    description: Filters by the value of C(X-Request-ID), or by trace ID.
    type: str
  client:
    description: Filters by client IP address or network.
    type: str
  site:
    description: Filters by site.
    type: str
  virtual_server:
    description: Filters by virtual server.
    type: str
  host:
    description: Filters by host name.
    type: str
  path_prefix:
    description: Filters by the beginning of the path.
    type: str
  status:
    description: Filters by response status, such as V(503), V(5xx) or V(400-499).
    type: str
  reason:
    description: Filters by failure reason.
    type: str
  pool:
    description: Filters by pool.
    type: str
  member:
    description: Filters by member.
    type: str
  min_duration_ms:
    description: Returns only requests that took at least this long.
    type: int
  limit:
    description: The maximum number of requests to return, up to 500.
    type: int
    default: 100
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Show the latest errors of a site
  ballast.lb.request_info:
    site: shop
    status: 5xx
    limit: 10
"""

RETURN = r"""
requests:
  description: The requests, newest first. Each has the fields of an access log record, and C(node).
  returned: success
  type: list
  elements: dict
is_truncated:
  description: Whether more requests match than O(limit) allows.
  returned: success
  type: bool
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "request_id": {"type": "str"},
    "client": {"type": "str"},
    "site": {"type": "str"},
    "virtual_server": {"type": "str"},
    "host": {"type": "str"},
    "path_prefix": {"type": "str"},
    "status": {"type": "str"},
    "reason": {"type": "str"},
    "pool": {"type": "str"},
    "member": {"type": "str"},
    "min_duration_ms": {"type": "int"},
    "limit": {"type": "int", "default": 100},
}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Searches."""
    found = api.get("requests", query={name: module.params[name] for name in ARGUMENTS})
    for node, why in found["unreachable"].items():
        module.warn(f"node {node} was not searched: {why}")
    return {"changed": False, "requests": found["items"], "is_truncated": found["is_truncated"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
