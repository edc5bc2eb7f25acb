#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages teams."""

from __future__ import annotations

DOCUMENTATION = r"""
module: team
short_description: Manage teams
description:
  - >-
    The domains, addresses, ports and shared virtual servers that accounts with a scope label may use, and their
    quotas. What is not listed is refused. Accounts without a scope are not limited.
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
        Addresses and networks that the team's own virtual servers may listen on (up to 64). A wildcard address such
        as C(0.0.0.0) must be covered like any other.
    type: list
    elements: str
  domains:
    description:
      - >-
        Domains for the team's sites, automatic certificates and global names (up to 1,024). C(*.example.com) covers
        subdomains at any depth, except those that another team lists more specifically.
    type: list
    elements: str
  label:
    description:
      - The label in the scope of the team's accounts and on its resources, such as C(team=web).
      - Required unless it is already set.
    type: str
  member_addresses:
    description:
      - >-
        Addresses and networks that the members of the team's pools must be in, so that it cannot publish the backends
        of others (up to 64). Host names and Unix sockets are then not allowed. If omitted, members can be anywhere.
    type: list
    elements: str
  port_ranges:
    description:
      - Additional port ranges (up to 16), such as C(8000-8099).
    type: list
    elements: str
  ports:
    description:
      - Ports that the team's own virtual servers may listen on (up to 64, each 1 to 65,535).
    type: list
    elements: int
  quotas:
    description:
      - Limits for all of the team's resources together.
      - A team's quotas. An omitted quota is unlimited.
    type: dict
    suboptions:
      cache_max_bytes:
        description:
          - >-
            Maximum cache memory on each node, in bytes (0 to 1 TiB). Beyond it, the team's own responses are evicted.
            The team may use the same fraction of the disk cache as of the memory cache.
        type: int
      listener_max_count:
        description:
          - Maximum number of listeners (0 to 1,000,000). Each address and port of an enabled virtual server is one.
        type: int
      member_max_count:
        description:
          - Maximum number of pool members (0 to 10,000,000). A host name counts as its C(address_max_count).
        type: int
      script_memory_max_bytes:
        description:
          - Maximum sum of the C(limits.memory_max_bytes) of the team's scripts (0 to 1 TiB).
        type: int
      script_time_max_us:
        description:
          - Maximum C(limits.time_max_us) of any one script (100 to 10,000).
        type: int
      site_max_count:
        description:
          - Maximum number of sites (0 to 1,000,000).
        type: int
  virtual_servers:
    description:
      - >-
        Names of the virtual servers that the team may put sites on (up to 64). The team can see them, but not change
        them.
    type: list
    elements: str
"""

EXAMPLES = r"""
- name: Let a team publish its domains on a shared virtual server
  ballast.lb.team:
    name: web
    label: team=web
    domains: ["*.web.example.com"]
    virtual_servers: [site]
    quotas:
      site_max_count: 20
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

from ..module_utils._options.team import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("teams", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
