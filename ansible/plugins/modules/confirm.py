#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Keeps a change that would undo itself, or undoes it at once."""

from __future__ import annotations

DOCUMENTATION = r"""
module: confirm
short_description: Confirm or roll back an unconfirmed change
description:
  - >-
    A change made with C(confirm_within) is a confirmed commit, which is rolled back automatically unless it is
    confirmed in time. This lets a playbook apply a change, check that clients are still served, and then confirm it.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  index:
    description: The index of the change, returned as C(unconfirmed) by the task that made it.
    type: int
    required: true
  state:
    description: C(confirmed) keeps the change. C(undone) rolls it back immediately.
    type: str
    choices: [confirmed, undone]
    default: confirmed
attributes:
  diff_mode:
    description: There is nothing to compare.
    support: none
"""

EXAMPLES = r"""
- name: Change the pool, with automatic rollback unless confirmed
  ballast.lb.pool:
    name: web
    algorithm: least_connections
    confirm_within: 2m
  register: change

- name: Check that the shop responds
  ansible.builtin.uri:
    url: http://shop.example.com/

- name: Confirm the change
  ballast.lb.confirm:
    index: "{{ change.unconfirmed }}"
  when: change.unconfirmed is defined
"""

RETURN = r"""
index:
  description: The index of the change that was confirmed or rolled back.
  returned: success
  type: int
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "index": {"type": "int", "required": True},
    "state": {"type": "str", "choices": ["confirmed", "undone"], "default": "confirmed"},
}
# What the API is asked for, and what it answers where that was done before.
VERBS = {"confirmed": ("confirm", "not_waiting"), "undone": ("undo", "change_undone")}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Confirms the change or undoes it. Fails where the contrary has happened: whoever goes on would build on it."""
    index = module.params["index"]
    verb, known = VERBS[module.params["state"]]
    try:
        api.send("POST", ("unconfirmed", str(index), verb), query={"dry_run": module.check_mode})
    except ClientError as error:
        if error.code != known:
            raise
        return {"changed": False, "index": index}
    return {"changed": True, "index": index}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
