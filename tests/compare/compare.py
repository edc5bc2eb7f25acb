"""Proof by traffic: sends the same requests through HAProxy or nginx and through Ballast with the imported
configuration, and lists every difference that the import report does not name.

Each configuration runs in its own network namespace, on a throwaway overlay of the file system. Needs root.
"""

import argparse
import collections
import json
import os
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import probes
import sandbox
import stubs
from client import Observation, observe
from differences import Judge
from origin import Origin
from proxies import Ballast, Peer

SAME, DIFFERENT, REJECTED = 0, 1, 3
# Enough requests to reach every member of a pool.
SAMPLE_COUNT = 40
LISTED_MAX_COUNT = 12


def members(probe: probes.Probe, origin: Origin, *, sticks_by_path: bool) -> set[str]:
    """The members that a request reaches from different clients, with different numbers in its path if needed."""
    reached = set()
    for i in range(SAMPLE_COUNT):
        other = re.sub(r"(/12/345)?/[^/]*$", f"/{i}00/{i}00.png", probe.target)
        target = other if sticks_by_path else probe.target
        reached.add(observe(replace(probe, target=target), origin, (1 << 16) + i).member)
    return reached - {""}


def compare(product: str, files: list[Path], binaries: Path, edit: list[str] | None, *, is_quick: bool) -> int:
    """Compares one configuration. Runs inside the sandbox."""
    ballast = Ballast(binaries, product, files)
    prepared = stubs.prepare(product, files, ballast.convert)
    peer = Peer(product, files, prepared)
    if rejection := peer.check():
        print(f"skipped: {product} rejects it: {rejection}")
        return REJECTED
    if edit:
        ballast.edit(*edit)
    listeners = probes.listeners(product, prepared.text)
    requests = probes.derive(product, prepared.text, listeners, ballast.http_ports())
    if is_quick:
        # TLS handshakes take most of the time.
        requests = [it for i, it in enumerate(requests) if not it.is_tls or it.raw or (it.count, i % 5) == (1, 0)]
    sandbox.redirect_connections([listener.port for listener in listeners])
    origin = Origin(prepared.text)

    def run() -> list[Observation]:
        return [observe(probe, origin, number) for number, probe in enumerate(requests)]

    def sample(index: int) -> set[str]:
        sticks_by_path = re.search(r"stick (on|match) (path|url|var)", prepared.text) is not None
        return members(requests[index], origin, sticks_by_path=sticks_by_path)

    with peer.running(listeners):
        expected = run()
    with ballast.running():
        actual = run()
        pairs = enumerate(zip(expected, actual, strict=True))
        # Balancing order is not compared. The two must only choose from the same members.
        # A fixed client address could run into a rate limit, so the first request, which has none, is sampled.
        moved = {(requests[i].listener, old.member, new.member): i for i, (old, new) in reversed(list(pairs))}
        moved = {key: i for key, i in moved.items() if key[1] and key[2] and key[1] != key[2]}
        reached = {key: sample(i) for key, i in moved.items()}
    with peer.running(listeners):
        same_pool = {key for key, i in moved.items() if set(key[1:]) <= reached[key] == sample(i)}
    transports = {old.member: old.arrival.transport for old in expected if "PROXY" not in old.arrival.transport}
    judge = Judge(prepared.report)
    unnamed: dict[str, list[str]] = collections.defaultdict(list)
    for probe, old, new in zip(requests, expected, actual, strict=True):
        if (probe.listener, old.member, new.member) in same_pool:
            # Members of one pool can differ in TLS, so each is compared with how the original reached it.
            old.member, old.arrival.transport = new.member, transports.get(new.member, old.arrival.transport)
        for difference in judge.unnamed(probe, old, new):
            unnamed[difference.aspect].append(f"{probe}: {difference}")
    statuses = collections.Counter(old.status for old in expected)
    print(f"{len(requests)} requests, {sum(bool(old.member) for old in expected)} to members, statuses", end=" ")
    print(json.dumps(statuses, sort_keys=True), "named differences", json.dumps(judge.named, sort_keys=True))
    for aspect, lines in list(unnamed.items())[:LISTED_MAX_COUNT]:
        print(f"  NOT IN THE REPORT: {aspect}, in {len(lines)} requests, such as", *lines[:3], sep="\n    ")
    return DIFFERENT if unnamed else SAME


def main() -> int:
    """Runs each configuration in a sandbox."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("product", choices=["haproxy", "nginx"])
    parser.add_argument("configurations", nargs="+", metavar="FILE[,FILE]", help="the files of one configuration")
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of ballastd and ballastctl")
    parser.add_argument("--edit", nargs=2, metavar=("OLD", "NEW"), help="replace text in the result before it runs")
    parser.add_argument("--quick", action="store_true", help="send only a fifth of the HTTPS requests")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    binaries = arguments.binaries.resolve()
    if arguments.inside:
        files = [Path(name).resolve() for name in arguments.configurations[0].split(",")]
        sandbox.enter([*files, binaries, Path(__file__).resolve()])
        return compare(arguments.product, files, binaries, arguments.edit, is_quick=arguments.quick)
    if problem := sandbox.missing_requirement(arguments.product):
        print(problem, file=sys.stderr)
        return 2
    results: collections.Counter[int] = collections.Counter()
    for number, configuration in enumerate(arguments.configurations, 1):
        print(f"[{number}/{len(arguments.configurations)}] {os.path.basename(configuration)}: ", end="", flush=True)
        command = [sys.executable, "-B", __file__, arguments.product, configuration, "--inside"]
        command += ["--binaries", str(binaries), *(["--edit", *arguments.edit] if arguments.edit else [])]
        command += ["--quick"] if arguments.quick else []
        results[subprocess.run([*sandbox.UNSHARE, *command], check=False).returncode] += 1
    failed = results.total() - results[SAME] - results[REJECTED]
    print(f"{results[SAME]} without unreported differences, {failed} failed, {results[REJECTED]} skipped")
    return DIFFERENT if failed or not results[SAME] else SAME


if __name__ == "__main__":
    sys.exit(main())
