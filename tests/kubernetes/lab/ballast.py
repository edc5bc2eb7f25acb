"""One real Ballast node that owns the floating addresses."""

import json
import secrets
import socket
from pathlib import Path

from lab.network import FLOATING_ADDRESSES, NODE_ADDRESS
from lab.processes import Processes
from lab.wait import Failure, Mismatch

URL = "https://127.0.0.1:7443"
METRICS_PORT = 9090
# The controller may assign it, but it is in no traffic group.
UNROUTED_ADDRESS = "192.0.2.200"
NODE_FILE = """\
name = "node-1"
state_dir = "{directory}/ballast"
[cluster]
listen = "{address}:7400"
[api]
listen = ["127.0.0.1:7443"]
on_floating_addresses = false
[data_plane]
workers = 2
[kernel]
pin_dir = ""
"""


class Ballast:
    """Starts the node, and creates its traffic group and the controller's token."""

    def __init__(self, processes: Processes) -> None:
        self._processes = processes
        directory = processes.directory
        (directory / "node.toml").write_text(NODE_FILE.format(directory=directory, address=NODE_ADDRESS))
        (directory / "password").write_text(secrets.token_urlsafe())
        init = ["init", "--config=node.toml", "--cluster-name=lab", "--json"]
        cluster = json.loads(processes.run("ballastd", *init, BALLAST_ADMIN_PASSWORD_FILE="password"))
        self.fingerprint: str = cluster["ca_fingerprint_sha256"]
        processes.start("ballastd", "run", "--config=node.toml")
        processes.wait(self._sign_in)
        addresses = [{"address": address} for address in FLOATING_ADDRESSES]
        spec = {"virtual_router_id": 51, "nodes": ["node-1"], "addresses": addresses}
        self.apply({"traffic_groups": [{"name": "kubernetes", "spec": spec}]})
        token = self.ctl("token", "create", "kubernetes", "--role=editor", "--scope=ballast.lb/controller=kubernetes")
        self.token_file = directory / "controller.token"
        self.token_file.write_text(token)
        processes.wait(lambda: socket.create_server((FLOATING_ADDRESSES[-1], 0)).close())

    def ctl(self, *arguments: str) -> str:
        """Run ballastctl as the administrator."""
        return self._processes.run("ballastctl", *arguments)

    def apply(self, declaration: object) -> None:
        """Apply a configuration as the administrator."""
        (self._processes.directory / "declaration.json").write_text(json.dumps(declaration))
        self.ctl("apply", "-f", "declaration.json")

    def start_controller(self, kubeconfig: Path, port: int = METRICS_PORT) -> None:
        """Start a replica of the controller with the scoped token and all floating addresses."""
        self._processes.start(
            "ballast-controller",
            *("--url", URL),
            *("--token-file", str(self.token_file)),
            *("--ca-fingerprint", self.fingerprint),
            *("--addresses", f"{FLOATING_ADDRESSES[0]}-{FLOATING_ADDRESSES[-1]},{UNROUTED_ADDRESS}"),
            *("--lease", "ballast"),
            *("--listen", f"127.0.0.1:{port}"),
            KUBECONFIG=str(kubeconfig),
        )

    def _sign_in(self) -> None:
        try:
            self.ctl("login", URL, "--username=admin", "--password-file=password", "--ca-fingerprint", self.fingerprint)
        except Failure as error:
            raise Mismatch("the administrator can sign in", error) from error
