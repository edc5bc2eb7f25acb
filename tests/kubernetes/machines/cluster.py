"""Assembles a Kubernetes cluster from machines."""

from pathlib import Path

from lab.control_plane import ControlPlane
from lab.processes import Processes
from lab.wait import expect_equal
from machines import images
from machines.machine import Machine
from machines.node import pod_network, start_node


class Cluster:
    """Runs the control plane in this process's network namespace, which has routes to the pods but no kube-proxy."""

    def __init__(self, processes: Processes, nodes: list[Machine], image: Path, crds: list[Path]) -> None:
        self.processes, self.nodes = processes, nodes
        self.control_plane = ControlPlane(processes, crds, real_kubelets=True)
        self.api = self.control_plane.api
        archives = [images.build_pause(processes), images.build_echo(processes), image]
        for node in nodes:
            route = ["route", "add", pod_network(node), "via", node.address]
            processes.run("ip", *route)
            for other in nodes:
                if other is not node:
                    other.run("ip", *route)
            start_node(node, self.control_plane.kubeconfig, archives)
        processes.wait(self._check_nodes)

    def run(self, program: str, *arguments: str) -> str:
        """Run kubectl or Helm as the administrator."""
        return self.processes.run(program, *arguments, KUBECONFIG=str(self.control_plane.kubeconfig))

    def _check_nodes(self) -> None:
        taints = [node["spec"].get("taints") for node in self.api.items("Node")]
        expect_equal("the nodes have the taints", [None] * len(self.nodes), taints)
