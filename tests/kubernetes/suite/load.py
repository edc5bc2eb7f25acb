"""Continuous background requests, none of which may fail."""

import logging
import threading

from lab.wait import Failure, Mismatch, expect
from suite.probe import Probe

CLIENTS_PER_PROBE = 4
REQUEST_INTERVAL_S = 0.02


class Load:
    """Repeats each probe from several clients. `counts` holds each client's number of completed requests."""

    def __init__(self, probes: list[Probe]) -> None:
        clients = probes * CLIENTS_PER_PROBE
        self.counts = [0] * len(clients)
        self._errors: list[str] = []
        self._stopped = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=client, daemon=True) for client in enumerate(clients)]
        for thread in self._threads:
            thread.start()

    def check_progress(self, since: list[int], count: int) -> None:
        """Check that each client has completed `count` requests since an earlier copy of `counts`."""
        done = min(now - before for now, before in zip(self.counts, since, strict=True))
        expect(done >= count, f"{count} more requests per client", done)

    def close(self) -> None:
        """Wait for the requests in flight, and fail if any request failed."""
        self._stopped.set()
        for thread in self._threads:
            thread.join()
        if self._errors:
            actual = f"{len(self._errors)} of {sum(self.counts)} failed, starting with {self._errors[0]}"
            raise Failure(Mismatch("no background request fails", actual))

    def _run(self, index: int, probe: Probe) -> None:
        while not self._stopped.wait(REQUEST_INTERVAL_S):
            try:
                probe.check()
            except Exception as error:
                logging.info("background request failed: %r", error)
                self._errors.append(f"{probe.spec}\n{error}")
            self.counts[index] += 1
