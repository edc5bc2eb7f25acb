"""A machine on the lab's bridge, with its own namespaces, cgroups, /run, /var/lib and /var/log."""

import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from lab import network
from lab.processes import Processes
from machines import cgroups

BRIDGE = "lab0"


class Machine:
    """Runs programs in the namespaces that boot.sh creates. They all end when the machine's PID 1 does."""

    def __init__(self, processes: Processes, name: str, address: str, groups: list[Path]) -> None:
        self.name, self.address = name, address
        self.directory = processes.directory / name
        self._processes = processes
        self.directory.mkdir()
        boot = [Path(__file__).with_name("boot.sh"), self.directory, *groups]
        processes.start_as(name, ["sh", *map(str, boot)], {})
        processes.wait((self.directory / "booted").stat)
        pid = processes.running[name].pid
        self._enter = write_script(
            self.directory / "enter",
            *(f"echo $$ > {cgroups.delegate(group)}/cgroup.procs" for group in groups),
            f"exec nsenter --target={pid} --net --mount --uts --ipc --cgroup --wd \\",
            f'  --pid=/proc/{pid}/ns/pid_for_children "$@"',
        )
        processes.run("ip", *f"link add {name} up master {BRIDGE} type veth peer name eth0 netns {pid}".split())
        self.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
        self.run("ip", "link", "set", "eth0", "up")
        self.run("ip", "route", "add", "default", "via", network.NODE_ADDRESS)

    def run(self, *command: str) -> str:
        """Run a program to completion in the machine's directory, and return its output."""
        return self._processes.run(str(self._enter), *command)

    def start(self, *command: str) -> None:
        """Start a server."""
        self._processes.start_as(f"{self.name}-{command[0]}", [str(self._enter), *command], {})

    def power_off(self) -> None:
        """Disconnect the machine and kill all of its processes."""
        self._processes.run("ip", "link", "set", self.name, "down")
        for name in [name for name in self._processes.running if name.startswith(self.name)]:
            self._processes.stop(name)


@contextmanager
def start_machines(count: int) -> Iterator[tuple[Processes, list[Machine]]]:
    """Move this process to a private network with that many machines. After an error, the logs are kept."""
    network.unshare()
    names = [f"node-{index + 1}" for index in range(count)]
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ballast-lab-")))
        groups = [stack.enter_context(cgroups.subtree(f"{directory.name}-{name}")) for name in names]
        processes = stack.enter_context(closing(Processes(directory)))
        try:
            processes.run("ip", "link", "set", "lo", "up")
            # Without its own MAC address, a bridge changes it as ports come and go.
            processes.run("ip", *f"link add {BRIDGE} up address 02:00:00:00:00:01 type bridge".split())
            processes.run("ip", "address", "add", f"{network.NODE_ADDRESS}/24", "dev", BRIDGE)
            yield processes, [Machine(processes, names[i], f"192.0.2.{11 + i}", groups[i]) for i in range(count)]
        except Exception:
            kept = Path(tempfile.mkdtemp(prefix="ballast-lab-logs-"))
            processes.close()
            for logs in [processes.logs, *directory.glob("*/log/pods")]:
                shutil.copytree(logs, kept, dirs_exist_ok=True)
            print(f"Logs are in {kept}", file=sys.stderr)
            raise


def write_script(path: Path, *lines: str) -> Path:
    """Write an executable shell script."""
    path.write_text("\n".join(["#!/bin/sh -e", *lines, ""]))
    path.chmod(0o755)
    return path
