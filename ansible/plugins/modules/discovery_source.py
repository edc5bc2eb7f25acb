#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages discovery sources."""

from __future__ import annotations

DOCUMENTATION = r"""
module: discovery_source
short_description: Manage discovery sources
description:
  - >-
    A Consul catalog, or a Docker or Podman engine. Pools take members from it with C(services). Each traffic node
    watches it independently.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  acl_token:
    description:
      - >-
        Consul ACL token that can read the services and their nodes (up to 1,024 bytes). Write-only. If omitted in an
        update, the stored token is kept, unless C(url) changes. An empty string removes it.
    type: str
  allow_loopback:
    description:
      - >-
        Whether to use Consul instances with a loopback address. Anyone who can register a service can then send
        clients to the node's own ports.
      - The default is C(false).
    type: bool
  ca_pem:
    description:
      - CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is used.
    type: str
  client_certificate:
    description:
      - Name of the certificate to present to the server (mutual TLS, mTLS). If omitted, none is presented.
    type: str
  datacenter:
    description:
      - Consul datacenter to query (1 to 1,024 bytes). If omitted, the agent's own is used.
    type: str
  network:
    description:
      - >-
        Docker network whose container addresses are used (1 to 1,024 bytes). Required if containers are on several
        networks.
    type: str
  published_ports:
    description:
      - >-
        Whether to connect to the ports that containers publish on their host, instead of the containers' own
        addresses. Set it for an engine on another machine, and for rootless Podman.
      - The default is C(false).
    type: bool
  sites:
    description:
      - Lets containers create their own sites with the label C(ballast.domains). If omitted, that label is ignored.
      - The limits and settings of the sites that container labels create.
    type: dict
    suboptions:
      acme:
        description:
          - Obtains a certificate for each site automatically. If omitted, the virtual server's certificates are used.
          - An automatic certificate for a site's domains.
        type: dict
        suboptions:
          account:
            description:
              - Name of the ACME account that orders the certificate.
              - Required unless it is already set.
            type: str
          key_type:
            description:
              - Type of the certificate's private key.
              - The default is C(ecdsa_p256).
            type: str
            choices:
              - ecdsa_p256
              - ecdsa_p384
              - rsa_2048
              - rsa_4096
      delete_after_s:
        description:
          - >-
            How long a site or domain is kept after its last container has been removed, in seconds (1 second to 7
            days).
          - The default is C(600).
        type: int
      domains:
        description:
          - Domains that containers may use (1 to 1,024). C(*.apps.example.com) allows its subdomains at any depth.
          - Required unless it is already set.
        type: list
        elements: str
      virtual_servers:
        description:
          - Names of the C(http) and C(https) virtual servers that serve the sites (1 to 16).
          - Required unless it is already set.
        type: list
        elements: str
  type:
    description:
      - API of the source.
      - Required unless it is already set.
    type: str
    choices:
      - consul
      - docker
  url:
    description:
      - URL of the API (1 to 1,024 bytes), such as C(https://consul.internal:8501) or C(unix:///run/docker.sock).
      - Required unless it is already set.
    type: str
"""

EXAMPLES = r"""
- name: Take members from Consul. Pools refer to the source in their services
  ballast.lb.discovery_source:
    name: consul
    type: consul
    url: http://127.0.0.1:8500
    acl_token: "{{ consul_token | default('example-token') }}"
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

from ..module_utils._options.discovery_source import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("discovery-sources", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
