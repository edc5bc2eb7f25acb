"""Failures around the controller. Each is undone when its block ends."""

import json
import signal
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection

from lab.ballast import METRICS_PORT
from lab.cluster import Lab
from lab.network import FLOATING_ADDRESSES
from lab.wait import expect
from suite.fixtures import INFRA

CONTROLLER = "ballast-controller"
# The port that `port_in_use` and `foreign_server` take.
PORT = 9100


def _await_metric(lab: Lab, sample: str, port: int = METRICS_PORT) -> None:
    def check() -> None:
        with closing(HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        expect(f"ballast_controller_{sample}" in lines, sample, lines)

    lab.processes.wait(check)


@contextmanager
def frozen_leader(lab: Lab) -> Iterator[None]:
    """Freeze the leader until a new replica has taken over. The old one must then step down."""
    leader = lab.processes.running["old-leader"] = lab.processes.running[CONTROLLER]
    lab.ballast.start_controller(lab.controller_account(), METRICS_PORT + 1)
    try:
        _await_metric(lab, "ready 1", METRICS_PORT + 1)
        _await_metric(lab, "leader 0", METRICS_PORT + 1)
        leader.send_signal(signal.SIGSTOP)
        _await_metric(lab, "leader 1", METRICS_PORT + 1)
        leader.send_signal(signal.SIGCONT)
        _await_metric(lab, "leader 0")
        yield
    finally:
        leader.send_signal(signal.SIGCONT)
        lab.processes.running[CONTROLLER].terminate()
        lab.processes.running[CONTROLLER].wait()
        lab.processes.running[CONTROLLER] = lab.processes.running.pop("old-leader")
        _await_metric(lab, "leader 1")


@contextmanager
def frozen_node(lab: Lab) -> Iterator[None]:
    """Freeze the only Ballast node, like a machine that has lost power."""
    node = lab.processes.running["ballastd"]
    node.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.send_signal(signal.SIGCONT)
        _await_metric(lab, "ready 1")


@contextmanager
def wrong_token(lab: Lab) -> Iterator[None]:
    """Replace the controller's token with one for another scope."""
    file = lab.ballast.token_file
    good = file.read_text()
    file.write_text(lab.ballast.ctl("token", "create", "wrong", "--role=editor", "--scope=team=other"))
    try:
        _await_metric(lab, "ready 0")
        yield
    finally:
        file.write_text(good)
        _await_metric(lab, "ready 1")


@contextmanager
def port_in_use(_: Lab) -> Iterator[None]:
    """Listen on all addresses of the Ballast node."""
    with socket.create_server(("", PORT)):
        yield


@contextmanager
def foreign_server(lab: Lab) -> Iterator[None]:
    """Give the administrator a virtual server on the first addresses, with the pool of the Service `borrowed`."""
    pool = f"kubernetes_{INFRA}_borrowed_service_80-tcp"
    server = {"protocol": "tcp", "addresses": FLOATING_ADDRESSES[:10], "ports": [PORT], "pool": pool}
    declaration = {"virtual_servers": [{"name": "foreign", "spec": server}]}
    (lab.processes.directory / "foreign.json").write_text(json.dumps(declaration))
    lab.ballast.ctl("apply", "-f", "foreign.json")
    try:
        yield
    finally:
        lab.ballast.ctl("delete", "virtual-server", "foreign")


@contextmanager
def foreign_pool(lab: Lab) -> Iterator[None]:
    """Give the administrator the pool that the Service `taken` needs, as if that pool had lost its label."""
    name = f"kubernetes_{INFRA}_taken_service_80-tcp"
    lab.ballast.apply({"pools": [{"name": name, "spec": {}}]})
    try:
        yield
    finally:
        lab.ballast.ctl("delete", "pool", name)


@contextmanager
def deleted_server(lab: Lab) -> Iterator[None]:
    """Delete the virtual server of the Service `public`, which the controller must restore."""
    lab.ballast.ctl("delete", "virtual-server", f"kubernetes_{INFRA}_public_service_{PORT}-tcp")
    yield
