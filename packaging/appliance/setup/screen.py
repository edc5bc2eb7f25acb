"""The text above the login prompt: the console's URL, the fingerprints, the setup code and the node's state."""

import hashlib
import json
import ssl
import time
import tomllib
from contextlib import closing
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any

import network
import node
from system import SetupError, run, write

ISSUE = Path("/run/ballast-appliance/ballast.issue")
SYNCHRONIZED = Path("/run/systemd/timesync/synchronized")
INTERVAL_S = 3


def follow() -> None:
    """Redraws the login prompts whenever the text changes."""
    shown = ""
    while True:
        # The node may also have been set up with ballastd itself.
        if node.has_identity() and not node.DONE.exists():
            node.DONE.touch()
        text = status()
        if text != shown:
            write(ISSUE, text.replace("\\", "\\\\") + "\n\n")
            run("agetty", "--reload")
            shown = text
        time.sleep(INTERVAL_S)


def status() -> str:
    """The text, which says what to do if the node cannot be asked."""
    try:
        config = tomllib.loads(node.CONFIG.read_text())
        listen = config.get("api", {}).get("listen", ["0.0.0.0:7443"])[0]
        host, _, port = listen.rpartition(":")
        if loopback := {"0.0.0.0": "127.0.0.1", "[::]": "[::1]"}.get(host):
            cluster = config["cluster"]
            host, listen = (cluster.get("advertise") or cluster["listen"]).rpartition(":")[0], f"{loopback}:{port}"
        rows = {"Node": config["name"], "Console": f"https://{host}:{port}/"}
        rows["Addresses"] = " ".join(network.addresses()) or "none"
        rows["Floating"] = " ".join(network.addresses(floating=True)) or "none on this node"
        faults = host_faults()
    except FileNotFoundError:
        return "Ballast is not set up."
    except (OSError, ValueError, LookupError, SetupError):
        return f"Cannot read {node.CONFIG}. Log in, and run: sudo ballastd config check"
    try:
        rows |= ask_node(listen)
    except (OSError, ValueError, LookupError, HTTPException):
        rows["State"] = "not responding; log in, and run: systemctl status ballast"
    lines = [*rows.items(), *(("Warning", it) for it in faults)]
    return "Ballast load balancer\n\n" + "\n".join(f"  {key:<13}{value}" for key, value in lines)


def host_faults() -> list[str]:
    """Faults of the VM that may keep the console from being opened."""
    faults = [f"{it} has no link; connect the network adapter" for it in network.without_link()]
    # The directory is missing if another NTP client has replaced systemd-timesyncd.
    if SYNCHRONIZED.parent.exists() and not SYNCHRONIZED.exists():
        faults.append("the clock is not synchronized; check the time server")
    return faults


def ask_node(address: str) -> dict[str, str]:
    """The rows that come from the running node."""
    # The connection stays on this machine and carries no credentials. It is how the fingerprints are found.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with closing(HTTPSConnection(address, context=context, timeout=5)) as connection:
        connection.connect()
        tls: Any = connection.sock
        chain = [hashlib.sha256(it).hexdigest() for it in tls.get_unverified_chain()]
        rows = {"Certificate": chain[0], "CA": chain[-1]}
        connection.request("GET", "/readyz")
        response = connection.getresponse()
        body = response.read()
        if response.status != 200:
            return rows | {"State": f"not ready: {json.loads(body)['detail']}"}
        connection.request("GET", "/readyz?quorum=true")
        response = connection.getresponse()
        response.read()
        rows["State"] = "running; the console shows the health of the cluster"
        if response.status != 200:
            rows["State"] = "running without a quorum; check the other nodes and the network"
        if node.SETUP_CODE.exists():
            connection.request("GET", "/api/v1/setup")
            if json.load(connection.getresponse())["required"]:
                rows["Setup code"] = node.SETUP_CODE.read_text()
            else:
                node.SETUP_CODE.unlink()
        return rows
