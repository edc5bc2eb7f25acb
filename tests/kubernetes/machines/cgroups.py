"""A private cgroup subtree."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

from lab.wait import STARTUP_TIMEOUT_S, eventually

ROOT = Path("/sys/fs/cgroup")
IS_V2 = (ROOT / "cgroup.controllers").exists()


@contextmanager
def subtree(name: str) -> Iterator[list[Path]]:
    """Create a cgroup in each hierarchy, and remove it with its descendants once their processes have exited."""
    groups = [parent / name for parent in _parents()]
    with ExitStack() as stack:
        for group in groups:
            group.mkdir()
            stack.callback(eventually, partial(_remove, group), STARTUP_TIMEOUT_S)
            # A cpuset of cgroup v1 starts without CPUs.
            for setting in ("cpuset.cpus", "cpuset.mems"):
                if group.is_relative_to(ROOT / "cpuset"):
                    (group / setting).write_text((group.parent / setting).read_text())
        yield groups


def delegate(group: Path) -> Path:
    """Let a cgroup have children with controllers, and return the cgroup that now has its processes."""
    if not IS_V2:
        return group
    leaf = group / "init"
    leaf.mkdir()
    for pid in (group / "cgroup.procs").read_text().split():
        with suppress(ProcessLookupError):
            (leaf / "cgroup.procs").write_text(pid)
    for controller in (group / "cgroup.controllers").read_text().split():
        (group / "cgroup.subtree_control").write_text(f"+{controller}")
    return leaf


def _parents() -> list[Path]:
    # In cgroup v2, only the root can have both processes and children with controllers.
    if IS_V2:
        return [ROOT]
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    return [ROOT / hierarchy.removeprefix("name=") / path[1:] for _, hierarchy, path in lines if hierarchy]


def _remove(group: Path) -> None:
    for directory, _, _ in os.walk(group, topdown=False):
        os.rmdir(directory)
