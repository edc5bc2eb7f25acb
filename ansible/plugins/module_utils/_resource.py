# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Makes, changes and deletes one resource of any kind. The API compares: what it finds the same is no change, also
where secrets can't be read back."""

from __future__ import annotations

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ._client import Answer, Client, ClientError
from ._module import CHANGE, PROVISIONAL, check_carried_out, foreseen, run, unconfirmed, write
from ._values import LABELS, Arguments, conform, given, in_options, spec_patch

# How often a change is computed anew because somebody else was quicker.
ATTEMPT_COUNT = 10
METADATA: Arguments = {
    "name": {"type": "str", "required": True},
    "labels": {"type": "dict"},
    "description": {"type": "str"},
}
# What a resource and its declaration have in common.
DECLARED = ("description", "labels", "spec")


def manage(plural: str, options: Arguments, states: list[str], is_provisional: bool) -> None:
    """The module of one kind of resource, `plural` in paths of the API."""
    state = {"type": "str", "choices": states, "default": "present"}
    arguments = {**METADATA, "state": state, **CHANGE, **(PROVISIONAL if is_provisional else {}), **options}

    def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
        for attempt in range(1, ATTEMPT_COUNT + 1):
            change = Change(module, api, plural, options)
            try:
                return change.make()
            except ClientError as error:
                if error.code not in ("already_exists", "revision_mismatch") or attempt == ATTEMPT_COUNT:
                    return {**foreseen(module, in_options(error)), **change.expected()}
        raise AssertionError("the last attempt returns or raises")

    # What a module is called with goes to the system's log, with all that it does not know to be secret.
    has_secrets = any(option.get("no_log") for option in options.values())
    # The URL of a region's source can hold a key.
    run(act, arguments, no_log=has_secrets or plural == "regions")


class Change:
    """One attempt, which goes by what was there when it began."""

    def __init__(self, module: AnsibleModule, api: Client, plural: str, options: Arguments) -> None:
        self.module = module
        self.api = api
        self.path = (plural, module.params["name"])
        self.options = options
        self.before = find_fresh(api, self.path)

    def make(self) -> dict[str, Any]:
        """Makes the change that `state` asks for, and returns the module's result."""
        state = self.module.params["state"]
        if state == "absent":
            return self.delete()
        plural, name = self.path
        if plural == "nodes" and not self.before:
            known = ", ".join(node["name"] for node in self.api.get("nodes")["items"])
            message = f"node {name} does not exist (nodes: {known}); to add a node, join it to the cluster"
            raise ClientError(message, code="not_found")
        declared = self.declared()
        if state == "present" and self.before:
            return self.write("PATCH", self.patch(declared))
        return self.write("PUT", declared)

    def expected(self) -> dict[str, Any]:
        """What can be said of a new resource without the API."""
        is_new = not self.before and self.module.params["state"] != "absent"
        return {"diff": {"before": {}, "after": self.declared()}} if is_new else {}

    def declared(self) -> dict[str, Any]:
        """What the options declare."""
        parameters = self.module.params
        declared = {key: parameters[key] for key in ("description", "labels") if parameters[key] is not None}
        declared["spec"] = given(parameters, self.options)
        # Ansible does not convert values inside raw options and plain dictionaries.
        options = {"labels": LABELS, "spec": {"type": "dict", "options": self.options}}
        conformed: dict[str, Any] = conform(declared, {"type": "dict", "options": options}, set())
        return conformed

    def patch(self, declared: dict[str, Any]) -> dict[str, Any]:
        """What has to change so that the resource is as `declared`; what is not declared stays."""
        return {**declared, "spec": spec_patch(self.before["spec"], declared["spec"])}

    def delete(self) -> dict[str, Any]:
        """Deletes it, if it is there."""
        if not self.before:
            return {"changed": False}
        answer = self.send("DELETE", None)
        check_carried_out(self.module, answer, self.api, changed=True)
        result: dict[str, Any] = {"changed": True, "diff": {"before": shown(self.before), "after": {}}}
        return {**result, **unconfirmed(answer)}

    def write(self, method: str, body: Any) -> dict[str, Any]:
        """Writes it, and finds out from the answer whether that changed anything."""
        answer = self.send(method, body)
        after = answer.json()
        if after is None:
            raise ClientError("the resource was saved, but another change has since deleted it", changed=True)
        secret = after.pop("secret", None)
        for warning in after.pop("warnings", []):
            self.module.warn(warning)
        # The second tells it where nothing is written.
        is_same = self.before and all(self.before[it] == after[it] for it in ("revision", "updated_at_ms"))
        result: dict[str, Any] = {"changed": not is_same, "resource": after}
        if secret:
            result["secret"] = secret
        result.update(unconfirmed(answer))
        if not is_same:
            result["diff"] = {"before": shown(self.before), "after": shown(after)}
            if result["diff"]["before"] == result["diff"]["after"]:
                result["diff"]["after"]["secrets"] = "(changed)"
        check_carried_out(self.module, answer, self.api, changed=not is_same)
        return result

    def send(self, method: str, body: Any) -> Answer:
        """Sends a write that is refused if the resource has changed since."""
        condition = {"If-Match": '"{}"'.format(self.before["revision"])} if self.before else {"If-None-Match": "*"}
        return write(self.module, self.api, method, self.path, body, headers=condition)


def find(api: Client, path: tuple[str, ...], **query: Any) -> Any:
    """A resource, or None."""
    try:
        return api.get(*path, query=query)
    except ClientError as error:
        if error.code == "not_found":
            return None
        raise


def find_fresh(api: Client, path: tuple[str, ...]) -> Any:
    """A resource with all that any node has acknowledged, or None."""
    try:
        return find(api, path, fresh=True)
    except ClientError as error:
        if error.code != "invalid_parameter":
            raise
        # A node of version 0.1, as while a cluster is upgraded. A write that goes by an older state is refused.
        return find(api, path)


def find_despite_lost_quorum(api: Client, path: tuple[str, ...]) -> Any:
    """As `find_fresh`; where no node has a quorum, what the node has, its pending member changes included."""
    if api.get("status", "local")["raft"]["has_quorum"]:
        return find_fresh(api, path)
    has_quorum = any(it["status"] and it["status"]["raft"]["has_quorum"] for it in api.get("status")["nodes"])
    return find_fresh(api, path) if has_quorum else find(api, path)


def shown(resource: Any) -> dict[str, Any]:
    """The part of a resource that is declared."""
    return {key: resource[key] for key in DECLARED if key in resource} if resource else {}
