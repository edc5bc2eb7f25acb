"""Runs the Compose example with Podman."""

import json
import re
import secrets
from pathlib import Path

from install.traffic import responding_pod
from lab.processes import Processes
from lab.wait import expect, expect_equal
from machines import images
from machines.machine import Machine

EXAMPLE = Path(__file__).resolve().parents[3] / "packaging/container/compose.yaml"
SOCKET = "/run/podman.sock"
URL = "https://127.0.0.1:7443"
PODMAN = """\
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_config_dir = "/var/lib/networks"
"""


def run(processes: Processes, machine: Machine, image: Path) -> None:
    """Serve another service by its name, and check that the configuration outlives the containers."""
    print("the Compose example serves and keeps its state", flush=True)
    (machine.directory / "containers.conf").write_text(PODMAN)
    podman = ["env", f"CONTAINERS_CONF={machine.directory}/containers.conf", "podman"]
    compose = ["docker-compose", f"--host=unix://{SOCKET}", f"--file={EXAMPLE}", "--file=echo.json"]
    (machine.directory / "echo.json").write_text(json.dumps({"services": {"echo": {"image": images.ECHO}}}))
    for archive in (image, images.build_echo(processes)):
        machine.run(*podman, "load", f"--input={archive}")
    machine.start(*podman, "system", "service", "--time=0", f"unix://{SOCKET}")
    machine.run(*compose, "up", "--detach")
    _configure(machine, compose)
    processes.wait(lambda: responding_pod(machine.address))

    machine.run(*compose, "up", "--detach")
    responding_pod(machine.address)
    machine.run(*compose, "stop")
    container = machine.run(*compose, "ps", "--all", "--quiet", "ballast").strip()
    state = json.loads(machine.run(*podman, "inspect", container))[0]["State"]
    expect_equal("after SIGTERM, ballastd exits with", 0, state["ExitCode"])
    machine.run(*compose, "down")
    machine.run(*compose, "up", "--detach")
    processes.wait(lambda: responding_pod(machine.address))


def _configure(machine: Machine, compose: list[str]) -> None:
    log = machine.run(*compose, "logs", "init")
    codes = re.findall(r"setup code: (\S+)", log)
    expect(codes, "a setup code", log)
    curl = [
        "curl",
        "--insecure",
        "--fail-with-body",
        "--silent",
        "--show-error",
        "--cookie",
        "jar",
        "--cookie-jar",
        "jar",
    ]
    machine.run(*curl, "--retry", "120", "--retry-delay", "1", "--retry-all-errors", f"{URL}/readyz")
    setup = {"code": codes[0], "username": "admin", "password": secrets.token_hex()}
    session = json.loads(machine.run(*curl, "--json", json.dumps(setup), f"{URL}/api/v1/setup"))
    server = {"protocol": "http", "addresses": ["0.0.0.0"], "ports": [80], "pool": "echo"}
    site = {
        "pools": [{"name": "echo", "spec": {"dns_members": [{"host": "echo", "port": 8080, "lookup": "system"}]}}],
        "virtual_servers": [{"name": "echo", "spec": server}],
    }
    csrf = f"X-CSRF-Token: {session['csrf_token']}"
    machine.run(*curl, "--header", csrf, "--json", json.dumps(site), f"{URL}/api/v1/apply")
