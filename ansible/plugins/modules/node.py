#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages nodes."""

from __future__ import annotations

DOCUMENTATION = r"""
module: node
short_description: Manage nodes
description:
  - >-
    A machine in the cluster. The resource is created when the node joins; only C(availability), C(capacity),
    C(interfaces) and C(voter) can be edited.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.resource.editable
options:
  availability:
    description:
      - Whether the node can own floating IP addresses (VIPs).
      - The default is C(available).
    type: str
    choices:
      - available
      - maintenance
      - offline
  capacity:
    description:
      - >-
        Relative load that the node can handle (1 to 100,000). It is weighed against the capacity of other nodes and
        the C(load_factor) of traffic groups.
      - The default is C(100).
    type: int
  interfaces:
    description:
      - >-
        Mappings from network names to the node's interfaces (up to 64). For a network that is not listed, the
        interface is detected from the subnets of the node's addresses.
    type: list
    elements: dict
    suboptions:
      device:
        description:
          - Name of the interface on this node, such as C(eth0) (1 to 15 characters).
        type: str
        required: true
      ipv4:
        description:
          - IPv4 source address for VRRP advertisements. If omitted, the interface's first IPv4 address is used.
        type: str
      ipv6:
        description:
          - >-
            Link-local IPv6 source address for VRRP advertisements. If omitted, the interface's first link-local
            address is used.
        type: str
      network:
        description:
          - Name of the network, such as C(front). Use the same name on every node.
        type: str
        required: true
"""

EXAMPLES = r"""
- name: Declare that this node can handle twice the load
  ballast.lb.node:
    name: lb1
    capacity: 200
"""

RETURN = r"""
resource:
  description: The resource, without secrets. In check mode, the resource as it would be after the change.
  returned: unless C(state) is C(absent)
  type: dict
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
      description: All settings, including those that the task did not specify.
      type: dict
    revision:
      description: The index of the last change to the resource.
      type: int
"""

from ..module_utils._options.node import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("nodes", OPTIONS, ["present", "absent"], is_provisional=False)


if __name__ == "__main__":
    main()
