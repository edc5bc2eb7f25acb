"""ballast-appliance: sets up the node of a VM, from cloud-init or on its screen."""

import argparse
import os
import socket
import sys
from pathlib import Path

import dialog
import network
import node
import screen
from system import SetupError


def parser() -> argparse.ArgumentParser:
    """The commands and their options."""
    root = argparse.ArgumentParser(prog="ballast-appliance", description="Set up the Ballast node of this VM.")
    commands = root.add_subparsers(dest="command", required=True)
    create = commands.add_parser("create", help="create a cluster, and start its first node")
    create.add_argument("--cluster-name", default="ballast")
    create.add_argument("--password-file", type=Path, help="password of the user admin; default: show a setup code")
    join = commands.add_parser("join", help="join a cluster, and start the node")
    join.add_argument("--peer", required=True, help="address of a node of the cluster")
    join.add_argument("--token-file", required=True, type=Path, help="token from `ballastctl cluster join-token`")
    for command in (create, join):
        command.add_argument("--name", default=socket.gethostname(), help="node name; default: the host name")
        command.add_argument("--address", help="address for other nodes; default: that of the default route")
    commands.add_parser("status", help="print the console's URL, the fingerprint, the setup code and the state")
    commands.add_parser("dialog", help="ask for the settings, unless the node has been set up")
    commands.add_parser("screen", help="keep the status above the login prompt up to date")
    return root


def set_up(arguments: argparse.Namespace) -> None:
    """Can run again, because cloud-init repeats its commands when the instance ID changes."""
    if node.has_identity():
        print("This node already belongs to a cluster.")
    else:
        node.configure(arguments.name, arguments.address or network.own_address())
        if arguments.command == "create":
            node.create(arguments.cluster_name, arguments.password_file)
        else:
            node.join(arguments.peer, arguments.token_file.read_text(encoding="utf-8-sig").strip())
    node.start()


def main() -> None:
    """Runs a command, and reports its error without a traceback."""
    arguments = parser().parse_args()
    if os.geteuid() != 0:
        sys.exit("ballast-appliance: run it with sudo")
    try:
        if arguments.command == "dialog":
            dialog.offer()
        elif arguments.command == "screen":
            screen.follow()
        elif arguments.command == "status":
            print(screen.status())
        else:
            set_up(arguments)
    except (SetupError, OSError, ValueError) as error:
        sys.exit(f"ballast-appliance: {error}")


main()
