"""A private machine for one configuration: every address is local, and no file that it writes outlives it."""

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

# All processes end with the first one, because they have their own PID namespace.
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child"]
# Marks the client's connections. All others are those of a proxy, and go to the origin.
CLIENT_MARK = 1
ORIGIN_PORT = 65000
API_PORT = 65001
DNS_PORT = 65002
# The ports that the importer gives to frontends on Unix sockets.
CHAINED_PORTS = "61001-61999"
WORK = Path("/run/ballast-compare")
PACKAGES = {"haproxy": "haproxy", "nginx": "nginx-light", "nft": "nftables", "openssl": "openssl", "ip": "iproute2"}


def run(*command: str | Path, text: str = "") -> str:
    """Runs a command that must succeed, and returns its output."""
    result = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise SystemExit(f"{Path(command[0]).name} {command[1]} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def missing_requirement(product: str) -> str | None:
    """What this machine lacks."""
    if os.geteuid() != 0:
        return "the comparison creates namespaces, so it must run as root"
    missing = [PACKAGES[name] for name in (product, "nft", "openssl", "ip") if not shutil.which(name)]
    return f"install the packages {' '.join(missing)}" if missing else None


def enter(needed: list[Path]) -> None:
    """Moves this process to an overlay of the file systems that hold `needed`, and sets the network up."""
    layers = Path("/run/lock")
    run("mount", "-t", "tmpfs", "tmpfs", layers)
    root = layers / "root"
    root.mkdir()
    mounts = {next(parent for parent in path.parents if parent.is_mount()) for path in needed}
    for number, mount in enumerate(sorted(mounts | {Path("/")})):
        upper, work, target = layers / f"upper{number}", layers / f"work{number}", root / mount.relative_to("/")
        for directory in (upper, work, target):
            directory.mkdir(parents=True, exist_ok=True)
        run("mount", "-t", "overlay", "-o", f"lowerdir={mount},upperdir={upper},workdir={work}", "overlay", target)
    run("mount", "-t", "proc", "proc", root / "proc")
    for name in ("dev", "sys"):
        run("mount", "--rbind", f"/{name}", root / name)
    os.chroot(root)
    WORK.mkdir(parents=True)
    os.chdir(WORK)
    # The configuration sees no variables but those that the comparison makes up.
    path = os.environ["PATH"]
    os.environ.clear()
    os.environ.update(PATH=path, HOME=str(WORK), TMPDIR=str(WORK))
    for name, text in (("hosts", "127.0.0.1 localhost\n"), ("resolv.conf", "nameserver 192.0.2.53\n")):
        Path("/etc", name).unlink(missing_ok=True)
        Path("/etc", name).write_text(text)
    run("ip", "link", "set", "lo", "up")
    run("ip", "route", "add", "local", "0.0.0.0/0", "dev", "lo")
    redirect(f"udp dport 53 redirect to :{DNS_PORT}")


def redirect(rules: str) -> None:
    """Adds NAT rules for everything but the client's traffic."""
    chain = f"type nat hook output priority -100; meta mark {CLIENT_MARK} return; {rules};"
    run("nft", "-f", "-", text=f"table ip compare {{ chain output {{ {chain} }}; }}")


def redirect_connections(listener_ports: list[int]) -> None:
    """Sends the proxies' connections to the origin, except those to their own listeners."""
    own = ", ".join([CHAINED_PORTS, str(API_PORT), *map(str, set(listener_ports))])
    redirect(
        f"ip daddr 127.0.0.0/8 tcp dport {{ {own} }} return; meta l4proto {{ tcp, udp }} redirect to :{ORIGIN_PORT}"
    )


@contextlib.contextmanager
def watching_connections(refused: Iterable[str]) -> Iterator[None]:
    """Records where the proxies connect to until the block ends, and refuses their connections to these members."""
    addresses = ", ".join(it.replace(":", " . ") for it in refused if re.fullmatch(r"[\d.]+:\d+", it))
    refusal = f"ip daddr . tcp dport {{ {addresses} }} reject with tcp reset" if addresses else ""
    rules = f"""table ip watch {{
        set seen {{ typeof ip daddr . tcp dport; flags dynamic; }}
        chain output {{
            type filter hook output priority -150
            meta mark {CLIENT_MARK} return
            tcp flags != syn return
            add @seen {{ ip daddr . tcp dport }}
            {refusal}
        }}
    }}"""
    run("nft", "-f", "-", text=rules)
    try:
        yield
    finally:
        run("nft", "delete", "table", "ip", "watch")


def destinations() -> set[str]:
    """The addresses and ports that the proxies have connected to so far."""
    listed = run("nft", "--numeric", "list", "set", "ip", "watch", "seen")
    pairs = re.findall(r"(\d[\d.]+) \. (\d+)", listed)
    return {f"{address}:{port}" for address, port in pairs if int(port) != API_PORT}
