"""Expectations over many requests, with the upstream suite's sample sizes and tolerances."""

import math
import ssl
import uuid
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPException

from lab.clients import connect, send
from lab.wait import Failure, Mismatch, eventually, expect
from suite.probe import Probe, deployment_of
from suite.scope import Scope

CONSECUTIVE_SUCCESSES = 3
CONSECUTIVE_ERRORS = 5
SAMPLE_COUNT = 500
WEIGHT_TOLERANCE_PERCENT = 5
WEIGHT_ATTEMPTS = 10
MIRROR_TOLERANCE_DEVIATIONS = 3
MIRROR_ATTEMPTS = 5


def verify(scope: Scope, probe: Probe) -> None:
    """Wait until a request consistently gets the expected result, then check its distribution."""
    spec = probe.spec
    if "fails" in spec:
        checks = {"response": _error_response, "connection": _no_response, "handshake": _closed_handshake}
        scope.wait(checks[spec["fails"]], probe)
        return
    scope.wait(_sample, probe, CONSECUTIVE_SUCCESSES)
    _sample(probe, spec.get("repeat", 0))
    if "weights" in spec:
        _attempt(WEIGHT_ATTEMPTS, lambda: _check_weights(probe))
    if "mirrors" in spec:
        _attempt(MIRROR_ATTEMPTS, lambda: _check_mirrors(scope, probe))


def _sample(probe: Probe, count: int) -> Counter[str]:
    return Counter(probe.check() for _ in range(count))


def _attempt(count: int, check: Callable[[], None]) -> None:
    for _ in range(count - 1):
        with suppress(Mismatch, Failure, OSError, HTTPException):
            check()
            return
    check()


def _check_weights(probe: Probe) -> None:
    wanted = {name: percent for name, percent in probe.spec["weights"].items() if percent}
    actual = {name: 100 * count / SAMPLE_COUNT for name, count in _sample(probe, SAMPLE_COUNT).items()}
    close = all(abs(actual.get(name, 0) - percent) <= WEIGHT_TOLERANCE_PERCENT for name, percent in wanted.items())
    expect(close and actual.keys() == wanted.keys(), f"percentages {wanted} ± {WEIGHT_TOLERANCE_PERCENT}", actual)


def _check_mirrors(scope: Scope, probe: Probe) -> None:
    mirrors = probe.spec["mirrors"]
    count = CONSECUTIVE_SUCCESSES if set(mirrors.values()) == {100} else SAMPLE_COUNT
    path = probe.request.path
    path += f"{'&' if '?' in path else '?'}sample={uuid.uuid4()}"
    _sample(Probe(scope, probe.spec | {"path": path}), count)

    def check() -> None:
        pods = list(scope.lab.kubelet.pods.items())
        for name, percent in mirrors.items():
            actual = sum(pod.activity.paths[path] for ref, pod in pods if deployment_of(ref.name) == name)
            mean = count * percent / 100
            margin = MIRROR_TOLERANCE_DEVIATIONS * math.sqrt(mean * (1 - percent / 100))
            expect(abs(actual - mean) <= margin, f"{mean:g} ± {margin:.0f} requests mirrored to {name}", actual)

    eventually(check, scope.timeout_s / MIRROR_ATTEMPTS)


def _error_response(probe: Probe) -> None:
    for _ in range(CONSECUTIVE_ERRORS):
        response = send(probe.request)
        if response.status == 200:
            raise Failure(Mismatch("the request never succeeds", response))
        expect(response.status not in (408, 504), "an error other than a timeout", response.status)


def _no_response(probe: Probe) -> None:
    try:
        response = send(probe.request)
    except (OSError, HTTPException):
        probe.check_certificate_requested()
    else:
        raise Failure(Mismatch("the connection fails", response))


def _closed_handshake(probe: Probe) -> None:
    expected = "the connection is accepted, then closed or reset without a TLS alert"
    try:
        connect(probe.request).close()
    except (ConnectionResetError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
        return
    except OSError as error:
        expect("UNEXPECTED_EOF" in str(error), expected, repr(error))
    else:
        raise Mismatch(expected, "the handshake succeeded")
