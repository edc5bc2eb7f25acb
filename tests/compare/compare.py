"""Proof by traffic: sends the same requests through HAProxy or nginx and through Ballast with the imported
configuration, and lists every difference that the import report does not name.

Each configuration runs in its own network namespace, on a throwaway overlay of the file system. Needs root.
"""

import argparse
import collections
import json
import os
import subprocess
import sys
from pathlib import Path

import probes
import sandbox
import stubs
from comparison import Comparison
from damages import damaged
from differences import Judge
from proxies import Ballast, Peer

SAME, DIFFERENT, REJECTED = 0, 1, 3
LISTED_MAX_COUNT = 12


def compare(arguments: argparse.Namespace, files: list[Path], binaries: Path) -> int:
    """Compares one configuration. Runs inside the sandbox."""
    product = arguments.product
    ballast = Ballast(binaries, product, files)
    prepared = stubs.prepare(product, files, ballast.convert)
    peer = Peer(product, files, prepared)
    if rejection := peer.check():
        print(f"skipped: {product} rejects it: {rejection}")
        return REJECTED
    ballast.load(arguments.edit)
    listeners = probes.listeners(product, prepared.text)
    requests = probes.derive(prepared.text, listeners, ballast.stream_ports())
    if arguments.quick:
        # TLS handshakes take most of the time.
        requests = [it for i, it in enumerate(requests) if not it.is_tls or it.raw or it.is_aimed or i % 5 == 0]
    sandbox.redirect_connections([listener.port for listener in listeners])
    comparison = Comparison(peer, listeners, requests, prepared.text)
    judge = Judge(prepared.report, files[0].parent, peer.blocks)
    unnamed: dict[str, list[str]] = collections.defaultdict(list)
    for probe, difference in comparison.unreported(ballast, judge):
        unnamed[difference.aspect].append(f"{probe}: {difference}")
    expected = comparison.expected.responses
    statuses = collections.Counter(old.status for old in expected)
    print(f"{len(requests)} requests, {sum(bool(old.member) for old in expected)} to members, statuses", end=" ")
    print(json.dumps(statuses, sort_keys=True), "named differences", json.dumps(judge.named, sort_keys=True))
    for aspect, lines in list(unnamed.items())[:LISTED_MAX_COUNT]:
        print(f"  NOT IN THE REPORT: {aspect}, in {len(lines)} requests, such as", *lines[:3], sep="\n    ")
    is_blind = False
    for name, configuration in damaged(ballast.configuration) if arguments.damage and not unnamed else []:
        ballast.replace(configuration)
        observe = comparison.unreported_refusals if name.startswith("no restriction") else comparison.unreported
        found = next(observe(ballast, judge), None)
        print(f"  {name}: {f'noticed as {found[1].aspect}' if found else 'NOT NOTICED'}", flush=True)
        is_blind |= found is None
    return DIFFERENT if unnamed or is_blind else SAME


def main() -> int:
    """Runs each configuration in a sandbox."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("product", choices=["haproxy", "nginx"])
    parser.add_argument("configurations", nargs="+", metavar="FILE[,FILE]", help="the files of one configuration")
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of ballastd and ballastctl")
    parser.add_argument("--edit", nargs=2, metavar=("OLD", "NEW"), help="replace text in the result before it runs")
    parser.add_argument("--damage", action="store_true", help="also check that each damage to the result is noticed")
    parser.add_argument("--quick", action="store_true", help="send only a fifth of the HTTPS requests")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    binaries = arguments.binaries.resolve()
    if arguments.inside:
        files = [Path(name).resolve() for name in arguments.configurations[0].split(",")]
        sandbox.enter([*files, binaries, Path(__file__).resolve()])
        return compare(arguments, files, binaries)
    if problem := sandbox.missing_requirement(arguments.product):
        print(problem, file=sys.stderr)
        return 2
    results: collections.Counter[int] = collections.Counter()
    for number, configuration in enumerate(arguments.configurations, 1):
        print(f"[{number}/{len(arguments.configurations)}] {os.path.basename(configuration)}: ", end="", flush=True)
        command = [sys.executable, "-B", __file__, arguments.product, configuration, "--inside"]
        command += ["--binaries", str(binaries), *(["--edit", *arguments.edit] if arguments.edit else [])]
        command += [f"--{flag}" for flag in ("damage", "quick") if getattr(arguments, flag)]
        results[subprocess.run([*sandbox.UNSHARE, *command], check=False).returncode] += 1
    failed = results.total() - results[SAME] - results[REJECTED]
    print(f"{results[SAME]} without unreported differences, {failed} failed, {results[REJECTED]} skipped")
    return DIFFERENT if failed or not results[SAME] else SAME


if __name__ == "__main__":
    sys.exit(main())
