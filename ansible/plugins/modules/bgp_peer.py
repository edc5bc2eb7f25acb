#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages BGP peers."""

from __future__ import annotations

DOCUMENTATION = r"""
module: bgp_peer
short_description: Manage BGP peers
description:
  - >-
    A router that the nodes announce the addresses of BGP traffic groups to. Each node opens its own session, and
    ignores the routes that it receives.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  address:
    description:
      - >-
        IP address of the router. A session carries only routes of its own address family, so a dual-stack router
        needs two peers.
      - Required unless it is already set.
    type: str
  asn:
    description:
      - Autonomous system (AS) number of the router.
      - Required unless it is already set.
    type: int
  bfd:
    description:
      - Bidirectional Forwarding Detection (BFD), which lets the router detect a dead node in under a second.
      - Bidirectional Forwarding Detection (BFD, RFC 5880) in asynchronous mode.
    type: dict
    suboptions:
      interval_ms:
        description:
          - >-
            Interval between packets in both directions, in milliseconds (20 to 10,000). The router's is used if it is
            longer.
          - The default is C(100).
        type: int
      multihop:
        description:
          - Whether the router is more than one hop away (RFC 5883, UDP port 4784).
          - The default is C(false).
        type: bool
      multiplier:
        description:
          - Number of missed packets after which the router considers the node dead (2 to 50).
          - The default is C(3).
        type: int
  enabled:
    description:
      - Whether the nodes connect to the router.
      - The default is C(true).
    type: bool
  hold_time_s:
    description:
      - Proposed hold time, in seconds (3 to 3,600). Without BFD, the router keeps a dead node's routes for this long.
      - The default is C(30).
    type: int
  local_asn:
    description:
      - AS number of the nodes. If it equals C(asn), the session is iBGP.
      - Required unless it is already set.
    type: int
  nodes:
    description:
      - Nodes that connect to the router (up to 16), such as those in its rack. If empty, all traffic nodes do.
    type: list
    elements: str
  password:
    description:
      - TCP MD5 password (RFC 2385, up to 80 bytes). Write-only, and encrypted at rest.
    type: str
  port:
    description:
      - TCP port of the router (1 to 65,535).
      - The default is C(179).
    type: int
  source_addresses:
    description:
      - >-
        Source addresses for the session (up to 16). Each node uses the first one that it has. If empty, the routing
        table decides. The source address is also the next hop of the routes.
    type: list
    elements: str
  ttl_security:
    description:
      - Whether to accept only packets with a TTL of 255 (GTSM, RFC 5082). The router must use it too.
      - The default is C(false).
    type: bool
  use_password:
    description:
      - >-
        Whether the peer has a password. Setting C(password) turns it on. If an update omits C(password), true keeps
        the stored password and false removes it.
      - The default is C(false).
    type: bool
"""

EXAMPLES = r"""
- name: Peer with a top-of-rack router. Set enabled to true once the router is configured
  ballast.lb.bgp_peer:
    name: tor
    enabled: false
    address: 192.0.2.1
    asn: 65000
    local_asn: 65001
    bfd:
      interval_ms: 100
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

from ..module_utils._options.bgp_peer import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("bgp-peers", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
