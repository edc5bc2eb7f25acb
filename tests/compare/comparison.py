"""Observes the original and Ballast, first with all members up and then with some of them down."""

import itertools
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace

import probes
import sandbox
from balancing import Sampler, Spread, machine
from client import Observation, observe
from differences import Difference, Judge
from origin import Origin
from probes import Probe
from proxies import Ballast, Peer

PAIR_MAX_COUNT = 20


@dataclass
class Behavior:
    """What one proxy does with the requests, which are known by their position."""

    # The addresses that it checks, and the HTTP requests that it checks them with.
    checks: set[str] = field(default_factory=set)
    responses: list[Observation] = field(default_factory=list)
    spreads: dict[int, Spread] = field(default_factory=dict)
    together: dict[tuple[int, int], bool] = field(default_factory=dict)


class Comparison:
    """Observes the original, which decides what is sampled and which members fail, and compares Ballast with it."""

    def __init__(self, peer: Peer, listeners: list[probes.Listener], requests: list[Probe], text: str) -> None:
        self.requests, self.origin = requests, Origin(text)
        self.sampler = Sampler(self.origin, text)
        self.expected = old = Behavior()
        with sandbox.watching_connections([]), peer.running(listeners):
            self.send_all(old, peer.blocks.used)
            # One request for each way through the configuration, preferably a plain one.
            ways: dict[object, int] = {}
            for i, (probe, seen) in enumerate(zip(requests, old.responses, strict=True)):
                if seen.member and not probe.listener.is_udp:
                    ways.setdefault((probe.listener, seen.blocks), i)
            old.spreads = {i: self.sampler.spread(requests[i]) for i in ways.values()}
            pairs = itertools.combinations((i for i, it in old.spreads.items() if it.is_sticky), 2)
            pairs_on_same_machines = (it for it in pairs if len({self.machines(i) for i in it}) == 1)
            old.together = self.pair(itertools.islice(pairs_on_same_machines, PAIR_MAX_COUNT))
        # For each set of members that are down, the members that are used instead.
        self.failovers: dict[frozenset[str], dict[int, frozenset[str]]] = {}
        for failed in self.failures(needs_checks=peer.product == "haproxy"):
            affected = [i for i, it in old.spreads.items() if it.members & failed]
            with sandbox.watching_connections(failed), peer.running(listeners):
                self.failovers[failed] = {i: self.sampler.members(requests[i]) for i in affected}

    def machines(self, i: int) -> frozenset[str]:
        """The machines that a sampled request reaches in the original."""
        return frozenset(map(machine, self.expected.spreads[i].members))

    def failures(self, *, needs_checks: bool) -> list[frozenset[str]]:
        """The first member of each pool and then all of them, together with the other ports that are checked there.

        Without a health check, HAProxy keeps trying a member for seconds, so `needs_checks` leaves such members up.
        """
        checked = {it.split()[0] for it in self.expected.checks}
        pools = [sorted(it.members) for it in self.expected.spreads.values()]
        serving = {member for pool in pools for member in pool}
        ports = {member: {it for it in checked - serving if machine(it) == machine(member)} for member in serving}
        rounds = []
        for count in (1, None):
            members = [it for pool in pools for it in pool[:count] if not needs_checks or it in checked or ports[it]]
            rounds.append(frozenset(it for member in members for it in (member, *ports[member])))
        return [it for it in dict.fromkeys(rounds) if it]

    def send_all(self, behavior: Behavior, used: Callable[[], frozenset[str]]) -> None:
        """Records the health checks since the proxy started, and sends every request once."""
        behavior.checks = sandbox.destinations() | self.origin.checks
        for number, probe in enumerate(self.requests):
            behavior.responses.append(replace(observe(probe, self.origin, number), blocks=used()))

    def pair(self, pairs: Iterable[tuple[int, int]]) -> dict[tuple[int, int], bool]:
        """Whether clients stay on one machine for both requests of each pair."""
        return {(i, k): self.sampler.stay_together(self.requests[i], self.requests[k]) for i, k in pairs}

    def unreported(self, ballast: Ballast, judge: Judge) -> Iterator[tuple[Probe, Difference]]:
        """Runs Ballast, and yields the differences that the report does not name as they are found."""
        old, new = self.expected, Behavior()
        self.origin.checks.clear()
        with sandbox.watching_connections([]), ballast.running():
            self.send_all(new, frozenset)
            new.spreads = {i: self.sampler.spread(self.requests[i]) for i in old.spreads}
            new.together = self.pair(old.together)
        yield from self.compare_responses(new, judge)
        yield from self.compare_balancing(new, judge)
        for failed, expected in self.failovers.items():
            with sandbox.watching_connections(failed), ballast.running():
                reached = {i: self.sampler.members(self.requests[i]) for i in expected}
            for i, members in expected.items():
                yield from self.compare_members("members after a failure", i, members, reached[i], judge)

    def unreported_refusals(self, ballast: Ballast, judge: Judge) -> Iterator[tuple[Probe, Difference]]:
        """Like `unreported`, but much faster, because it sends only the requests that the original did not serve."""
        with sandbox.watching_connections([]), ballast.running():
            pairs = enumerate(zip(self.requests, self.expected.responses, strict=True))
            seen = [(it, old, observe(it, self.origin, i)) for i, (it, old) in pairs if it.count > 1 or not old.member]
        yield from ((probe, it) for probe, old, new in seen for it in judge.unnamed(probe, old, new))

    def compare_responses(self, new: Behavior, judge: Judge) -> Iterator[tuple[Probe, Difference]]:
        """Compares the requests that were sent once. The order in which a pool's members are used may differ."""
        old = self.expected
        transports = {it.member: it.arrival.transport for it in old.responses if "PROXY" not in it.arrival.transport}
        pools = {(self.requests[i].listener, old.responses[i].blocks): it.members for i, it in old.spreads.items()}
        for probe, expected, seen in zip(self.requests, old.responses, new.responses, strict=True):
            before = expected
            pool = pools.get((probe.listener, before.blocks), frozenset())
            if before.member != seen.member and {before.member, seen.member} <= pool:
                # Members of one pool can differ in TLS, so each is compared with how the original reached it.
                arrival = replace(before.arrival, transport=transports.get(seen.member, before.arrival.transport))
                before = replace(before, member=seen.member, arrival=arrival)
            yield from ((probe, it) for it in judge.unnamed(probe, before, seen))

    def compare_balancing(self, new: Behavior, judge: Judge) -> Iterator[tuple[Probe, Difference]]:
        """Compares the members, persistence and health checks of the sampled requests."""
        old = self.expected
        for i, spread in old.spreads.items():
            probe, seen, other = self.requests[i], old.responses[i], new.spreads[i]
            yield from self.compare_members("members", i, spread.members, other.members, judge)
            if spread.members != other.members:
                continue
            if spread.is_sticky != other.is_sticky and not judge.names(seen, "member", "persistence"):
                yield probe, Difference("persistence", spread.is_sticky, other.is_sticky)
            checks = [{it for it in all.checks if machine(it.split()[0]) in self.machines(i)} for all in (old, new)]
            # A check does not show which pool it belongs to.
            neighbors = (old.responses[k] for k in old.spreads if self.machines(k) & self.machines(i))
            if checks[0] != checks[1] and not any(judge.names(it, "health-check") for it in neighbors):
                yield probe, Difference("health checks", sorted(checks[0] - checks[1]), sorted(checks[1] - checks[0]))
        for (i, k), together in old.together.items():
            is_lost = together and not new.together[i, k]
            if is_lost and not any(judge.names(old.responses[it], "member", "persistence") for it in (i, k)):
                yield (
                    self.requests[i],
                    Difference(f"persistence shared with {self.requests[k]}", together, not together),
                )

    def compare_members(
        self, aspect: str, i: int, old: frozenset[str], new: frozenset[str], judge: Judge
    ) -> Iterator[tuple[Probe, Difference]]:
        """Compares the members that a sampled request reaches. A hash of the request may select another one."""
        effects = [
            "member",
            *(["hash"] if len(old) == len(new) else []),
            *(["cache"] if old > new or old < new else []),
        ]
        effects += ["failover"] if aspect != "members" else []
        effects += [] if new else ["status:503"]
        seen = self.expected.responses[i]
        if old != new and not judge.names(seen, *effects) and (new or not judge.is_denied(seen)):
            yield self.requests[i], Difference(aspect, sorted(old), sorted(new))
