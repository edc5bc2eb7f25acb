"""Forms a pair with cloud-init, cuts the power of one VM, and upgrades both under load. Arguments: IMAGE PACKAGE."""

import json
import re
import sys
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab import HOST, PASSWORD, create_network, run, say, wait_for
from machine import Machine

FLOATING = ["10.79.0.80", "10.79.0.81"]
SSH = "-F none -i key -o IdentitiesOnly=yes -o UserKnownHostsFile=known_hosts -o StrictHostKeyChecking=accept-new"


class Member(BaseHTTPRequestHandler):
    """Responds with the address of the node that forwarded the request."""

    def do_GET(self) -> None:
        """Also serves the package for the upgrade."""
        body = Path("newer.deb").read_bytes() if self.path == "/newer.deb" else self.client_address[0].encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def served_by(address: str) -> str:
    """The address of the node that serves a request to a floating address."""
    with closing(HTTPConnection(address, timeout=15)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"{address} responded with {response.status}")
        return response.read().decode()


def wait_for_owners(*owners: Machine) -> None:
    """Waits until these machines serve the first and the second floating address."""
    wait_for("the owners", lambda: [served_by(it) for it in FLOATING] == [it.address for it in owners])
    say(f"the floating addresses are served by {' and '.join(it.name for it in owners)}")


@contextmanager
def without_loss() -> Iterator[None]:
    """Sends requests to both floating addresses while the block runs. None may fail."""
    stop, served, errors = threading.Event(), [], []

    def load(address: str) -> None:
        while not stop.wait(0.05):
            try:
                served.append(served_by(address))
            except (OSError, HTTPException) as error:
                errors.append(f"{address}: {error}")

    threads = [threading.Thread(target=load, args=[it], daemon=True) for it in FLOATING]
    for thread in threads:
        thread.start()
    yield
    stop.set()
    for thread in threads:
        thread.join()
    say(f"{len(errors)} of {len(served) + len(errors)} requests failed")
    assert served and not errors, errors[:5]


def ssh(machine: Machine, command: str) -> str:
    """Runs a command as cloud-init's default user."""
    return run("ssh", *SSH.split(), f"admin@{machine.address}", command).strip()


def boot(number: int, secret: str, command: str) -> Machine:
    """Boots with a NoCloud disk whose user data runs `ballast-appliance COMMAND SECRET_FILE`."""
    machine = Machine(number, Path(sys.argv[1]))
    user_data = {
        "ssh_authorized_keys": [Path("key.pub").read_text()],
        "write_files": [{"path": "/run/secret", "permissions": "0600", "content": secret}],
        "runcmd": [f"ballast-appliance {command} /run/secret"],
    }
    ethernet = {"match": {"name": "en*"}, "addresses": [f"{machine.address}/24"]}
    seed = f"{machine.name}.seed"
    run("mkfs.vfat", "-C", "-n", "CIDATA", seed, "1024")
    for name, text in {
        "meta-data": json.dumps({"instance-id": machine.name, "local-hostname": machine.name}),
        "user-data": f"#cloud-config\n{json.dumps(user_data)}",
        "network-config": json.dumps({"version": 2, "ethernets": {"lan": ethernet}}),
    }.items():
        run("mcopy", "-i", seed, "-", f"::{name}", stdin=text)
    machine.options += ["-drive", f"file={seed},format=raw,if=virtio"]
    machine.power_on()
    machine.expect(r"State +running")
    say(f"{machine.name} runs, {machine.uptime()}")
    return machine


