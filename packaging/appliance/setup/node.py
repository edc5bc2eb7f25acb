"""Writes node.toml, creates or joins a cluster, and starts the service."""

import json
import re
import shutil
from pathlib import Path

from system import run, write

CONFIG = Path("/etc/ballast/node.toml")
EXAMPLE = Path("/usr/share/ballast/node.example.toml")
SETUP_CODE = Path("/etc/ballast/setup-code")
# The dialog needs no password, so it must not return when a node leaves its cluster or loses its state.
DONE = Path("/etc/ballast-appliance.done")
HEADER = "# Created by ballast-appliance.\n"


def has_identity() -> bool:
    """Whether the node has created or joined a cluster."""
    return Path("/var/lib/ballast/identity").is_dir()


def with_port(host: str, port: int) -> str:
    """Keeps a port that is already there."""
    if re.fullmatch(r"(\[.*\]|[^:]*):\d+", host):
        return host
    return f"[{host.strip('[]')}]:{port}" if ":" in host else f"{host}:{port}"


def configure(name: str, address: str) -> None:
    """A node.toml that the operator has provided is used as it is."""
    if not CONFIG.exists() or CONFIG.read_text().startswith(HEADER):
        advertise, text = with_port(address, 7400), EXAMPLE.read_text()
        if advertise.startswith("["):
            text = text.replace('"0.0.0.0:7400"', '"[::]:7400"')
            text = text.replace('#listen = ["0.0.0.0:7443"]', 'listen = ["[::]:7443"]')
        save(with_key(with_key(HEADER + text, "name", name), "advertise", advertise))


def with_key(text: str, key: str, value: str) -> str:
    """Sets the first occurrence of a key, even if it is commented out."""
    return re.sub(rf"(?m)^#?{key} = .*", lambda _: f"{key} = {json.dumps(value)}", text, count=1)


def save(text: str) -> None:
    """Replaces node.toml with a file that the service can read."""
    write(CONFIG, text)
    shutil.chown(CONFIG, group="ballast")
    CONFIG.chmod(0o640)


def create(cluster_name: str, password_file: Path | None) -> None:
    """Without a password, the setup code is kept for the screen until it has been used."""
    variables = {"BALLAST_ADMIN_PASSWORD_FILE": str(password_file)} if password_file else {}
    report = json.loads(run("ballastd", "init", "--json", f"--cluster-name={cluster_name}", **variables))
    if report["setup_code"]:
        write(SETUP_CODE, report["setup_code"])


def join(peer: str, token: str) -> None:
    """The token determines the node's role."""
    if " as witness node " in run("ballastd", "join", f"--peer={with_port(peer, 7400)}", BALLAST_JOIN_TOKEN=token):
        save(with_key(CONFIG.read_text(), "role", "witness"))


def start() -> None:
    """Ends the setup durably, and waits until the node is ready."""
    run("systemctl", "enable", "ballast.service")
    DONE.touch()
    run("sync")
    run("systemctl", "start", "ballast.service")
