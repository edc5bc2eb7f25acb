#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages mesh services."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh_service
short_description: Manage mesh services
description:
  - A service in the mesh. Its name is the identity of its workloads, each of which is an application with a sidecar.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  allow:
    description:
      - Rules for who may call the service (up to 256). A call that matches none is denied.
    type: list
    elements: dict
    suboptions:
      from:
        description:
          - >-
            Names of the calling services (1 to 256). C(ingress) stands for the cluster's virtual servers and all
            their sites, C(site/NAME) for one site, and C(*) for every service except C(ingress).
        type: list
        elements: str
        required: true
      methods:
        description:
          - HTTP methods (up to 256), such as C(GET). If empty, every method is allowed.
        type: list
        elements: str
      path_prefixes:
        description:
          - >-
            Path prefixes (up to 256). C(/api) matches C(/api) and C(/api/x), but not C(/apix). For gRPC, use
            C(/package.Service) or C(/package.Service/Method). If empty, every path is allowed.
        type: list
        elements: str
  authorization:
    description:
      - What happens to calls that no rule allows.
      - The default is C(enforce).
    type: str
    choices:
      - enforce
      - log_only
  calls:
    description:
      - Services that this service calls (up to 256). Its sidecars open a local port for each.
    type: list
    elements: dict
    suboptions:
      port:
        description:
          - Loopback port on which the application reaches that service (1 to 65,535).
        type: int
        required: true
      service:
        description:
          - Name of the service.
        type: str
        required: true
  kubernetes:
    description:
      - Lets pods enroll with their Kubernetes service account token. If omitted, sidecars need an enrollment token.
      - Enrollment with Kubernetes service account tokens.
    type: dict
    suboptions:
      jwt_provider:
        description:
          - Name of the JWT provider that has the Kubernetes cluster's signing keys. It must set C(audiences).
          - Required unless it is already set.
        type: str
      service_accounts:
        description:
          - Service accounts that may enroll, as C(NAMESPACE/NAME) (1 to 256).
          - Required unless it is already set.
        type: list
        elements: str
  policies:
    description:
      - >-
        Names of the policies that callers' sidecars apply to HTTP requests to this service, for splits, timeouts and
        rewrites (up to 16). They can refer only to the service's pools, and cannot use filters or secrets.
    type: list
    elements: str
  pools:
    description:
      - >-
        Names of the pools that the service's workloads join (up to 32). The first receives calls unless a policy
        routes them to another. The pools must have no members of their own, and each sidecar runs their monitors
        against its application. If empty, the service only makes calls.
    type: list
    elements: str
  port_of:
    description:
      - >-
        Name of the service whose workloads serve this one on a further port, with the sidecar option C(--port). A
        port has its own protocol, pools and rules, and the identity of that service.
    type: str
  protocol:
    description:
      - Protocol that the application serves.
      - The default is C(http).
    type: str
    choices:
      - http
      - tcp
"""

EXAMPLES = r"""
- name: Create the pool that the workloads join
  ballast.lb.pool:
    name: orders

- name: Let storefront read orders
  ballast.lb.mesh_service:
    name: orders
    pools: [orders]
    allow:
      - {from: [storefront], methods: [GET], path_prefixes: [/orders]}

- name: Let storefront reach orders at 127.0.0.1:9001
  ballast.lb.mesh_service:
    name: storefront
    calls:
      - {service: orders, port: 9001}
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

from ..module_utils._options.mesh_service import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("mesh-services", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
