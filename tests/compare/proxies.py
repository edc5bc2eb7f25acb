"""Starts and stops the two proxies."""

import contextlib
import json
import os
import re
import signal
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import yaml

from blocks import STATS_SOCKET, Blocks, Locations, Sections, statistics
from damages import Json, objects
from probes import Listener
from sandbox import API_PORT, WORK, run
from stubs import Prepared, Report, expand

START_MAX_S = 120
STREAM_MODULE = Path("/usr/lib/nginx/modules/ngx_stream_module.so")
RESULT = WORK / "imported.yaml"


class Loader(yaml.SafeLoader):
    """Reads a configuration file together with the files that it refers to."""


def read_file(_: Loader, node: yaml.Node) -> str:
    """The text for a `!file` tag."""
    return Path(node.value).read_text() if Path(node.value).is_file() else ""


Loader.add_constructor("!file", read_file)


@contextlib.contextmanager
def process(command: list[str], variables: dict[str, str], is_ready: Callable[[str], bool]) -> Iterator[Path]:
    """Runs a server until the block ends. `is_ready` gets its output so far."""
    log = WORK / "server.log"
    with log.open("w") as output:
        server = subprocess.Popen(
            command, stdout=output, stderr=output, env=os.environ | variables, start_new_session=True
        )
    try:
        wait(lambda: server.poll() is not None or is_ready(log.read_text(errors="replace")), command[0])
        if server.poll() is not None:
            raise SystemExit(f"{command[0]} did not start:\n{log.read_text(errors='replace')}")
        yield log
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGKILL)
        server.wait()


def wait(holds: Callable[[], bool], what: str) -> None:
    """Polls until a condition holds."""
    deadline = time.monotonic() + START_MAX_S
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.02)


def open_ports() -> set[int]:
    """The ports that something listens on."""
    rows = [
        line.split() for name in ("tcp", "tcp6", "udp") for line in Path("/proc/net", name).read_text().splitlines()[1:]
    ]
    return {int(row[1].rsplit(":", 1)[1], 16) for row in rows if row[3] in ("0A", "07")}


def is_unchecked(server: dict[str, str]) -> bool:
    """Whether a row of HAProxy's statistics is a server that waits for its first health check."""
    return server["check_status"].endswith("INI") and not server["status"].startswith("MAINT")


class Peer:
    """HAProxy or nginx."""

    def __init__(self, product: str, files: list[Path], prepared: Prepared) -> None:
        self.product, self.variables = product, prepared.variables
        self.blocks: Blocks = Sections(files) if product == "haproxy" else Locations(files)
        if product == "haproxy":
            # All servers are checked at once.
            own = WORK / "compare.cfg"
            own.write_text(f"global\n  stats socket {STATS_SOCKET}\n  max-spread-checks 1\n")
            self.command = ["haproxy", "-db", "-n", "2000"]
            self.command += [part for file in (*files, own) for part in ("-f", str(file))]
            self.check_flag = "-c"
            return
        text = expand("\n".join(file.read_text(errors="replace") for file in files), prepared.variables)
        if not re.search(r"(?m)^\s*(events|http|stream)\s*\{", prepared.text):
            block = "http" if "location" in prepared.text or "proxy_pass" not in prepared.text else "stream"
            # A fragment may use the log format that distributions define.
            start = "include /etc/nginx/mime.types; log_format main $status;" if block == "http" else ""
            text = f"events {{}}\n{block} {{ {start}\n{text}\n}}"
        if STREAM_MODULE.exists() and "load_module" not in text and "modules-enabled" not in text:
            text = f"load_module {STREAM_MODULE};\n{text}"
        main = files[0].with_name("compare-main.conf")
        main.write_text(re.sub(r"(?m)^\s*daemon\s+\w+;", "", text))
        Path("/usr/share/nginx/logs").mkdir(parents=True, exist_ok=True)
        self.command, self.check_flag = ["nginx", "-c", str(main), "-g", "daemon off;"], "-t"

    def check(self) -> str | None:
        """The first error, if it rejects the configuration."""
        result = subprocess.run(
            [*self.command, self.check_flag],
            capture_output=True,
            text=True,
            env=os.environ | self.variables,
            check=False,
        )
        errors = [line for line in result.stderr.splitlines() if re.search(r"ALERT|emerg", line)]
        return (errors[0] if errors else result.stderr).strip()[-160:] if result.returncode else None

    @contextlib.contextmanager
    def running(self, listeners: list[Listener]) -> Iterator[None]:
        """Runs it until the block ends, which starts once every health check has a result."""
        ports = {listener.port for listener in listeners}
        STATS_SOCKET.unlink(missing_ok=True)
        with process(self.command, self.variables, lambda _: ports <= open_ports()):
            if isinstance(self.blocks, Sections):
                wait(lambda: STATS_SOCKET.exists() and not any(map(is_unchecked, statistics())), "health checks")
            self.blocks.used()
            yield
        wait(lambda: not ports & open_ports(), "the listeners to close")


