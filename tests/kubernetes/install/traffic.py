"""Requests to the echo server."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from lab.clients import Request, send
from lab.wait import expect, expect_equal

REQUEST_INTERVAL_S = 0.05


def responding_pod(address: str) -> str:
    """Send one request on a new connection, and return the name of the pod that responds."""
    response = send(Request(address, 80))
    expect_equal(f"{address} responds with", 200, response.status)
    return str(response.report()["pod"])


@contextmanager
def no_request_fails(addresses: list[str]) -> Iterator[None]:
    """Send requests to each address until the block ends."""
    stopped, errors = threading.Event(), []

    def repeat(address: str) -> int:
        count = 0
        while not stopped.wait(REQUEST_INTERVAL_S):
            count += 1
            try:
                responding_pod(address)
            except Exception as error:
                errors.append(f"request {count} to {address}: {error!r}")
        return count

    with ThreadPoolExecutor(len(addresses)) as executor:
        counts = executor.map(repeat, addresses)
        try:
            yield
        finally:
            stopped.set()
    total = sum(counts)
    print(f"  {len(errors)} of {total} requests failed", flush=True)
    expect(total and not errors, "no request fails", errors[:10])
