#!/usr/bin/python3
"""Test the image with Compose, and the Helm chart on real kubelets."""

import argparse
import os
import shlex
import signal
import sys
from contextlib import suppress
from pathlib import Path

from install import chart, compose
from install.release import Release
from lab.cluster import locate
from lab.network import FLOATING_ADDRESSES
from lab.wait import Failure, Mismatch
from machines.cluster import Cluster
from machines.images import ECHO
from machines.machine import start_machines, write_script


def main() -> None:
    """Run the tests in a new lab, or hold the lab."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("image", type=Path, help="the OCI archive from `cargo xtask dist --image`")
    parser.add_argument("--gateway-api", metavar="DIR", type=Path, help="install the CRDs from this checkout")
    parser.add_argument("--hold", action="store_true", help="start a cluster without Ballast, and run no tests")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("kubelets need root")
    image, gateway_api = arguments.image.resolve(strict=True), arguments.gateway_api
    crds = list(locate(gateway_api, "crd", "config/crd/standard").glob("*.yaml")) if gateway_api else []
    if not arguments.hold:
        with start_machines(1) as (processes, machines):
            compose.run(processes, machines[0], image)
    with start_machines(3) as (processes, nodes):
        cluster = Cluster(processes, nodes, image, crds)
        if arguments.hold:
            hold(cluster)
        else:
            chart.run(Release(cluster, has_gateway_api=bool(crds)))
            print("all tests passed")


def hold(cluster: Cluster) -> None:
    """Explain how to use the cluster, and wait for a signal."""
    directory = cluster.processes.directory
    client = write_script(
        directory / "client",
        f"export HOME={directory} KUBECONFIG={cluster.control_plane.kubeconfig} PATH={shlex.quote(os.environ['PATH'])}",
        f'exec nsenter --target={os.getpid()} --net "$@"',
    )
    print(
        f"The cluster is ready. To remove it, press Ctrl-C or run: kill {os.getpid()}",
        f"Run kubectl, helm or curl:  {client} COMMAND",
        f"Run a command on a node:    {directory}/node-1/enter COMMAND",
        f"Nodes:                      {', '.join(f'{node.name} {node.address}' for node in cluster.nodes)}",
        f"Free addresses:             {FLOATING_ADDRESSES[0]}-{FLOATING_ADDRESSES[-1]}",
        f"Images:                     the chart's default, and {ECHO} (HTTP on port 8080, BusyBox)",
        f"Logs:                       {cluster.processes.logs}",
        sep="\n",
        flush=True,
    )
    with suppress(KeyboardInterrupt):
        signal.pause()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.default_int_handler)
    try:
        main()
    except (Failure, Mismatch, OSError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit("interrupted")
