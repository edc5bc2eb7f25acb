"""The first-boot dialog. It is offered on the screen and the serial console, and runs on the first that responds."""

import fcntl
import getpass
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import network
import node
from system import SetupError, run, write

T = TypeVar("T")
PASSWORD_MIN_CHARS = 12
SSH_PASSWORDS = Path("/etc/ssh/sshd_config.d/40-password.conf")
TIME_SERVER = Path("/etc/systemd/timesyncd.conf.d/ballast.conf")

# After a failure, the earlier answers are the defaults.
answers: dict[str, str] = {}


def offer() -> None:
    """Returns when the node has been set up, here or in any other way."""
    for number in (signal.SIGQUIT, signal.SIGTSTP):
        signal.signal(number, signal.SIG_IGN)
    while not node.DONE.exists():
        try:
            print("\nBallast is not set up yet. Press Enter to begin.", flush=True)
            while not select.select([sys.stdin], [], [], 1)[0]:
                if node.DONE.exists():
                    return
            input()
            with Path("/run/ballast-appliance.lock").open("w") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if Path("/run/cloud-init/enabled").exists() and not Path("/run/cloud-init/result.json").exists():
                    print("cloud-init is still running, and may set up this node.")
                elif not node.DONE.exists():
                    set_up()
        except BlockingIOError:
            print("The setup is running on another console.")
        except KeyboardInterrupt:
            print()
        except EOFError:
            return
        except (SetupError, OSError) as error:
            print(f"\nThe setup failed: {error}")


def ask(question: str, parse: Callable[[str], T], default: str = "") -> T:
    """Repeats the question until `parse` accepts the answer. "none" stands for an empty one."""
    default = answers.get(question, default)
    while True:
        try:
            text = input(f"{question}{f' [{default}]' if default else ''}: ").strip() or default
            value = parse("" if text == "none" else text)
        except ValueError as error:
            print(f"  Error: {error}")
        else:
            answers[question] = text
            return value


def choose(question: str, choices: list[str]) -> str:
    """The first choice is the default. Any unambiguous beginning selects one."""

    def parse(text: str) -> str:
        found = [text] if text in choices else [it for it in choices if it.startswith(text.lower())]
        if len(found) != 1:
            raise ValueError(f"enter {' or '.join(choices)}")
        return found[0]

    return ask(f"{question} ({'/'.join(choices)})", parse, choices[0])


def parse_name(text: str) -> str:
    """A name that is valid for both a host and a node."""
    if not re.fullmatch(r"[A-Za-z0-9]([A-Za-z0-9.-]{0,61}[A-Za-z0-9])?", text):
        raise ValueError("use up to 63 letters, digits, dots and hyphens")
    return text


def parse_host(text: str) -> str:
    """Also accepts the console's URL, as the other node's screen shows it."""
    host = text.removeprefix("https://").rstrip("/")
    if not re.fullmatch(r"[A-Za-z0-9:\[][A-Za-z0-9.:\]-]*", host):
        raise ValueError("enter an IP address or a host name")
    return host


def set_up() -> None:
    """The three steps. Each takes effect at once, and can be repeated."""
    print("Press Enter to accept the value in brackets, or Ctrl-C to start again.\n\n1/3 Network")
    print("Each node needs its own name, such as lb1 and lb2.")
    name = ask("Node name", parse_name, "" if socket.gethostname() == "ballast" else socket.gethostname())
    address = ask_network()
    print("\n2/3 System account\nThe Linux user admin can log in here and use sudo. The keyboard layout is US.")
    ask_account()
    print("\n3/3 Cluster")
    while not node.has_identity():
        try:
            node.configure(name, address)
            if choose("Create a cluster, or join one", ["create", "join"]) == "create":
                node.create(ask("Cluster name", parse_name, "ballast"), None)
            else:
                ask_join()
        except SetupError as error:
            print(f"  Error: {error}")
            name = ask("Node name", parse_name)
    write(Path("/etc/cloud/cloud.cfg.d/60-ballast-hostname.cfg"), "preserve_hostname: true\n")
    # The other consoles show the host name as soon as the setup has ended.
    Path("/etc/hostname").write_text(f"{name}\n")
    socket.sethostname(name)
    print("Starting Ballast...", flush=True)
    node.start()


def ask_network() -> str:
    """Configures one adapter, and returns the node's address."""
    if network.addresses() and choose(f"Keep the address {network.own_address()}", ["yes", "no"]) == "yes":
        return network.own_address()
    adapters = network.interfaces()
    if not adapters:
        raise SetupError("this VM has no network adapter; add one")
    print("\n".join(f"Adapter {name} has the MAC address {mac}." for name, mac in adapters.items()))
    interface = choose("Adapter", list(adapters)) if len(adapters) > 1 else next(iter(adapters))
    address = ask("Address, such as 192.0.2.11/24, or dhcp", network.parse_address)
    gateway, name_servers = "", []
    if address is None:
        print("Reserve the address on the DHCP server, because a node's address must not change.")
    else:
        gateway = ask("Gateway", lambda text: network.parse_gateway(text, address), "none")
        name_servers = ask("DNS servers", network.parse_servers, "none")
    print("By default, the time comes from the DHCP server's NTP server, or from the internet.")
    time_server = ask("Time server", parse_host, "default")
    write(TIME_SERVER, f"[Time]\nNTP={'' if time_server == 'default' else time_server}\n")
    TIME_SERVER.chmod(0o644)
    print("Configuring the network...", flush=True)
    network.apply(interface, address, gateway, name_servers)
    run("systemctl", "--no-block", "restart", "systemd-timesyncd.service")
    return network.own_address() if address is None else str(address.ip)


def ask_account() -> None:
    """Creates the Linux user admin, or sets its password."""
    while True:
        password = getpass.getpass("New password: ")
        if len(password) < PASSWORD_MIN_CHARS:
            print(f"  Error: use at least {PASSWORD_MIN_CHARS} characters")
        elif getpass.getpass("Repeat the password: ") != password:
            print("  Error: the passwords do not match")
        else:
            break
    try:
        run("id", "admin")
    except SetupError:
        run("useradd", "--create-home", "--shell=/bin/bash", "--groups=sudo,adm", "admin")
    run("chpasswd", stdin=f"admin:{password}\n")
    write(SSH_PASSWORDS, f"PasswordAuthentication {choose('Allow SSH with this password', ['no', 'yes'])}\n")
    run("systemctl", "try-reload-or-restart", "ssh.service")


def ask_join() -> None:
    """A token is too long to type on a VM's screen, so this can also sign in and request one."""
    given = node.with_port(ask("Address of a node in the cluster", parse_host), 7443)
    host, _, port = given.rpartition(":")
    if choose("Authorize with an administrator's password, or a join token", ["password", "token"]) == "token":
        node.join(host if port == "7443" else given, getpass.getpass("Join token: ").strip())
        return
    role = choose("Role", ["traffic", "witness"])
    print("Sign in with the user name and password of that node's web console.")
    with tempfile.TemporaryDirectory(dir="/run") as home:
        login = ["ballastctl", "login", f"https://{host}:{7443 if port == '7400' else port}"]
        if subprocess.run(login, env=os.environ | {"HOME": home}, check=False).returncode != 0:
            raise SetupError("cannot sign in; the cluster needs an administrator before another node can join")
        try:
            token = json.loads(run("ballastctl", "cluster", "join-token", f"--role={role}", "--output=json", HOME=home))
        finally:
            with suppress(SetupError):
                run("ballastctl", "logout", HOME=home)
    node.join(next((it for it in token["peers"] if it.startswith(f"{host}:")), token["peers"][0]), token["token"])
