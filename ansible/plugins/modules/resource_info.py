#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Reads resources of any kind."""

from __future__ import annotations

DOCUMENTATION = r"""
module: resource_info
short_description: Read resources of any kind
description:
  - Returns the configuration of resources and, optionally, their runtime status on each node.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  kind:
    description: >-
      The resource kind, which is the name of the module that manages it, such as C(pool) or C(virtual_server).
    type: str
    required: true
  name:
    description: Returns only the resource with this name.
    type: str
  labels:
    description: Returns only resources that have all of these labels.
    type: dict
  query:
    description: Returns only resources whose name, description or labels contain this string.
    type: str
  status:
    description: Includes the runtime status from each node, such as member health, certificate expiry or rule hits.
    type: bool
    default: false
attributes:
  diff_mode:
    description: This module makes no changes.
    support: none
"""

EXAMPLES = r"""
- name: Read a pool and the health of its members
  ballast.lb.resource_info:
    kind: pool
    name: web
    status: true
  register: web

- name: Read the hit counts of a policy's rules into shop.resources[0].status.rules
  ballast.lb.resource_info:
    kind: policy
    name: shop
    status: true
  register: shop

- name: Read all virtual servers of a team
  ballast.lb.resource_info:
    kind: virtual_server
    labels:
      team: web
"""

RETURN = r"""
resources:
  description: The resources, sorted by name, without secrets.
  returned: success
  type: list
  elements: dict
  contains:
    name:
      description: The resource name.
      type: str
    labels:
      description: Key-value labels.
      type: dict
    description:
      description: A free-form description.
      type: str
    spec:
      description: The settings, with the same names as the options of the module for that kind.
      type: dict
    status:
      description: The runtime status that the nodes report.
      returned: when C(status) is set and the resource has a status
      type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._kinds import PLURALS
from ..module_utils._module import run
from ..module_utils._resource import find
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "kind": {"type": "str", "required": True},
    "name": {"type": "str"},
    "labels": {"type": "dict"},
    "query": {"type": "str"},
    "status": {"type": "bool", "default": False},
}
PAGE_MAX_COUNT = 500


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Reads one resource, or those of a list that are wanted."""
    parameters = module.params
    plural = PLURALS.get(parameters["kind"])
    if not plural:
        raise ClientError(f"kind must be one of {', '.join(PLURALS)} (got {parameters['kind']!r})")
    labels = parameters["labels"] or {}
    if parameters["name"]:
        found = find(api, (plural, parameters["name"]), status=parameters["status"])
        resources = [found] if found and labels.items() <= found.get("labels", {}).items() else []
    else:
        query = {"q": parameters["query"], "status": parameters["status"], "limit": PAGE_MAX_COUNT}
        query["label"] = [f"{key}={value}" for key, value in labels.items()]
        resources = pages(api, plural, query)
    return {"changed": False, "resources": resources}


def pages(api: Client, plural: str, query: dict[str, Any]) -> list[Any]:
    """All pages of a list."""
    resources: list[Any] = []
    while True:
        page = api.get(plural, query=query)
        resources += page["items"]
        if not page.get("next_cursor"):
            return resources
        query = {**query, "cursor": page["next_cursor"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS, mutually_exclusive=[("name", "query")])


if __name__ == "__main__":
    main()
