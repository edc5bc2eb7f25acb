#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Makes a whole declaration at once."""

from __future__ import annotations

DOCUMENTATION = r"""
module: config
short_description: Apply a declarative configuration
description:
  - >-
    Creates, updates and optionally deletes resources of all kinds in one atomic change. The cluster computes the plan,
    so check mode and diff mode are exact.
  - Pool members keep the state that operators have set, unless the configuration sets C(admin_state).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.change.provisional
options:
  declaration:
    description:
      - >-
        Lists of resources under C(certificates), C(monitors), C(policies), C(pools), C(regions), C(traffic_groups),
        C(virtual_servers) and so on. Each resource has a C(name), a C(spec), and optionally C(labels) and a
        C(description). The fields of C(spec) are the options of the module for that kind.
      - C(ballastctl export -o yaml) prints the current configuration in this format.
      - >-
        Also accepts a single resource with its C(kind), as written by C(ballastctl export --split), or a list of
        resources and configurations to apply together.
      - The C(!file) and C(!env) tags work only in C(ballastctl), and C(from_yaml) fails on them. Use lookups instead.
    type: raw
    required: true
  prune:
    description:
      - >-
        Deletes resources that are not declared, but only for the kinds that the configuration lists. For example, an
        empty C(pools) list means no pools.
    type: bool
    default: false
  label:
    description: With C(prune), deletes only resources with this label, such as C(team=web).
    type: str
  delete_max_percent:
    description: With C(prune), fails if more than this percentage of the existing resources would be deleted.
    type: int
    default: 50
  allow_empty:
    description: >-
      With C(prune), accepts a configuration with no resources, which deletes all resources of the listed kinds.
    type: bool
    default: false
  if_index:
    description:
      - >-
        Fails if the configuration has changed since this index, which an earlier run returned. This ensures that the
        applied change is the one that you reviewed.
    type: int
seealso:
  - module: ballast.lb.confirm
"""

EXAMPLES = r"""
- name: Serve the shop
  ballast.lb.config:
    declaration:
      monitors:
        - name: alive
          spec: {type: http, http: {path: /health}}
      pools:
        - name: web
          spec:
            monitors: [alive]
            members:
              - {address: 10.0.0.21, port: 8080}
              - {address: 10.0.0.22, port: 8080}
      virtual_servers:
        - name: shop
          spec: {protocol: http, addresses: [0.0.0.0], ports: [80], pool: web}

- name: Apply a file, and delete resources that were removed from it
  ballast.lb.config:
    declaration: "{{ lookup('ansible.builtin.file', 'site.yml') | from_yaml }}"
    prune: true
    label: team=web

- name: Find the files that ballastctl export --split wrote
  ansible.builtin.find: {paths: config, patterns: "*.yaml", recurse: true}
  register: exported

- name: Apply them as one change
  ballast.lb.config:
    declaration: >-
      {{ query('ansible.builtin.file', *exported.files | map(attribute='path')) | map('from_yaml') | list }}
"""

RETURN = r"""
index:
  description: The index of the change, or of the current configuration if nothing changed.
  returned: success
  type: int
  sample: 141
resources:
  description: The action taken for each resource, or the planned action in check mode.
  returned: success
  type: list
  elements: dict
  contains:
    action:
      description: C(create), C(update), C(delete) or C(unchanged).
      type: str
    resource:
      description: The kind and name of the resource.
      type: dict
    fields:
      description: For updates, each changed field with its path and its old and new values.
      type: list
      elements: dict
diagnostics:
  description: >-
    New problems that the change causes, such as a virtual server that can't serve clients, with machine-readable codes.
  returned: success
  type: list
  elements: dict
unconfirmed:
  description: The index of the unconfirmed change, to pass to M(ballast.lb.confirm).
  returned: when C(confirm_within) is set and something changed
  type: int
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._declaration import conformed, merged, secrets_in
from ..module_utils._kinds import DECLARED
from ..module_utils._module import CHANGE, PROVISIONAL, check_carried_out, run, unconfirmed, write
from ..module_utils._values import Arguments, in_options

ARGUMENTS: Arguments = {
    "declaration": {"type": "raw", "required": True},
    "prune": {"type": "bool", "default": False},
    "label": {"type": "str"},
    "delete_max_percent": {"type": "int", "default": 50},
    "allow_empty": {"type": "bool", "default": False},
    "if_index": {"type": "int"},
    **CHANGE,
    **PROVISIONAL,
}


def apply(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Makes the declaration, or in check mode says what that would change."""
    declaration = conformed(merged(module.params["declaration"]), set())
    query = {"if_index": module.params["if_index"]}
    if module.params["prune"]:
        query.update((key, module.params[key]) for key in ("prune", "label", "delete_max_percent", "allow_empty"))
    elif module.params["label"]:
        module.warn("label has no effect without prune: resources with other labels are changed too")
    try:
        answer = write(module, api, "POST", ("apply",), declaration, query=query)
    except ClientError as error:
        raise in_options(error, "declaration") from error
    report = answer.json()
    plan = report["plan"]
    for warning in plan["warnings"]:
        module.warn(warning)
    changes = [it for it in plan["items"] if it["action"] != "unchanged"]
    check_carried_out(module, answer, api, changed=bool(changes))
    return {
        "changed": bool(changes),
        "index": report["index"],
        "resources": plan["items"],
        "diagnostics": plan.get("diagnostics", []),
        "diff": [diff_of(item, declaration) for item in changes],
        **unconfirmed(answer),
    }


def diff_of(item: dict[str, Any], declaration: dict[str, Any]) -> dict[str, Any]:
    """What Ansible shows of the change of one resource."""
    kind, name = item["resource"]["kind"], item["resource"]["name"]
    before = {it["pointer"]: it["before"] for it in item.get("fields", []) if it.get("before") is not None}
    after = {it["pointer"]: it["after"] for it in item.get("fields", []) if it.get("after") is not None}
    if item["action"] == "create":
        field, _ = DECLARED[kind]
        after = next(it for it in declaration[field] if it.get("name") == name)
    elif item["action"] == "delete":
        before = {"name": name}
    header = f"{kind}/{name}"
    return {"before_header": header, "after_header": header, "before": before, "after": after}


def main() -> None:
    """Runs the module. What it was called with holds secrets at places that only `conform` knows: it is not logged."""
    run(apply, ARGUMENTS, lambda parameters: secrets_in(parameters.get("declaration")), no_log=True)


if __name__ == "__main__":
    main()
