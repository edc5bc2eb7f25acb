#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Purges the HTTP cache of a virtual server."""

from __future__ import annotations

DOCUMENTATION = r"""
module: cache_purge
short_description: Purge the HTTP cache on all nodes
description:
  - >-
    Removes the responses that match any of the given URLs, prefixes and tags from a virtual server's cache. Requires
    the operator role, and no quorum.
  - >-
    The task reports a change if a response was purged, and always in check mode. It fails with the code
    C(purge_incomplete) if a traffic node does not confirm the purge, and with C(cache_not_configured) if the virtual
    server has no cache.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  virtual_server:
    description: The virtual server whose cache is purged, or V(site:NAME) for a site.
    type: str
    required: true
  urls:
    description: URLs as clients request them, including the query. A path without a host matches all hosts.
    type: list
    elements: str
  prefixes:
    description: URL or path prefixes.
    type: list
    elements: str
  cache_tags:
    description: Tags from the responses' C(Cache-Tag) or C(Surrogate-Key) headers.
    type: list
    elements: str
  all:
    description: Removes all responses. Cannot be combined with C(urls), C(prefixes) or C(cache_tags).
    type: bool
    default: false
  soft:
    description: Expires the responses instead of removing them, so that they can be revalidated or served stale.
    type: bool
    default: false
attributes:
  diff_mode:
    description: Cached responses are not listed.
    support: none
"""

EXAMPLES = r"""
- name: Purge the home page and all assets after a deployment
  ballast.lb.cache_purge:
    virtual_server: shop
    urls: [https://shop.example.com/]
    prefixes: [/assets/]

- name: Purge every page that shows a product
  ballast.lb.cache_purge:
    virtual_server: shop
    cache_tags: [product-42]
"""

RETURN = r"""
purged_count:
  description: The number of responses that were removed or marked as expired, on all nodes together.
  returned: success, except in check mode
  type: int
nodes:
  description: The number of responses that each node purged.
  returned: success, except in check mode
  type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "virtual_server": {"type": "str", "required": True},
    "urls": {"type": "list", "elements": "str"},
    "prefixes": {"type": "list", "elements": "str"},
    "cache_tags": {"type": "list", "elements": "str"},
    "all": {"type": "bool", "default": False},
    "soft": {"type": "bool", "default": False},
}
# The API's field for each option.
FIELDS = {"urls": "urls", "prefixes": "prefixes", "cache_tags": "tags", "all": "all", "soft": "soft"}
# How long the cluster waits for a node, in seconds.
PURGE_MAX_S = 10


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Purges, or in check mode only checks that the virtual server exists."""
    kind, name = "virtual-servers", module.params["virtual_server"]
    if name.startswith("site:"):
        kind, name = "sites", name.partition(":")[2]
    if module.check_mode:
        api.get(kind, name)
        return {"changed": True}
    body = {field: module.params[option] for option, field in FIELDS.items() if module.params[option]}
    report = api.send("POST", (kind, name, "cache", "purge"), body=body, wait_s=PURGE_MAX_S).json()
    return {"changed": report["purged_count"] > 0, "purged_count": report["purged_count"], "nodes": report["nodes"]}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
