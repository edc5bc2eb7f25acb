#!/usr/bin/python3
"""Run the Gateway API conformance cases and Ballast's own cases against the Kubernetes controller."""

import argparse
import signal
import sys
from pathlib import Path

try:
    from lab.cluster import start_lab
    from lab.processes import find_program
    from suite.cases import load_cases
    from suite.runner import ERRORS, prepare, run_cases
except ModuleNotFoundError as missing:
    sys.exit(f"error: {missing}; install python3-yaml, python3-h2 and python3-cryptography")


def main() -> None:
    """Run the selected cases in a new lab."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gateway_api", metavar="GATEWAY_API_DIR", type=Path, help="upstream CRDs and manifests")
    parser.add_argument("names", metavar="CASE", nargs="*", default=[], help="run only cases whose name contains this")
    parser.add_argument("--timeout", metavar="S", type=float, default=30, help="limit of each wait (default: 30)")
    arguments = parser.parse_intermixed_args()
    cases = load_cases()
    for name in arguments.names:
        if not any(name in case.name for case in cases):
            parser.error(f"no case name contains {name!r}")
    if arguments.names:
        cases = [case for case in cases if any(name in case.name for name in arguments.names)]
    find_program("ballast-controller")
    with start_lab(arguments.gateway_api) as lab:
        prepare(lab, arguments.gateway_api, arguments.timeout)
        run_cases(lab, arguments.gateway_api, cases, arguments.timeout)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.default_int_handler)
    try:
        main()
    except ERRORS as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit("interrupted")
