#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Puts a server into a pool, takes it out of service before work on it, and brings it back."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pool_member
short_description: Drain, enable, add or remove a pool member
description:
  - >-
    Takes a backend server out of service before a deployment without dropping requests, and returns it to service
    afterward. Servers can also use this module to register themselves in a pool.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
options:
  pool:
    description: >-
      The pool, or a list of pools that contain the member. A drain starts only if every pool would keep enough healthy
      members.
    type: list
    elements: str
    required: true
  member:
    description:
      - The member's name, or its C(address:port).
      - >-
        A member from the pool's C(dns_members) or C(services) can be drained, disabled and enabled, but not edited or
        removed. Select it by its address, its full name, or the name of its container or instance.
    type: str
  address:
    description:
      - The member's IP address. If C(address) and C(port) are set and the member does not exist, it is added.
      - If C(member) is omitted, the address and port select the member regardless of its name.
    type: str
  port:
    description: The member's port.
    type: int
  path:
    description:
      - The member's Unix socket, instead of C(address) and C(port). If the member does not exist, it is added.
      - If C(member) is omitted, the path selects the member regardless of its name.
    type: str
  weight:
    description: The member's share of the load relative to other members, from 0 to 256.
    type: int
  priority:
    description: The member's priority group. Groups with a higher priority receive traffic first.
    type: int
  connection_limit:
    description: The maximum number of concurrent requests (for TCP, connections) to the member, per node.
    type: int
  quic_server_id:
    description: The server ID in the member's QUIC connection IDs, for virtual servers with C(udp.quic_lb).
    type: int
  state:
    description:
      - >-
        C(present) adds the member or updates its settings. A new member is enabled, and an existing one keeps its
        state.
      - >-
        C(enabled) sends traffic to the member once it passes new health checks. With C(wait), the module returns when
        new checks have passed on every node, even if the member was already enabled. After C(wait_timeout), it fails
        and reports their result.
      - >-
        C(drained) stops sending new clients to the member. With C(wait), the module waits until no request or
        connection is in flight. It then sets the member to C(forced_offline), so that clients with a sticky session
        also go to other members.
      - C(disabled) sends the member only clients that have a sticky session (persistence) on it.
      - >-
        C(forced_offline) stops all traffic to the member immediately. WebSockets and TCP connections are closed.
        Requests in flight are allowed to finish, and with C(wait) the module waits for them.
      - C(absent) removes the member from the pool. It also succeeds if the pool does not exist.
    type: str
    choices: [present, enabled, drained, disabled, forced_offline, absent]
    default: present
  if_state:
    description:
      - >-
        Fails without making a change unless the member is in this state. If two runs race, only one of them changes the
        member.
      - A wait always fails if someone else changes the member's state in the meantime.
    type: str
    choices: [enabled, disabled, draining, forced_offline]
  deadline:
    description:
      - >-
        With C(state=drained), the number of seconds after which the remaining connections are closed. The module waits
        for this deadline if necessary. Without a deadline, connections can stay open indefinitely, and the module fails
        after C(wait_timeout).
    type: int
  force:
    description:
      - >-
        Takes the member out of service even if too few healthy members would remain. By default, the module refuses to
        drain the last healthy member of a pool that a virtual server uses.
    type: bool
    default: false
  min_healthy:
    description: >-
      Refuses to drain, disable, force offline or remove the member if fewer than this many healthy members would
      remain.
    type: int
  wait_timeout:
    description: How long to wait, in seconds.
    type: int
    default: 300
"""

EXAMPLES = r"""
- name: Take the server out of service
  ballast.lb.pool_member:
    pool: web
    member: 10.0.0.21:8080
    state: drained
    deadline: 600

- name: Enable the server, and wait until it is healthy
  ballast.lb.pool_member:
    pool: web
    member: 10.0.0.21:8080
    state: enabled

