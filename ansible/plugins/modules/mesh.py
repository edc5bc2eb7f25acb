#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages meshes."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh
short_description: Manage meshes
description:
  - >-
    The service mesh of the cluster. Creating it generates a certificate authority (CA) for workloads, which is
    separate from the cluster's CA. A cluster has at most one mesh.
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
      - IP addresses on which traffic nodes accept sidecars (1 to 64). Each node uses those that it has.
      - The default is C(0.0.0.0).
    type: list
    elements: str
  certificate_lifetime_s:
    description:
      - >-
        Lifetime of workload certificates, in seconds (10 seconds to 7 days). Sidecars renew after a third of it, so
        the mesh keeps working without the cluster for at least two thirds of it.
      - The default is C(86400).
    type: int
  port:
    description:
      - TCP port on which traffic nodes accept sidecars (1 to 65,535).
      - The default is C(15010).
    type: int
  trust_domain:
    description:
      - >-
        SPIFFE trust domain (1 to 255 bytes), such as C(example.internal). A service's identity is
        C(spiffe://TRUST_DOMAIN/service/NAME). It cannot be changed.
      - Required unless it is already set.
    type: str
"""

EXAMPLES = r"""
- name: Create the service mesh and its CA
  ballast.lb.mesh:
    name: main
    trust_domain: example.internal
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

from ..module_utils._options.mesh import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("meshes", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