def configure(first: Machine, port: int) -> None:
    """Creates an active-active pair of addresses in front of the member."""

    def group(at: int) -> object:
        spec = {
            "virtual_router_id": 80 + at,
            "addresses": [{"address": FLOATING[at]}],
            "nodes": [f"lb{1 + at}", f"lb{2 - at}"],
            "failback": {"enabled": True, "delay_s": 5},
            # An emulated CPU can stall for longer than the default allows.
            "advert_interval_ms": 1000,
        }
        return {"name": f"floating-{at}", "spec": spec}

    server = {"protocol": "http", "addresses": FLOATING, "ports": [80], "pool": "web"}
    declaration = {
        "traffic_groups": [group(0), group(1)],
        "pools": [{"name": "web", "spec": {"members": [{"address": HOST, "port": port}]}}],
        "virtual_servers": [{"name": "web", "spec": server}],
    }
    first.api.call("POST", "apply", declaration)


def make_newer_package() -> None:
    """Repacks the same files with a higher version."""
    run("dpkg-deb", "--raw-extract", sys.argv[2], "newer")
    control = Path("newer/DEBIAN/control")
    control.write_text(re.sub(r"(?m)^(Version: .*)", r"\1+next", control.read_text()))
    run("dpkg-deb", "-Znone", "--build", "newer")


def upgrade(machine: Machine, port: int) -> None:
    """Installs the newer package, and checks that a new process has taken over."""
    main_pid = "systemctl show --value --property=MainPID ballast"
    before = ssh(machine, main_pid)
    ssh(machine, f"curl -sSf -o /var/tmp/newer.deb http://{HOST}:{port}/newer.deb")
    ssh(machine, "sudo apt-get install --yes /var/tmp/newer.deb")
    wait_for("the old process to exit", lambda: before not in ssh(machine, "pidof ballastd").split())
    assert ssh(machine, main_pid) not in ("0", before)
    assert ssh(machine, "dpkg-query --show ballast").endswith("+next")
    # An update of systemd does this.
    ssh(machine, "sudo systemctl restart systemd-networkd")
    say(f"{machine.name} is upgraded")


def main() -> None:
    """Runs the test."""
    create_network()
    make_newer_package()
    run("ssh-keygen", "-t", "ed25519", "-N", "", "-f", "key")
    member = ThreadingHTTPServer((HOST, 0), Member)
    threading.Thread(target=member.serve_forever, daemon=True).start()

    first = boot(1, PASSWORD, "create --password-file")
    first.api.sign_in()
    token = first.api.call("POST", "cluster/join-tokens", {"role": "traffic"})["token"]
    second = boot(2, token, f"join --peer {first.address} --token-file")
    for file in ("/etc/machine-id", "/etc/ssh/ssh_host_ed25519_key.pub"):
        assert ssh(first, f"cut -d' ' -f2 {file}") != ssh(second, f"cut -d' ' -f2 {file}"), file
    for machine in (first, second):
        ssh(machine, "systemctl is-system-running --wait || ! systemctl --failed")
        assert ssh(machine, "cat /proc/sys/net/ipv4/tcp_tw_reuse; systemctl is-active systemd-timesyncd") == "1\nactive"
        as_service = "sudo nsenter --mount --target $(pidof ballastd) runuser -u ballast --"
        pins = f"{as_service} sh -c 'cd /run/ballast/bpf && test -w . && stat --file-system --format=%T .'"
        assert ssh(machine, pins) == "bpf_fs"
    configure(first, member.server_port)
    wait_for_owners(first, second)
    screen = ssh(first, "sudo ballast-appliance status")
    assert re.search(rf"Addresses +{first.address}\s+Floating +{FLOATING[0]}\s", screen), screen
    say(f"the idle VM uses {ssh(first, 'free --mebi').splitlines()[1].split()[2]} MiB")

    second.power_off()
    say("lb2 has lost its power")
    wait_for_owners(first, first)
    second.power_on()
    wait_for("lb2 to return", lambda: "lb2" in first.api.running())
    say(f"lb2 is back, {second.uptime()}")
    wait_for_owners(first, second)
    wait_for("SSH", lambda: ssh(second, "systemctl is-system-running --wait"))

    with without_loss():
        upgrade(first, member.server_port)
        upgrade(second, member.server_port)
        wait_for_owners(first, second)


main()
