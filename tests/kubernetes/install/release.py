"""Operations on a release of the chart and on the application that it serves."""

import json
from functools import partial
from pathlib import Path

from install.traffic import responding_pod
from lab.api import Json, Ref
from lab.cluster import CHART
from lab.wait import expect, expect_equal
from machines.cluster import Cluster
from machines.machine import Machine

FILES = Path(__file__).parent
NAMESPACE = "ballast"
SECRET = Ref("Secret", NAMESPACE, "ballast-cluster")
NODES, CONTROLLERS = "app.kubernetes.io/name=ballastd", "app.kubernetes.io/name=ballast-controller"
CHART_ARGUMENTS = ["ballast", str(CHART), f"--namespace={NAMESPACE}", f"--values={FILES}/values.yaml"]


class Release:
    """The release `ballast`, and the application `shop` in the default namespace."""

    def __init__(self, cluster: Cluster, has_gateway_api: bool) -> None:
        self.cluster, self.api, self.wait = cluster, cluster.api, cluster.processes.wait
        self.has_gateway_api = has_gateway_api

    def kubectl(self, *arguments: str) -> str:
        """Run kubectl in the release's namespace, unless the arguments name another."""
        return self.cluster.run("kubectl", f"--namespace={NAMESPACE}", *arguments)

    def install(self, *arguments: str) -> None:
        """Install or upgrade the release, and wait for its pods and its Job."""
        flags = ["--install", "--create-namespace", "--wait", "--wait-for-jobs"]
        self.cluster.run("helm", "upgrade", *flags, *CHART_ARGUMENTS, *arguments)

    def ctl(self, *arguments: str) -> str:
        """Run the image's ballastctl on a node, with the release's admin token."""
        secret, pod = self.api.data(SECRET), self.pod_on(self.cluster.nodes[0], NODES)
        command = ["exec", "--stdin", pod, "--", "ballastctl"]
        login = ["login", "https://127.0.0.1:7443", "--token-file=-", "--ca-fingerprint", secret["caFingerprint"]]
        self.cluster.run("sh", "-c", 'echo "$0" | "$@"', secret["token"], "kubectl", "-n", NAMESPACE, *command, *login)
        return self.kubectl(*command, *arguments)

    def pod_on(self, node: Machine, labels: str) -> str:
        """Return the name of the release's pod on a node."""
        names = [p["metadata"]["name"] for p in self.pods(labels) if p["spec"].get("nodeName") == node.name]
        expect(len(names) == 1, f"one pod with {labels} on {node.name}", names)
        return str(names[0])

    def pods(self, labels: str) -> list[Json]:
        """List the pods that are not terminating."""
        return [pod for pod in self.api.items("Pod", labels=labels) if "deletionTimestamp" not in pod["metadata"]]

    def addresses(self) -> list[str]:
        """Return the addresses of the application's Service, Ingress and Gateway."""
        addresses = []
        for kind in ["Service", "Ingress", *(["Gateway"] if self.has_gateway_api else [])]:
            status = self.api.get(Ref(kind, "default", "shop"))["status"]
            entries = status.get("addresses") or status.get("loadBalancer", {}).get("ingress")
            expect(entries, f"the {kind} has an address", status)
            addresses.append(entries[0].get("ip") or entries[0]["value"])
        return addresses

    def owner(self) -> Machine:
        """Return the node that has the floating addresses."""
        address = self.addresses()[0]
        owners = [node for node in self.cluster.nodes if node.run("ip", "address", "show", "to", address)]
        expect(len(owners) == 1, f"one node has {address}", [node.name for node in owners])
        return owners[0]

    def check_serving(self) -> None:
        """Check that each address reaches all of the application's pods, and no others."""
        pods = {pod["metadata"]["name"] for pod in self.pods("app=shop")}
        for address in self.addresses():
            expect_equal(f"{address} reaches", pods, {responding_pod(address) for _ in range(20)})

    def await_nodes(self) -> None:
        """Wait until every node has a pod that is running and available."""
        for node in self.cluster.nodes:
            self.wait(partial(self.pod_on, node, NODES))
        self.kubectl("wait", "pod", f"--selector={NODES}", "--for=condition=Ready", "--timeout=3m")
        self.kubectl("rollout", "status", "daemonset/ballast-node")

    def node_id(self, node: Machine) -> int:
        """Return the Raft ID that the Ballast cluster has for a node."""
        return int(json.loads(self.ctl("get", "node", node.name, "--output=json"))["spec"]["node_id"])

    def replace_application(self) -> None:
        """Replace the application's pods in a rolling update, and wait until only the new ones serve."""
        for action in ("restart", "status"):
            self.kubectl("--namespace=default", "rollout", action, "deployment/shop")
        self.wait(self.check_serving)
