"""Polling with a deadline, and the errors that end a wait."""

import time
from collections.abc import Callable
from http.client import HTTPException
from typing import TypeVar

T = TypeVar("T")
STARTUP_TIMEOUT_S = 180.0


class Failure(Exception):
    """An error that waiting cannot fix."""


class Mismatch(Exception):
    """An expectation that is not met yet."""

    def __init__(self, expected: str, actual: object) -> None:
        super().__init__(f"expected: {expected}\nactual:   {actual}")


def expect(condition: object, expected: str, actual: object) -> None:
    """Raise Mismatch unless the condition is true."""
    if not condition:
        raise Mismatch(expected, actual)


def expect_equal(subject: str, expected: object, actual: object) -> None:
    """Raise Mismatch unless both values are equal."""
    expect(expected == actual, f"{subject} {expected!r}", repr(actual))


def eventually(check: Callable[[], T], timeout_s: float) -> T:
    """Retry the check after mismatches and network errors; raise Failure with the last one at the deadline."""
    deadline = time.monotonic() + timeout_s
    interval_s = 0.01
    while True:
        try:
            return check()
        except (Mismatch, OSError, HTTPException) as error:
            if time.monotonic() >= deadline:
                detail = error if isinstance(error, Mismatch) else Mismatch("a response", repr(error))
                raise Failure(f"{detail}\ntimed out after {timeout_s:g} s") from error
        time.sleep(interval_s)
        interval_s = min(interval_s * 1.3, 0.2)
