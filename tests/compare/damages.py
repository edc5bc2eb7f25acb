"""Damages an imported configuration on purpose, to show that the comparison notices."""

import copy
from collections.abc import Callable, Iterator
from typing import Any

Json = dict[str, Any]
REFUSALS = (401, 403, 429)
# A request that no client of the comparison sends.
NEVER = {"path": {"exact": "/damaged"}}
RESTRICTIONS = ("allow_sources", "deny", "basic_auth", "forward_auth", "rate_limits")


def objects(value: object) -> Iterator[Json]:
    """All JSON objects in a value, parents first."""
    if isinstance(value, dict):
        yield value
    for inner in list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else []:
        yield from objects(inner)


def restricts(rule: Json) -> bool:
    """Whether an object is a rule, route or protection that refuses requests."""
    action = rule.get("action")
    responds = isinstance(action, dict) and action.get("respond", {}).get("status") in REFUSALS
    checks = any(it in rule or it in rule.get("filters", {}) for it in RESTRICTIONS)
    return "name" in rule and (responds or action == "close" or checks)


def remove(field: str) -> Callable[[Json], object]:
    """A change that removes a field from an object."""
    return lambda it: it.pop(field, None)


def move_first_member(it: Json) -> None:
    """Gives a pool's first member another address."""
    if "address" in it.get("members", [{}])[0]:
        it["members"][0]["address"] = "192.0.2.99"


def change_check(it: Json) -> None:
    """Makes an HTTP monitor ask for another path."""
    if it.get("type") == "http":
        it.setdefault("http", {})["path"] = "/damaged"


def drop_backups(it: Json) -> None:
    """Removes the members that serve only while others are down."""
    if priorities := [member["priority"] for member in it.get("members", []) if "priority" in member]:
        it["members"] = [member for member in it["members"] if member.get("priority") == max(priorities)]


CHANGES: dict[str, Callable[[Json], object]] = {
    "another member": move_first_member,
    "another health check": change_check,
    "no health checks": remove("monitors"),
    "no backup members": drop_backups,
    "no persistence": remove("persistence"),
    "no connection rules": remove("connection_rules"),
    "no request headers": lambda it: "name" in it and len(it) > 2 and it.pop("request_headers", None),
}


def damaged(configuration: Json) -> Iterator[tuple[str, Json]]:
    """The name and the result of each damage that changes the configuration. Each restriction is lost separately."""
    for name, change in CHANGES.items():
        result = copy.deepcopy(configuration)
        for it in objects(result):
            change(it)
        if result != configuration:
            yield name, result
    for number, rule in enumerate(filter(restricts, objects(configuration))):
        result = copy.deepcopy(configuration)
        list(filter(restricts, objects(result)))[number]["when"] = NEVER
        yield f"no restriction {rule['name']}", result
