#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages global sites."""

from __future__ import annotations

DOCUMENTATION = r"""
module: global_site
short_description: Manage global sites
description:
  - >-
    A location (C(global_sites) in the API) that global names can send clients to: this cluster, another Ballast
    cluster, or a third party such as a cloud region or a CDN.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  ca_fingerprints:
    description:
      - >-
        SHA-256 fingerprints of the location's cluster CA (up to 2). C(ballastctl cluster status) shows it there. List
        a second one only during a key rotation. A cluster recognizes itself by its fingerprint. Leave empty for a
        third party.
    type: list
    elements: str
  connection_capacity:
    description:
      - >-
        Number of open client connections at which the location is full (1 to 4,294,967,295). From 80% on, a growing
        share of its clients spills over to other locations. Requires C(ca_fingerprints).
    type: int
  drained:
    description:
      - >-
        Whether the location gets clients only while no other location is up. If a cluster drains its own location,
        all locations follow.
      - The default is C(false).
    type: bool
  hosts:
    description:
      - >-
        IP addresses or host names of all traffic nodes of the location (up to 16). Other locations request health and
        load from each of them over mTLS. Required with C(ca_fingerprints).
    type: list
    elements: str
  location:
    description:
      - Coordinates of the location, for the methods C(distance) and C(latency).
      - A point on Earth.
    type: dict
    suboptions:
      latitude:
        description:
          - Degrees north (-90 to 90).
          - Required unless it is already set.
        type: float
      longitude:
        description:
          - Degrees east (-180 to 180).
          - Required unless it is already set.
        type: float
  port:
    description:
      - TCP port on which the location's nodes accept those requests (1 to 65,535).
      - The default is C(7401).
    type: int
"""

EXAMPLES = r"""
- name: Define a cloud region as a location
  ballast.lb.global_site:
    name: cloud
    location:
      latitude: 39.0
      longitude: -77.5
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

from ..module_utils._options.global_site import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("global-sites", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
