"""Child processes, which never outlive the lab."""

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from lab.wait import STARTUP_TIMEOUT_S, Failure, eventually


def find_program(name: str) -> str:
    """Locate a Ballast program in BALLAST_BIN_DIR, or any other program on PATH."""
    variable = "BALLAST_BIN_DIR" if name.startswith("ballast") else "PATH"
    path = shutil.which(name, path=os.environ.get(variable, ""))
    if path is None:
        raise Failure(f"{name} was not found in ${variable}; see tests/kubernetes/README.md for the requirements")
    return os.path.abspath(path)


class Processes:
    """Runs programs in the lab's directory, isolated from the caller's credentials and proxy settings."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.logs = directory / "logs"
        self.logs.mkdir()
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self._environment = {key: value for key, value in os.environ.items() if key.startswith(("PATH", "RUST_"))}
        self._environment["HOME"] = str(directory)

    def run(self, name: str, *arguments: str, **environment: str) -> str:
        """Run a program to completion and return its output."""
        result = subprocess.run(
            [find_program(name), *arguments],
            cwd=self.directory,
            env=self._environment | environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=STARTUP_TIMEOUT_S,
        )
        if result.returncode != 0:
            raise Failure(f"{name} {' '.join(arguments)} failed: {result.stderr}{result.stdout}")
        return result.stdout

    def start(self, name: str, *arguments: str, **environment: str) -> None:
        """Start a server. The kernel kills it when the calling thread ends, so call this from the main thread."""
        self.start_as(name, [find_program(name), *arguments], environment)

    def start_as(self, name: str, command: list[str], environment: dict[str, str]) -> None:
        """Start a server whose name differs from its program's."""
        command = [find_program("setpriv"), "--pdeathsig", "KILL", *command]
        with (self.logs / f"{name}.log").open("ab") as log:
            self.running[name] = subprocess.Popen(
                command,
                cwd=self.directory,
                env=self._environment | environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def stop(self, name: str) -> None:
        """Kill a server and wait for it to exit."""
        process = self.running.pop(name)
        process.kill()
        process.wait()

    def check(self) -> None:
        """Fail if a server has exited."""
        for name, process in self.running.items():
            if process.poll() is not None:
                tail = (self.logs / f"{name}.log").read_text(errors="replace").splitlines()[-5:]
                raise Failure("\n".join([f"{name} exited with status {process.returncode}", *tail]))

    def wait(self, check: Callable[[], object], timeout_s: float = STARTUP_TIMEOUT_S) -> None:
        """Poll the check, but give up as soon as a server exits."""

        def poll() -> None:
            self.check()
            check()

        eventually(poll, timeout_s)

    def close(self) -> None:
        """Stop all servers."""
        for name in reversed(list(self.running)):
            self.stop(name)
