"""The lab's network namespace, which has no route to the outside."""

import ctypes
import os
from pathlib import Path

from lab.processes import Processes
from lab.wait import Failure

NODE_ADDRESS = "192.0.2.1"
FLOATING_ADDRESSES = [f"192.0.2.{host}" for host in range(64, 128)]
POD_NETWORK = "10.244.0.0/16"
CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000


def unshare() -> None:
    """Move this process into a new network namespace for good. Call this before starting any thread."""
    user, group = os.geteuid(), os.getegid()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if user else 0)) != 0:
        raise Failure(f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    if user:
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")


def isolate(processes: Processes) -> None:
    """Enter a new network namespace in which all pod addresses are local."""
    unshare()
    for command in (
        "link set lo up",
        "link add lab0 type veth peer name lab1",
        f"address add {NODE_ADDRESS}/24 dev lab0",
        "link set lab0 up",
        "link set lab1 up",
        f"route add local {POD_NETWORK} dev lo src {NODE_ADDRESS}",
    ):
        processes.run("ip", *command.split())
