#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages global names."""

from __future__ import annotations

DOCUMENTATION = r"""
module: global_name
short_description: Manage global names
description:
  - A DNS name that resolves to the addresses of the best healthy location (global server load balancing, GSLB).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  domain:
    description:
      - Full domain name inside the zone, such as C(www.gslb.example.com). Its first label can be a wildcard (C(*)).
      - Required unless it is already set.
    type: str
  fallback_addresses:
    description:
      - >-
        Addresses to return while all locations are down (up to 16). If empty, the addresses of all locations are
        returned.
    type: list
    elements: str
  method:
    description:
      - How a location is selected.
      - The default is C(failover).
    type: str
    choices:
      - distance
      - failover
      - latency
      - weighted
  sticky:
    description:
      - >-
        Whether a client network keeps its location while traffic is split between locations. If false, each query is
        assigned at random.
      - The default is C(false).
    type: bool
  targets:
    description:
      - The locations that can be selected, most preferred first (1 to 16).
      - Required unless it is already set.
    type: list
    elements: dict
    suboptions:
      hosted_site:
        description:
          - >-
            Name of a site (virtual host) on that virtual server. If set, the location is also down while that site is
            missing, disabled or in maintenance, has no certificate, or has no healthy member in its default pool.
        type: str
      pool:
        description:
          - >-
            Name of a pool whose members are the location's public addresses. Its monitors probe the location, and
            responses contain the members that are up.
        type: str
        required: true
      regions:
        description:
          - >-
            Regions whose clients prefer this location, with any method (up to 16). Other clients prefer the locations
            without regions.
        type: list
        elements: str
      site:
        description:
          - Name of the location.
        type: str
        required: true
      virtual_server:
        description:
          - >-
            Name of the virtual server in the location's own cluster. If set, the location is down while it reports
            that this virtual server cannot serve.
        type: str
      weight:
        description:
          - >-
            Relative share, for the method C(weighted) (0 to 1,000). With 0, the location is used only while the
            others are down.
          - The default is C(1).
        type: int
  ttl_s:
    description:
      - How long resolvers cache a response, in seconds (0 to 1 day). Clients can use a dead location for this long.
      - The default is C(30).
    type: int
  zone:
    description:
      - Name of the DNS zone.
      - Required unless it is already set.
    type: str
"""

EXAMPLES = r"""
- name: Resolve a name to the first healthy location
  ballast.lb.global_name:
    name: www
    zone: gslb
    domain: www.gslb.example.com
    method: failover
    targets:
      - site: cloud
        pool: web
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

from ..module_utils._options.global_name import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("global-names", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