- name: Add this server to the pool
  ballast.lb.pool_member:
    pool: web
    address: "{{ ansible_default_ipv4.address }}"
    port: 8080
    weight: 2
  delegate_to: localhost
"""

RETURN = r"""
member:
  description: The member's configuration in the first pool.
  returned: unless the member is absent
  type: dict
  sample: {address: 10.0.0.21, port: 8080, admin_state: forced_offline}
states:
  description: The member's state in each pool that contains it.
  returned: success
  type: dict
  sample: {web: enabled, api: forced_offline}
observed:
  description: The member's status on each responding node, such as C(health), C(reason) and C(in_flight).
  returned: when C(wait) is set and C(state) is C(enabled), C(drained) or C(forced_offline)
  type: list
  elements: dict
"""

import contextlib
import ipaddress
import math
import random
import time
from typing import Any, Callable

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Answer, Client, ClientError
from ..module_utils._module import CHANGE, PAUSE_S, check_carried_out, foreseen, poll, run, write
from ..module_utils._resource import find_despite_lost_quorum
from ..module_utils._values import Arguments, in_options

# How long requests may take that are under way when the deadline is over, in seconds.
FINISH_S = 30
# How long a node must be silent before it is skipped, in seconds. One lost status request says little.
SILENT_AFTER_S = 3
# How long a conditional write is retried while other members of the pool change, in seconds.
CONTENTION_S = 120
SETTINGS = ("address", "port", "path", "weight", "priority", "connection_limit", "quic_server_id")
# What the API calls what an operator does with a member, by the state that it leads to.
ACTIONS = {"enabled": "enable", "disabled": "disable", "draining": "drain", "forced_offline": "force-offline"}
# The first action of each state that takes a member out of service.
TAKE_OUT = {"drained": "drain", "disabled": "disable", "forced_offline": "force-offline"}
ARGUMENTS: Arguments = {
    "pool": {"type": "list", "elements": "str", "required": True},
    "member": {"type": "str"},
    "address": {"type": "str"},
    "port": {"type": "int"},
    "path": {"type": "str"},
    "weight": {"type": "int"},
    "priority": {"type": "int"},
    "connection_limit": {"type": "int"},
    "quic_server_id": {"type": "int"},
    "state": {
        "type": "str",
        "choices": ["present", "enabled", "drained", "disabled", "forced_offline", "absent"],
        "default": "present",
    },
    "if_state": {"type": "str", "choices": list(ACTIONS)},
    "deadline": {"type": "int"},
    "force": {"type": "bool", "default": False},
    "min_healthy": {"type": "int"},
    **CHANGE,
    "wait_timeout": {"type": "int", "default": 300},
}


class UnknownMember(ClientError):
    """The pool exists but has no such member. This is probably a typo, so it fails in check mode too."""


class Member:
    """The member in one pool. Creating it changes nothing, and fails if the task can't work."""

    def __init__(self, module: AnsibleModule, api: Client, pool_name: str) -> None:
        parameters = module.params
        self.module = module
        self.api = api
        self.pool = pool_name
        self.name = canonical(parameters["member"]) if parameters["member"] else name_of(parameters)
        self.settings = {key: parameters[key] for key in SETTINGS if parameters[key] is not None}
        self.has_endpoint = "address" in self.settings or "path" in self.settings
        pool = find_despite_lost_quorum(api, ("pools", self.pool))
        if not pool and parameters["state"] != "absent":
            raise ClientError(f"pool {self.pool} does not exist", code="not_found")
        self.is_monitored = bool(pool and pool["spec"].get("monitors"))
        self.before = None
        self.is_discovered = False
        if pool:
            # Sockets in different directories can have the same file name, so the path comes first.
            by_path = self.find_by_address(pool) if not parameters["member"] and parameters["path"] else None
            self.before = by_path or self.find(pool) or self.find_by_address(pool)
            if not parameters["member"] and parameters["path"] and self.before and not by_path:
                raise ClientError(f"pool {self.pool} has another member called {self.name}; set member to a new name")
        # The revision of the pool that `after` is from.
        self.revision = pool["revision"] if pool else 0
        # Since when each node has been silent.
        self.silent: dict[str, float] = {}
        self.after = self.before
        self.observed: list[dict[str, Any]] = []
        if pool and (pool["spec"].get("dns_members") or pool["spec"].get("services")):
            self.adopt_discovered(pool)
        if not self.before and not self.has_endpoint and parameters["state"] != "absent":
            is_taken_out = parameters["state"] in TAKE_OUT
            advice = "check the member's name" if is_taken_out else "set address and port to add it"
            raise UnknownMember(f"pool {self.pool} has no member {self.name}; {advice}", code="not_found")
        self.check_if_state()

    def adopt_discovered(self, pool: dict[str, Any]) -> None:
        """Selects the discovered member that the task means. Fails if the task would edit or remove it."""
        state = self.module.params["state"]
        is_added = state == "present" and self.has_endpoint
        # A static member may share its address with a discovered one, but draining it would not drain the server.
        if is_added or (self.before and state != "drained"):
            return
        address = endpoint_of(self.before or self.settings) if self.before or self.has_endpoint else self.name
        nodes = self.api.get("pools", self.pool, query={"status": True})["status"]["nodes"]
        entries = pool["spec"].get("dns_members", [])

        def meant(members: list[dict[str, Any]]) -> list[str]:
            return [it["member"] for it in members if is_meant(it["member"], self.name, address, entries)]

        # A container that was removed leaves its state behind, and a new one may have its name.
        running = [it for node in nodes for it in node.get("members", [])]
        names = meant(running) or meant(pool["spec"].get("discovered_states", []))
        is_entry = any(self.name in (it["host"], f"{it['host']}:{it.get('port')}") for it in entries)
        is_edited = state == "absent" or not set(self.settings) <= {"address", "port"}
        if is_entry or (names and (self.before or is_edited)):
            raise ClientError(
                f"{address} in pool {self.pool} is discovered, and cannot be edited or deleted. To take one server out "
                "of service, drain it by its discovered name; to change all of them, edit the pool",
                code="member_from_dns",
            )
        if len({it.partition("@")[0] for it in names}) > 1:
            raise ClientError(f"{self.name} matches several members of pool {self.pool}; use the full name")
        if names:
            self.name, self.settings, self.is_discovered = names[0], {}, True
            self.before = self.after = self.find(pool)

    def check_if_state(self) -> None:
        """Fails unless the member is in the state that the task requires."""
        wanted, found = self.module.params["if_state"], self.before["admin_state"] if self.before else "absent"
        if wanted in (None, found):
            return
        message = f"member {self.name} of pool {self.pool} is {found}, not {wanted}; see the history for who changed it"
        if not self.module.check_mode:
            raise ClientError(message, code="member_changed")
        self.module.warn(f"this task will succeed only if an earlier task changes the state: {message}")

    def find(self, pool: dict[str, Any]) -> Any:
        """The member in its pool, or None."""
        if self.is_discovered:
            return discovered(pool["spec"], self.name)
        members = pool["spec"].get("members", [])
        return next((it for it in members if (it.get("name") or name_of(it)) == self.name), None)

    def find_by_address(self, pool: dict[str, Any]) -> Any:
        """The member that has the given address and port under another name, or None. Adopts that name."""
        address = endpoint_of(self.settings) if self.has_endpoint else self.name
        member = next((it for it in pool["spec"].get("members", []) if endpoint_of(it) == address), None)
        if not member:
            return None
        name = member.get("name") or name_of(member)
        if self.name not in (address, name_of(member)):
            message = f"pool {self.pool} has no member {self.name}; {address} belongs to member {name}"
            raise UnknownMember(message, code="not_found")
        self.name = name
        return member

    def check_guard(self, state: str) -> None:
        """Fails if the pool can't do without the member, and changes nothing."""
        if self.before and state in TAKE_OUT:
            self.request("POST", TAKE_OUT[state], dry_run=True)

    def start(self, state: str) -> None:
        """Makes the changes that need no waiting."""
        if state == "absent":
            if self.before:
                self.send("DELETE")
            return
        if not self.before:
            self.add({"present": "enabled", "drained": "forced_offline"}.get(state, state))
        elif any(self.before.get(key) != value for key, value in self.settings.items()):
            self.send("PATCH", body=self.settings)
        if state == "drained":
            if self.after["admin_state"] != "forced_offline":
                self.set_state("draining")
        elif state != "present":
            self.set_state(state)

    def finish(self, state: str) -> None:
        """Waits for the effect, if the task asks for that."""
        if state == "drained" and self.module.params["wait"] and self.after["admin_state"] == "draining":
            if self.is_waiting():
                self.wait("idle", self.busy_nodes)
            # Nothing is left to be cut. Clients that belong to it would come back otherwise.
            self.send("POST", "force-offline", if_unchanged=True)
        if not self.is_waiting():
            return
        if state in ("drained", "forced_offline"):
            # After a drain too: a client may have come back just before.
            self.wait("idle", self.busy_nodes)
        elif state == "enabled":
            self.wait("healthy", self.sick_nodes)
            if not self.is_monitored and self.before != self.after:
                self.module.warn(f"pool {self.pool} has no monitor, so member {self.name} was not health-checked")

    def add(self, admin_state: str) -> None:
        """Puts it into the pool."""
        named = {} if self.name == name_of(self.settings) else {"name": self.name}
        self.send("PUT", body={**named, **self.settings, "admin_state": admin_state})

    def set_state(self, admin_state: str) -> None:
        """Sets what the operator wants of it, unless that would have no effect."""
        deadline = self.module.params["deadline"] if admin_state == "draining" else None
        until_s = self.after.get("drain_until_ms", math.inf) / 1_000
        ends_sooner = deadline is not None and time.time() + deadline < until_s
        # Enabling a member that is enabled changes nothing, but starts new health checks.
        starts_checks = admin_state == "enabled" and self.is_monitored and self.is_waiting()
        if self.after["admin_state"] == admin_state and not ends_sooner and not starts_checks:
            return
        self.send("POST", ACTIONS[admin_state], body=None if deadline is None else {"deadline_s": deadline})

    def send(self, method: str, *action: str, body: Any = None, if_unchanged: bool = False) -> None:
        """Writes, and remembers what the member is afterwards. `if_unchanged`: only if nobody has changed it."""
        is_conditional = self.after and (if_unchanged or self.module.params["if_state"]) and not self.module.check_mode
        deadline = time.monotonic() + CONTENTION_S
        while True:
            try:
                condition = {"If-Match": f'"{self.revision}"'} if is_conditional else {}
                answer = self.request(method, *action, body=body, headers=condition)
                break
            except ClientError as error:
                if error.code != "revision_mismatch" or time.monotonic() > deadline:
                    raise
            time.sleep(random.uniform(0, PAUSE_S))
            self.check_unchanged(find_despite_lost_quorum(self.api, ("pools", self.pool)))
        pool = answer.json()
        found = self.find(pool) if pool else None
        if action:
            # The response may already show a later change.
            self.after = {**self.after, "admin_state": next(key for key, it in ACTIONS.items() if it in action)}
            self.check_unchanged(pool)
        self.after, self.revision = found, pool["revision"] if pool else self.revision
        for entry in answer.header("X-Ballast-Not-Applied").split(", "):
            if entry.endswith("=unreachable"):
                # The write has waited for it already.
                self.silent[entry.partition("=")[0]] = -math.inf
        check_carried_out(self.module, answer, self.api, changed=self.before != self.after)

    def request(self, method: str, *action: str, body: Any = None, dry_run: bool = False, **more: Any) -> Answer:
        """Sends one write."""
        parameters = self.module.params
        guard = {"force": parameters["force"] or None, "min_healthy": parameters["min_healthy"]}
        query = {**({} if "enable" in action else guard), **({"dry_run": True} if dry_run else {})}
        path = ("pools", self.pool, "members", self.name, *action)
        try:
            return write(self.module, self.api, method, path, body, query=query, **more)
        except ClientError as error:
            if error.code == "too_few_healthy_members":
                raise ClientError(f"{error} (to override, set force: true)", **error.facts) from error
            raise

    def check_unchanged(self, pool: Any) -> None:
        """Fails if `pool` shows that someone else has changed the member's state or address."""
        if pool and pool["revision"] < self.revision:
            # Another node responded, which is behind.
            return
        found = self.find(pool) if pool else None
        if not found:
            change = "removed"
        elif found["admin_state"] != self.after["admin_state"]:
            change = f"set to {found['admin_state']}"
        elif endpoint_of(found) != endpoint_of(self.after):
            change = f"moved to {endpoint_of(found)}"
        else:
            self.revision = pool["revision"]
            return
        message = f"member {self.name} of pool {self.pool} was {change} by another change; see the history for details"
        raise ClientError(message, code="member_changed")

    def is_waiting(self) -> bool:
        """Whether what nodes see of it matters."""
        return bool(self.module.params["wait"]) and not self.module.check_mode

    def wait(self, wanted: str, look: Callable[[], str]) -> None:
        """Waits until all nodes see it so."""
        timeout_s, deadline = self.module.params["wait_timeout"], self.module.params["deadline"]
        if deadline is not None and wanted == "idle":
            timeout_s = max(timeout_s, deadline + FINISH_S)
        what = f"member {self.name} of pool {self.pool} to be {wanted}"
        poll(what, timeout_s, lambda: look() or self.silent_nodes(), code=f"member_not_{wanted}")

    def look(self) -> list[dict[str, Any]]:
        """What each traffic node that responds sees of it."""
        pool = self.api.get("pools", self.pool, query={"status": True})
        self.check_unchanged(pool)
        nodes = pool["status"]["nodes"]
        self.silent = {it["node"]: self.silent.get(it["node"], time.monotonic()) for it in nodes if "error" in it}
        seen = [{"node": node["node"], **it} for node in nodes for it in node.get("members", [])]
        self.observed = [it for it in seen if it["member"] == self.name]
        return self.observed

    def silent_nodes(self) -> str:
        """Which nodes have just stopped responding. One that stays silent is skipped."""
        recent = [node for node, since in self.silent.items() if time.monotonic() - since < SILENT_AFTER_S]
        return "; ".join(f"{node}: not responding" for node in recent)

    def busy_nodes(self) -> str:
        """Where something is in flight."""
        busy = [it for it in self.look() if it["in_flight"]]
        return ", ".join(f"{it['in_flight']} in flight on {it['node']}" for it in busy)

    def sick_nodes(self) -> str:
        """Which nodes do not find it healthy, and why."""
        seen = self.look()
        sick = [f"{it['node']}: {why_not_serving(it)}" for it in seen if why_not_serving(it)]
        return "; ".join(sick) if seen else "no node reports the member"


