"""Observes how a proxy spreads clients over members: which ones it uses, and whether a client stays on one."""

import itertools
import re
from dataclasses import dataclass, replace

from client import Observation, observe
from origin import Origin
from probes import Probe

# Sampling ends after this many clients for each member so far have found no other member.
CLIENTS_PER_MEMBER = 12
CLIENT_MAX_COUNT = 600
# This many clients each send this many requests in a row.
RETURNING_COUNT, VISIT_COUNT = 4, 6
PAIRED_CLIENT_COUNT = 16


@dataclass(frozen=True)
class Spread:
    """Where the same request goes, if many clients send it."""

    members: frozenset[str]
    is_sticky: bool


class Sampler:
    """Sends requests from clients that the proxy has not seen yet."""

    def __init__(self, origin: Origin, text: str) -> None:
        self.origin, self.clients = origin, itertools.count(1 << 16)
        self.sticks_by_path = re.search(r"stick (on|match) (path|url|var)", text) is not None

    def members(self, probe: Probe) -> frozenset[str]:
        """The members that a request reaches, with different numbers in its path if persistence depends on them."""
        reached: set[str] = set()
        last_found = 0
        for i in range(CLIENT_MAX_COUNT):
            other = re.sub(r"(/12/345)?/[^/]*$", f"/{i}00/{i}00.png", probe.target)
            member = self.send(
                replace(probe, target=other) if self.sticks_by_path else probe, next(self.clients)
            ).member
            if member and member not in reached:
                reached.add(member)
                last_found = i
            if i - last_found >= CLIENTS_PER_MEMBER * (len(reached) + 1):
                break
        return frozenset(reached)

    def spread(self, probe: Probe) -> Spread:
        """The members, and whether clients that return with their cookies stay on one."""
        members = self.members(probe)
        return Spread(members, len(members) > 1 and all(self.stays(probe) for _ in range(RETURNING_COUNT)))

    def stays(self, probe: Probe) -> bool:
        """Whether a new client gets the same member every time."""
        client, reached = next(self.clients), set()
        for _ in range(VISIT_COUNT):
            seen = self.send(probe, client)
            reached.add(seen.member)
            if cookie := seen.headers.get("set-cookie"):
                probe = replace(probe, headers=(*probe.headers, ("Cookie", cookie.split(";")[0])))
        return len(reached - {""}) == 1

    def stay_together(self, first: Probe, second: Probe) -> bool:
        """Whether clients get the same machine for both requests, even if they send them in another order."""
        clients = list(itertools.islice(self.clients, PAIRED_CLIENT_COUNT))
        machines = {client: machine(self.send(first, client).member) for client in clients}
        return all(machine(self.send(second, it).member) == machines[it] for it in clients[1::2] + clients[::2])

    def send(self, probe: Probe, client: int) -> Observation:
        """Sends a request from the client with this number."""
        return observe(probe, self.origin, client)


def machine(member: str) -> str:
    """A member's address without its port."""
    return member.rpartition(":")[0]