class Ballast:
    """ballastctl, and a node that runs what it imports."""

    def __init__(self, binaries: Path, product: str, files: list[Path]) -> None:
        self.node, self.cli = str(binaries / "ballastd"), str(binaries / "ballastctl")
        self.arguments = ["import", product, *map(str, files), "--write", str(RESULT), "--force", "-o", "json"]
        self.report: Report = {}
        self.configuration: Json = {}

    def convert(self, variables: dict[str, str]) -> Report:
        """Imports the configuration, and returns the report."""
        result = subprocess.run(
            [self.cli, *self.arguments], capture_output=True, text=True, env=os.environ | variables, check=False
        )
        if result.returncode not in (0, 1):
            raise SystemExit(result.stderr)
        self.report = dict(json.JSONDecoder().raw_decode(result.stdout)[0]["report"])
        return self.report

    def load(self, edit: list[str] | None) -> None:
        """Reads the result, after replacing the first text of `edit` with the second."""
        if edit:
            RESULT.write_text(RESULT.read_text().replace(edit[0], edit[1]))
        self.configuration = yaml.load(RESULT.read_text(), Loader) or {}

    def replace(self, configuration: Json) -> None:
        """Replaces the result."""
        RESULT.write_text(json.dumps(configuration))

    def stream_ports(self) -> set[int]:
        """The ports of virtual servers that do not speak HTTP. They get only a few requests."""
        servers = [it["spec"] for it in self.configuration.get("virtual_servers", [])]
        return {port for it in servers if it["protocol"] not in ("http", "https") for port in it.get("ports", [])}

    def is_ready(self) -> bool:
        """Whether the node has found its DNS members, and every health check has a result."""
        status = run(self.cli, "status", "-o", "json")
        found = {(it.get("pool"), str(it.get("member")).partition("@")[0]) for it in objects(json.loads(status))}
        pools = [(it["name"], it["spec"].get("dns_members", [])) for it in self.configuration.get("pools", [])]
        wanted = {(name, it["host"]) for name, hosts in pools for it in hosts if "port" in it}
        return wanted <= found and '"checking"' not in status

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Runs a node with the result until the block ends, which starts once every health check has a result."""
        url = f"https://127.0.0.1:{API_PORT}"
        command = [self.node, "dev", "--api", f"127.0.0.1:{API_PORT}", "--any-ipv4", "0.0.0.0", "--workers", "1"]
        for line in re.findall(r"(?m)^\w+_directories = (.*)$", self.report["node_settings"]):
            for directory in json.loads(line):
                Path(directory).mkdir(parents=True, exist_ok=True)
                command += ["--allow-directory", directory]
        setup_code = re.compile(r"\b[A-Z0-9]{4}-[A-Z0-9]{4}-[A-Z0-9]{4}\b")
        with process(command, {}, lambda output: bool(setup_code.search(output))) as log:
            password = WORK / "password"
            password.write_text(os.urandom(16).hex())
            account = {
                "code": setup_code.findall(log.read_text())[0],
                "username": "admin",
                "password": password.read_text(),
            }
            context = ssl.create_default_context()
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            request = urllib.request.Request(
                f"{url}/api/v1/setup", json.dumps(account).encode(), {"Content-Type": "application/json"}
            )
            urllib.request.urlopen(request, context=context, timeout=START_MAX_S).close()
            fingerprint = re.findall(r"\b[0-9a-f]{64}\b", log.read_text())[0]
            run(
                self.cli,
                "login",
                url,
                "--username",
                "admin",
                "--ca-fingerprint",
                fingerprint,
                "--password-file",
                password,
            )
            if self.configuration:
                run(self.cli, "apply", "-f", RESULT, "--wait")
            wait(self.is_ready, "DNS members and health checks")
            yield
        wait(lambda: API_PORT not in open_ports(), "the node to stop")
