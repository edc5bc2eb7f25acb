#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Converts the configuration of another load balancer."""

from __future__ import annotations

DOCUMENTATION = r"""
module: import_info
short_description: Convert an HAProxy, nginx, keepalived or BIG-IP configuration
description:
  - >-
    Converts the files to a configuration for M(ballast.lb.config), and reports what became of each directive. Requires
    the editor role. Nothing is changed.
  - >-
    A restriction that cannot be converted denies the traffic that it covers. This does not fail the task, and neither
    does a missing file or variable; test the returned C(report).
  - >-
    The values of O(files) and O(variables) are not logged, but the result contains the private keys and passwords
    among them unmasked, so that it can be applied. Set C(no_log) on the task.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  files:
    description:
      - >-
        The text of each file, by path: the configuration, and the includes, maps and certificates that it refers to.
        It is enough that the end of a path matches the path in the configuration.
      - >-
        The main files are detected from their contents. They are read in the order given, except that C(nginx.conf)
        and C(keepalived.conf) come first.
    type: dict
    required: true
  product:
    description: The product that the files are for. If omitted, it is detected.
    type: str
    choices: [haproxy, nginx, keepalived, bigip]
  variables:
    description: The environment variables that the files use.
    type: dict
  prefix:
    description: Text to put in front of every resource name (up to 32 characters).
    type: str
  labels:
    description: Labels to add to every resource.
    type: dict
  language:
    description: The language of the report.
    type: str
    choices: [en, zh-CN]
    default: en
attributes:
  diff_mode:
    description: Nothing is changed.
    support: none
seealso:
  - module: ballast.lb.config
"""

EXAMPLES = r"""
- name: Read the HAProxy configuration
  ansible.builtin.slurp:
    src: /etc/haproxy/haproxy.cfg
  register: haproxy
  no_log: true

- name: Convert it
  ballast.lb.import_info:
    files:
      /etc/haproxy/haproxy.cfg: "{{ haproxy.content | b64decode }}"
    labels: {imported-from: haproxy}
  delegate_to: localhost
  register: imported
  no_log: true

- name: Stop if a restriction was not converted, or a file or variable is missing
  ansible.builtin.assert:
    that:
      - imported.report.summary.denied == 0
      - imported.configuration is defined
    fail_msg: >-
      Denied: {{ imported.report.entries | selectattr('outcome', 'eq', 'denied') | map(attribute='directive') | list }}.
      Missing: {{ imported.report.missing_files + imported.report.missing_variables }}.

- name: Apply the result
  ballast.lb.config:
    declaration: "{{ imported.configuration }}"
  delegate_to: localhost
"""

RETURN = r"""
configuration:
  description: The C(declaration) for M(ballast.lb.config), including the contents of certificates and private keys.
  returned: success, unless a file or variable that it refers to is missing
  type: dict
yaml:
  description: The same configuration as a file for C(ballastctl apply). It refers to other files by path.
  returned: success
  type: str
report:
  description: What became of each directive.
  returned: success
  type: dict
  contains:
    product:
      description: The product that the files were read as.
      type: str
    summary:
      description: >-
        The number of directives with each outcome: C(denied), C(invalid), C(unconverted), C(different), C(converted)
        and C(not_needed).
      type: dict
    entries:
      description: The C(file), C(line), C(directive), C(outcome) and C(notes) of each directive, C(denied) first.
      type: list
      elements: dict
    defaults:
      description: Differences that come from the products' defaults and not from a directive.
      type: list
      elements: dict
    missing_files:
      description: Files that the configuration refers to and that are not in O(files).
      type: list
      elements: str
    missing_variables:
      description: Environment variables that the configuration uses and that are not in O(variables).
      type: list
      elements: str
    node_settings:
      description: Settings that the result needs in C(node.toml) on each traffic node. Empty if there are none.
      type: str
"""

import json
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError, trimmed
from ..module_utils._module import run
from ..module_utils._values import LABELS, Arguments, conform

ARGUMENTS: Arguments = {
    "files": {"type": "dict", "required": True, "no_log": True},
    "product": {"type": "str", "choices": ["haproxy", "nginx", "keepalived", "bigip"]},
    "variables": {"type": "dict", "no_log": True},
    "prefix": {"type": "str"},
    "labels": {"type": "dict"},
    "language": {"type": "str", "choices": ["en", "zh-CN"], "default": "en"},
}
# What Ansible shows in place of a secret.
HIDDEN = "VALUE_SPECIFIED_IN_NO_LOG_PARAMETER"
# How long the node may take to convert, in seconds.
IMPORT_MAX_S = 30


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Converts, in check mode too."""
    body = {name: module.params[name] for name in ARGUMENTS if module.params[name] is not None}
    # Ansible copies the parameters into the result, as `invocation`.
    module.params.update((name, HIDDEN) for name in body if ARGUMENTS[name].get("no_log"))
    body["files"] = [{"name": path, "content": text_of(path, content)} for path, content in body["files"].items()]
    for name in ("variables", "labels"):
        body[name] = conform(body.get(name, {}), LABELS, set())
    imported = api.send("POST", ("import",), body=body, wait_s=IMPORT_MAX_S).json()
    # Masking would corrupt the configuration: its private keys, and every value that contains a variable such as 80.
    # Failures are raised above, so they stay masked.
    token = module.params["token"]
    module.no_log_values.intersection_update({token, trimmed(token)})
    return {"changed": False, **imported}


def text_of(path: str, content: Any) -> str:
    """The text of a file. Before ansible-core 2.19, templates parse a JSON file, such as an AS3 declaration."""
    if isinstance(content, (dict, list)):
        return json.dumps(content, indent=2)
    if not isinstance(content, str):
        raise ClientError(f"files[{path!r}] must be the text of the file")
    return content


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
