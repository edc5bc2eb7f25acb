#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages DNS zones."""

from __future__ import annotations

DOCUMENTATION = r"""
module: dns_zone
short_description: Manage DNS zones
description:
  - A DNS zone for global names. Delegate it to the nodes, which respond to its queries over UDP and TCP.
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
        Addresses to listen on (1 to 16): floating addresses, or those of the nodes. Addresses that a node does not
        have are harmless, so all locations can use the same list.
      - Required unless it is already set.
    type: list
    elements: str
  contact:
    description:
      - Email address in the SOA record. If omitted, it is C(hostmaster) at the zone's domain.
    type: str
  domain:
    description:
      - Domain name of the zone, such as C(gslb.example.com).
      - Required unless it is already set.
    type: str
  enabled:
    description:
      - Whether the zone is served.
      - The default is C(true).
    type: bool
  name_servers:
    description:
      - The zone's NS records, as in its delegation (1 to 8).
      - Required unless it is already set.
    type: list
    elements: dict
    suboptions:
      addresses:
        description:
          - >-
            Public addresses of the host (up to 16). Required if the host is inside the zone, and otherwise not
            allowed.
        type: list
        elements: str
      host:
        description:
          - Host name, such as C(ns1.gslb.example.com).
        type: str
        required: true
  negative_ttl_s:
    description:
      - How long resolvers cache that a name or record does not exist, in seconds (0 to 1 day).
      - The default is C(60).
    type: int
  port:
    description:
      - UDP and TCP port to listen on (1 to 65,535).
      - The default is C(53).
    type: int
  rate_limit_per_s:
    description:
      - >-
        Maximum UDP responses per second that each node sends to one /24 or /56 network (0 to 1,000,000). Set to 0 for
        no limit. Above the limit, half of the queries are dropped and half get a truncated response. Zones on one
        address share the highest limit.
      - The default is C(1000).
    type: int
  records:
    description:
      - TXT, CAA and CNAME records (up to 1,024). Addresses come from global names.
    type: list
    elements: dict
    suboptions:
      domain:
        description:
          - >-
            Full domain name inside the zone, such as C(docs.gslb.example.com). Its first label can be a wildcard
            (C(*)).
        type: str
        required: true
      ttl_s:
        description:
          - >-
            How long resolvers cache the record, in seconds (0 to 1 day). Records of one domain and type share their
            lowest TTL.
          - The default is C(300).
        type: int
      type:
        description:
          - Type of the record.
        type: str
        choices:
          - txt
          - caa
          - cname
        required: true
      value:
        description:
          - >-
            For C(txt), the text without surrounding quotes (1 to 4,096 bytes). For C(caa), the flags, tag and value,
            such as C(0 issue "letsencrypt.org"). For C(cname), the full domain name of the target.
        type: str
        required: true
"""

EXAMPLES = r"""
- name: Serve a zone for global names
  ballast.lb.dns_zone:
    name: gslb
    domain: gslb.example.com
    addresses: [192.0.2.53, 198.51.100.53]
    port: 5300
    name_servers:
      - host: ns1.example.com
      - host: ns2.example.com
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

from ..module_utils._options.dns_zone import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("dns-zones", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
