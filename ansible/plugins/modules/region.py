#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages regions."""

from __future__ import annotations

DOCUMENTATION = r"""
module: region
short_description: Manage regions
description:
  - A named IP list (CIDR set), such as the networks of a country or an office.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  asns:
    description:
      - Autonomous system (AS) numbers whose networks belong to the region (up to 1,000).
    type: list
    elements: int
  cidrs:
    description:
      - Networks in CIDR notation (up to 100,000), such as C(192.0.2.0/24).
    type: list
    elements: str
  continents:
    description:
      - >-
        Continents whose networks belong to the region: C(AF), C(AN), C(AS), C(EU), C(NA), C(OC) or C(SA) (up to
        1,000).
    type: list
    elements: str
  countries:
    description:
      - >-
        Countries whose networks belong to the region, as ISO 3166 codes such as C(DE) (up to 1,000). Each node looks
        them up in its GeoIP databases.
    type: list
    elements: str
  refresh_s:
    description:
      - Interval between refreshes of C(sources), in seconds (1 second to 30 days). If omitted, it is 1 hour.
    type: int
  sources:
    description:
      - >-
        Files and URLs whose networks belong to the region (up to 8). They are loaded when you save the region, and
        then refreshed. If a refresh fails, the last good list stays in effect.
    type: list
    elements: dict
    suboptions:
      allow_empty:
        description:
          - >-
            Whether a list without networks is valid. If false, it is an error, and the last good list stays in
            effect.
          - The default is C(false).
        type: bool
      ca_pem:
        description:
          - CA certificates that verify the server, in PEM format. If omitted, the system's CAs are used.
        type: str
      file:
        description:
          - >-
            Absolute path of the list. It must exist on every node, below a directory that
            C(filters.allowed_directories) in C(node.toml) lists.
        type: str
      json_fields:
        description:
          - >-
            In a JSON list, the names of the fields that hold the networks, at any depth (up to 16). If empty, all
            fields are searched.
        type: list
        elements: str
      json_match:
        description:
          - >-
            In a JSON list, selects the objects that have all these string values (up to 16), such as C(service:
            CLOUDFRONT).
        type: dict
      url:
        description:
          - >-
            HTTP or HTTPS URL of the list. Set either this or C(file). The query string may hold a key, so it is
            encrypted and returned as `?(secret)`. Send that back to keep it.
        type: str
  temporary:
    description:
      - Networks that expire automatically (up to 100,000). See C(ballastctl region add).
    type: list
    elements: dict
    suboptions:
      cidr:
        description:
          - Network in CIDR notation.
        type: str
        required: true
      until_ms:
        description:
          - Expiration time, in milliseconds since the Unix epoch.
        type: int
        required: true
"""

EXAMPLES = r"""
- name: Define the office networks
  ballast.lb.region:
    name: offices
    cidrs:
      - 192.0.2.0/24
      - 2001:db8::/32

- name: Add a temporary network that expires at the end of 2099
  ballast.lb.region:
    name: bots
    cidrs: []
    temporary:
      - {cidr: 203.0.113.0/24, until_ms: 4102444800000}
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

from ..module_utils._options.region import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("regions", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