def is_meant(name: str, query: str, address: str, dns_members: list[dict[str, Any]]) -> bool:
    """Whether a discovered member has this name or address, or is this instance."""
    origin, _, endpoint = name.partition("@")
    is_instance = all(it["host"] != origin for it in dns_members) and f"{origin}.".startswith(f"{query}.")
    return bool(endpoint) and (name == query or endpoint == address or is_instance)


def discovered(pool: dict[str, Any], name: str) -> dict[str, Any]:
    """A discovered member with its state. An instance keeps that at any address, and a host name at one."""
    origin, _, endpoint = name.partition("@")
    address, _, port = endpoint.rpartition(":")
    is_host = any(it["host"] == origin for it in pool.get("dns_members", []))
    member = {"name": name, "address": address.strip("[]"), "port": int(port), "admin_state": "enabled"}
    for state in pool.get("discovered_states", []):
        if state["member"] == name or (not is_host and state["member"].startswith(f"{origin}@")):
            member.update({key: value for key, value in state.items() if key != "member"})
    return member


def why_not_serving(seen: dict[str, Any]) -> str:
    """Why a node gives the member no new clients; empty if it does."""
    if seen["health"] not in ("up", "unmonitored"):
        return f"{seen['health']}, {seen['reason']}"
    return "" if seen["admin_state"] == "enabled" else str(seen.get("agent") or seen["admin_state"])


