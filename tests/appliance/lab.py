"""A private network, and helpers for the tests. `cargo xtask` runs each test in its own namespaces and directory."""

import json
import ssl
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
HOST = "10.79.0.1"
PASSWORD = "correct horse battery"
STARTED = time.monotonic()


def run(*command: str | Path, stdin: str = "") -> str:
    """Returns the output, or raises OSError."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=600, check=False)
    if done.returncode != 0:
        raise OSError(f"{command} exited with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def say(text: str) -> None:
    """Shows progress."""
    print(f"  {time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def wait_for(what: str, probe: Callable[[], T | None], limit_s: int = 600) -> T:
    """Polls until `probe` returns a true value without a network error."""
    deadline, last = time.monotonic() + limit_s, ""
    while time.monotonic() < deadline:
        try:
            if found := probe():
                return found
        except (OSError, HTTPException) as error:
            last = str(error)
        time.sleep(0.5)
    raise AssertionError(f"gave up waiting for {what}. {last}")


def create_network() -> None:
    """Creates the bridge, on which the test has the address HOST."""
    assert not run("ip", "route"), "this test needs its own network namespace; run it with cargo xtask"
    bridge = f"link add lab address 02:00:00:79:00:01 up type bridge\naddress add {HOST}/24 dev lab\n"
    run("ip", "-batch", "-", stdin=f"link set lo up\n{bridge}")


class Api:
    """A client of one node."""

    def __init__(self, address: str) -> None:
        self.address, self.headers = address, {"Content-Type": "application/json"}

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Returns the response, and keeps the session if it starts one."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with closing(HTTPSConnection(self.address, 7443, context=context, timeout=60)) as connection:
            connection.request(method, f"/api/v1/{path}", None if body is None else json.dumps(body), self.headers)
            response = connection.getresponse()
            text = response.read().decode()
        if response.status >= 400:
            raise OSError(f"{method} {path}: {response.status} {text}")
        if cookie := response.getheader("Set-Cookie"):
            self.headers["Authorization"] = "Bearer " + cookie.split(";")[0].split("=", 1)[1]
        return json.loads(text)

    def sign_in(self) -> None:
        """Waits for the node, and signs in as admin."""
        wait_for(f"the API of {self.address}", lambda: not self.call("GET", "setup")["required"])
        wait_for("a session", lambda: self.call("POST", "sessions", {"username": "admin", "password": PASSWORD}))

    def running(self) -> set[str]:
        """The names of the nodes that respond."""
        return {it["name"] for it in self.call("GET", "status")["nodes"] if it.get("status")}
