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

from probes import Listener
from sandbox import API_PORT, WORK, run
from stubs import Prepared, Report, expand

START_MAX_S = 120
STREAM_MODULE = Path("/usr/lib/nginx/modules/ngx_stream_module.so")
RESULT = WORK / "imported.yaml"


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


class Peer:
    """HAProxy or nginx."""

    def __init__(self, product: str, files: list[Path], prepared: Prepared) -> None:
        self.variables = prepared.variables
        if product == "haproxy":
            self.command = ["haproxy", "-db", "-n", "2000", *(part for file in files for part in ("-f", str(file)))]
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
        """Runs it until the block ends."""
        ports = {listener.port for listener in listeners}
        with process(self.command, self.variables, lambda _: ports <= open_ports()):
            yield
        wait(lambda: not ports & open_ports(), "the listeners to close")


class Ballast:
    """ballastctl, and a node that runs what it imports."""

    def __init__(self, binaries: Path, product: str, files: list[Path]) -> None:
        self.node, self.cli = str(binaries / "ballastd"), str(binaries / "ballastctl")
        self.arguments = ["import", product, *map(str, files), "--write", str(RESULT), "--force", "-o", "json"]
        self.report: Report = {}

    def convert(self, variables: dict[str, str]) -> Report:
        """Imports the configuration, and returns the report."""
        result = subprocess.run(
            [self.cli, *self.arguments], capture_output=True, text=True, env=os.environ | variables, check=False
        )
        if result.returncode not in (0, 1):
            raise SystemExit(result.stderr)
        self.report = dict(json.JSONDecoder().raw_decode(result.stdout)[0]["report"])
        return self.report

    def edit(self, old: str, new: str) -> None:
        """Changes the result."""
        RESULT.write_text(RESULT.read_text().replace(old, new))

    def http_ports(self) -> set[int]:
        """The ports of HTTP virtual servers. The others get only a few requests."""
        lists = re.findall(r"protocol: https?\n\s+addresses: .*\n\s+ports: \[(.*)\]", RESULT.read_text())
        return {int(port) for ports in lists for port in re.findall(r"\d+", ports)}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Runs a node with the result until the block ends."""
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
            if re.search(r"(?m)^\w+:$", RESULT.read_text()):
                run(self.cli, "apply", "-f", RESULT, "--wait")
            hosts = set(re.findall(r"host: \"?([\w.-]+)\"?[,\n]\s*port", RESULT.read_text()))
            wait(lambda: all(f"{host}@" in run(self.cli, "status", "-o", "json") for host in hosts), "DNS members")
            yield
        wait(lambda: API_PORT not in open_ports(), "the node to stop")