def canonical(name: str) -> str:
    """The name of a member as the API has it: those that are called by their address may be written in any form."""
    address, _, port = name.strip().rpartition(":")
    is_one = address.startswith("[") or (address and ":" not in address and not port.startswith("/"))
    return name_of({"address": address.strip("[]"), "port": port}) if is_one else name


def name_of(member: dict[str, Any]) -> str:
    """What a member without a name is called."""
    return str(member["path"]).rpartition("/")[2] if member.get("path") else endpoint_of(member)


def endpoint_of(member: dict[str, Any]) -> str:
    """Where a member listens, as its status shows it."""
    if member.get("path"):
        return f"unix:{member['path']}"
    address = str(member["address"])
    # Of what is no address, the API says so.
    with contextlib.suppress(ValueError):
        address = str(ipaddress.ip_address(address))
    return "{}:{}".format(f"[{address}]" if ":" in address else address, member["port"])


def warn_of_other_uses(module: AnsibleModule, api: Client, members: list[Member]) -> None:
    """Warns of other enabled members at the same address: restarting the server would fail their requests."""
    own = {(it.pool, it.name) for it in members}
    addresses = {endpoint_of(it.after) for it in members}
    seen = [it for node in api.get("status")["nodes"] if node["status"] for it in node["status"]["members"]]
    serving = [it for it in seen if it["address"] in addresses and it["admin_state"] == "enabled"]
    for address, pool, name in sorted({(it["address"], it["pool"], it["member"]) for it in serving}):
        if (pool, name) not in own:
            module.warn(f"{address} still receives traffic as member {name} of pool {pool}")


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Brings the member into the state, in every pool."""
    state, pools = module.params["state"], dict.fromkeys(it.strip() for it in module.params["pool"])
    if not pools or "" in pools:
        raise ClientError("pool must be a pool name or a list of pool names")
    members: list[Member] = []
    try:
        members = [Member(module, api, pool) for pool in pools]
        # The first pool's own write is guarded before anything has changed.
        for member in members[1:]:
            member.check_guard(state)
        for member in members:
            member.start(state)
        if state in TAKE_OUT:
            warn_of_other_uses(module, api, members)
        for member in members:
            member.finish(state)
    except ClientError as error:
        error.facts["changed"] = any(it.before != it.after for it in members)
        if isinstance(error, UnknownMember):
            raise
        return foreseen(module, in_options(error))
    changed = [it for it in members if it.before != it.after]
    result: dict[str, Any] = {
        "changed": bool(changed),
        "states": {it.pool: it.after["admin_state"] for it in members if it.after},
    }
    if changed:
        diffs = [{"before": it.before or {}, "after": it.after or {}} for it in changed]
        result["diff"] = diffs if len(members) > 1 else diffs[0]
    if members[0].after:
        result["member"] = members[0].after
    observed = [seen for it in members for seen in it.observed]
    if observed:
        result["observed"] = observed
    return result


def main() -> None:
    """Runs the module."""
    run(
        act,
        ARGUMENTS,
        required_one_of=[("member", "address", "path")],
        required_together=[("address", "port")],
        mutually_exclusive=[("address", "path")],
    )


if __name__ == "__main__":
    main()
