#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages traffic groups."""

from __future__ import annotations

DOCUMENTATION = r"""
module: traffic_group
short_description: Manage traffic groups
description:
  - >-
    A set of floating IP addresses (VIPs) that fail over together. One node owns them at a time; the owner is elected
    by VRRP (RFC 9568), never by Raft. With C(bgp), all healthy nodes announce them instead.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  addresses:
    description:
      - >-
        Floating IP addresses (VIPs), IPv4 or IPv6 (1 to 64). They can be on different interfaces or VLANs and still
        fail over together.
      - Required unless it is already set.
    type: list
    elements: dict
    suboptions:
      address:
        description:
          - Unicast IPv4 or IPv6 address. Loopback and IPv6 link-local addresses are not allowed.
        type: str
        required: true
      network:
        description:
          - >-
            Name of the network that the address is on. Each node's C(interfaces) maps the name to an interface. If
            omitted, the interface whose subnet contains the address is used.
        type: str
      prefix_length:
        description:
          - >-
            Prefix length (1 to 32 for IPv4, 1 to 128 for IPv6). If omitted, it is 32 or 128, so no subnet route is
            added.
        type: int
  advert_interval_ms:
    description:
      - >-
        Interval between VRRP advertisements, in milliseconds (20 to 40,950). Must be a multiple of 10, because RFC
        9568 counts in centiseconds. A failed owner is replaced after about three intervals, which is under 300 ms by
        default. Increase it if the network or the hypervisor can stall a node for that long.
    type: int
  bgp:
    description:
      - >-
        Announces the addresses with BGP instead of electing an owner with VRRP. Of the other fields, only C(enabled),
        C(addresses), C(nodes), C(tracking.automatic) and C(tracking.pools) then apply.
      - >-
        How a traffic group's addresses are announced with BGP. Every healthy node announces each address as a host
        route, so that routers can spread traffic over the nodes (ECMP).
    type: dict
    suboptions:
      communities:
        description:
          - Communities (up to 32), such as C(65000:100), the large community C(4200000000:1:2), or C(no-export).
        type: list
        elements: str
      graceful_shutdown_s:
        description:
          - >-
            How long a node announces its routes as least preferred before a planned withdrawal, in seconds (0 to 60).
            This is graceful shutdown (RFC 8326).
          - The default is C(2).
        type: int
      hold_down_s:
        description:
          - >-
            How long a node must be healthy before it announces an address again, in seconds (0 to 300). The time
            doubles with each repeated failure, up to eight times this value (flap damping).
          - The default is C(10).
        type: int
      local_preference:
        description:
          - Local preference, for iBGP peers. Routers prefer the highest.
          - The default is C(100).
        type: int
      med:
        description:
          - Multi-exit discriminator (MED). Routers prefer the lowest.
        type: int
      peers:
        description:
          - BGP peers that get the routes (up to 64). If empty, all do.
        type: list
        elements: str
      prepend_count:
        description:
          - Additional copies of the local AS number in the AS path, for eBGP peers (0 to 10).
          - The default is C(0).
        type: int
      withdraw_when:
        description:
          - Which failures of an address's virtual servers make a node withdraw it.
          - The default is C(all_down).
        type: str
        choices:
          - all_down
          - any_down
          - never
  checksum:
    description:
      - Checksum variant for outgoing IPv4 advertisements. Both variants are accepted on incoming advertisements.
      - The default is C(rfc9568).
    type: str
    choices:
      - pseudo_header
      - rfc9568
  enabled:
    description:
      - Whether the group is enabled. If false, no node owns its addresses.
      - The default is C(true).
    type: bool
  failback:
    description:
      - Whether and when the group automatically returns to a preferred node (preemption).
      - Automatic failback of a traffic group to a preferred node.
    type: dict
    suboptions:
      delay_s:
        description:
          - How long the preferred node must be healthy before it takes over, in seconds (0 to 300).
          - The default is C(60).
        type: int
      enabled:
        description:
          - >-
            Whether the group automatically returns to a preferred node. If false, it stays on its current owner until
            that node fails.
          - The default is C(false).
        type: bool
  foreign_routers:
    description:
      - >-
        Addresses of VRRP routers outside the cluster that can also own the floating addresses (up to 16). Use this
        when migrating from keepalived, for example. These routers cannot sign advertisements.
    type: list
    elements: str
  load_factor:
    description:
      - Relative load of this group (1 to 1,000). It is weighed against other groups and the C(capacity) of the nodes.
      - The default is C(1).
    type: int
  network:
    description:
      - >-
        Name of the network that carries VRRP advertisements. It also holds the addresses that are in no other
        interface's subnet. Each node's C(interfaces) maps the name to an interface. If omitted, the network of the
        first address is used.
    type: str
  nodes:
    description:
      - >-
        Nodes that can own the group, most preferred first (up to 16). If empty, all traffic nodes can, ordered by
        name.
    type: list
    elements: str
  placement:
    description:
      - How the next owner is chosen on failover.
      - The default is C(order).
    type: str
    choices:
      - load
      - order
  signing:
    description:
      - Whether VRRP advertisements are signed and unsigned ones are rejected.
      - The default is C(auto).
    type: str
    choices:
      - auto
      - "off"
      - "on"
  tracking:
    description:
      - Gateways, pools and links whose failure makes a running node give up the group.
      - >-
        Checks that affect a node's eligibility to own a traffic group. Each failed check subtracts its weight from
        the node's priority, and a node with any failed check hands the group to a node with none.
    type: dict
    suboptions:
      automatic:
        description:
          - >-
            Moves the group, or withdraws its BGP routes, when a node cannot serve its virtual servers and another
            node can. This covers their pools and listeners, and the node's default route and gateway.
        type: bool
      gateways:
        description:
          - Gateways that must respond to ARP or neighbor discovery on one of the group's interfaces (up to 16).
        type: list
        elements: dict
        suboptions:
          address:
            description:
              - IP address of the gateway.
            type: str
            required: true
          weight:
            description:
              - Amount subtracted from the node's priority while the gateway is unreachable (1 to 100).
              - The default is C(20).
            type: int
      networks:
        description:
          - Additional networks whose link must be up (up to 16).
        type: list
        elements: dict
        suboptions:
          network:
            description:
              - Name of the network, as listed in the nodes' C(interfaces).
            type: str
            required: true
          weight:
            description:
              - Amount subtracted from the node's priority while the link is down (1 to 100).
              - The default is C(20).
            type: int
      pools:
        description:
          - Pools that must have enough members up, as seen from the node (up to 16).
        type: list
        elements: dict
        suboptions:
          pool:
            description:
              - Name of the pool.
            type: str
            required: true
          up_min_percent:
            description:
              - Minimum percentage of the pool's members that must be up (1 to 100).
              - The default is C(50).
            type: int
          weight:
            description:
              - Amount subtracted from the node's priority while too few members are up (1 to 100).
              - The default is C(20).
            type: int
  transport:
    description:
      - Whether VRRP advertisements use multicast or unicast.
      - The default is C(multicast).
    type: str
    choices:
      - multicast
      - unicast
  virtual_mac:
    description:
      - >-
        Whether the addresses use a virtual MAC address (RFC 9568 §7.3) that fails over with them. It is created on a
        macvlan interface.
      - The default is C(false).
    type: bool
  virtual_router_id:
    description:
      - >-
        VRRP virtual router ID (VRID, 1 to 255). It must not be used by other VRRP routers on the same network
        segment. The same ID is used for IPv4 and IPv6. Required unless C(bgp) is set.
    type: int
"""

EXAMPLES = r"""
- name: Create a floating IP address (VIP) that fails over between two nodes
  ballast.lb.traffic_group:
    name: blue
    virtual_router_id: 51
    addresses:
      - address: 192.0.2.80
    nodes: [lb1, lb2]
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
unconfirmed:
  description: The index of the unconfirmed change, to pass to M(ballast.lb.confirm).
  returned: when C(confirm_within) is set and something changed
  type: int
"""

from ..module_utils._options.traffic_group import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("traffic-groups", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
