"""Runs cases one at a time and reports the results."""

import logging
import textwrap
import time
from contextlib import ExitStack, closing, suppress
from functools import partial
from http.client import HTTPException
from pathlib import Path

import yaml

from lab.api import Ref
from lab.cluster import CLASS_NAME, Lab, locate
from lab.wait import Failure, Mismatch
from suite import fixtures, status
from suite.cases import PROFILES, Case
from suite.scope import Scope
from suite.steps import Steps

ERRORS = (Failure, Mismatch, OSError, HTTPException)


def prepare(lab: Lab, gateway_api: Path, timeout_s: float) -> None:
    """Install the shared objects, start the controller, and wait until both are ready."""
    fixtures.install_base(lab.api, gateway_api)
    lab.start_controller()
    for deployment in lab.api.items("Deployment"):
        lab.processes.wait(partial(status.check_rollout, lab.api, Ref.of(deployment | {"kind": "Deployment"})))
    scope = Scope(lab, timeout_s)
    try:
        scope.wait(status.check_status, lab.api, Ref("GatewayClass", "", CLASS_NAME), {"conditions": ["Accepted=True"]})
        scope.wait(status.check_gateways, lab.api)
    except Failure as error:
        _save_state(scope, "base")
        raise Failure(f"the base manifest did not become ready\n{error}") from error


def run_cases(lab: Lab, gateway_api: Path, cases: list[Case], timeout_s: float) -> None:
    """Print a line per case and a summary. Raise Failure if a case failed."""
    passed, failed = [], []
    for case in cases:
        if reason := case.not_applicable or case.unsupported:
            print(f"{'N/A ' if case.not_applicable else 'SKIP'} {case.name}: {reason}", flush=True)
            continue
        lab.processes.check()
        logging.info("case %s", case.name)
        started = time.monotonic()
        try:
            with closing(Scope(lab, timeout_s)) as scope:
                _run_case(scope, gateway_api, case)
        except ERRORS as error:
            failed.append(case.name)
            detail = "\n".join([*reversed(getattr(error, "__notes__", [])), str(error)])
            print(f"FAIL {case.name}\n{textwrap.indent(detail, '     ')}", flush=True)
        else:
            passed.append(case.name)
            print(f"PASS {case.name} ({time.monotonic() - started:.1f} s)", flush=True)
    _print_summary([case for case in cases if not case.not_applicable], passed)
    if failed:
        raise Failure(f"{len(failed)} failed: {' '.join(failed)}")
    lab.processes.check()


def _run_case(scope: Scope, gateway_api: Path, case: Case) -> None:
    address = fixtures.free_address(scope.api)
    position = "setup"
    try:
        with ExitStack() as cleanup:
            steps = Steps(scope, cleanup, address)
            for name in case.manifests:
                steps.apply(fixtures.read_manifest(locate(gateway_api, f"conformance/tests/{name}.yaml"), address))
            steps.apply(case.objects)
            for ref in scope.created:
                if ref.kind == "Deployment":
                    scope.wait(status.check_rollout, scope.api, ref)
            for number, step in enumerate(case.steps, 1):
                [(name, argument)] = step.items()
                position = f"{number} ({name})"
                getattr(steps, name)(argument)
            position = "end"
    except ERRORS as error:
        error.add_note(f"step:     {position}")
        _save_state(scope, case.name)
        raise


def _save_state(scope: Scope, name: str) -> None:
    """Save the case's objects and Ballast's configuration next to the logs, as far as they can be read."""
    logs = scope.lab.processes.logs
    documents = []
    for ref in scope.created:
        with suppress(*ERRORS):
            documents.append(scope.api.get(ref))
            documents[-1]["metadata"].pop("managedFields", None)
    (logs / f"{name}.objects.yaml").write_text(yaml.safe_dump_all(documents))
    with suppress(*ERRORS):
        (logs / f"{name}.ballast.yaml").write_text(
            scope.lab.ballast.ctl("export", "--output=yaml", "--label=ballast.lb/controller=kubernetes")
        )


def _print_summary(cases: list[Case], passed: list[str]) -> None:
    print(f"\n{'Profile':<10}{'Core':>10}{'Extended':>10}")
    for profile in (*PROFILES, "none"):
        if members := [case for case in cases if profile in (case.profiles or ["none"])]:
            cells = []
            for level in ("core", "extended"):
                results = [case.name in passed for case in members if case.level == level]
                cells.append(f"{sum(results)}/{len(results)}" if results else "-")
            print(f"{profile:<10}{cells[0]:>10}{cells[1]:>10}", flush=True)
