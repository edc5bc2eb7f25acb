"""Assembles the lab. Benchmarks and the conformance suite start here."""

import logging
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

from lab import network
from lab.api import Api, Ref
from lab.ballast import Ballast
from lab.control_plane import ControlPlane
from lab.kubelet import Kubelet
from lab.processes import Processes, find_program
from lab.wait import Failure

CHART = Path(__file__).resolve().parents[3] / "kubernetes/chart"
CLASS_NAME = "ballast"
CONTROLLER_NAME = "ballast.lb/controller"


@dataclass
class Lab:
    """The running parts of a lab."""

    processes: Processes
    control_plane: ControlPlane
    api: Api
    kubelet: Kubelet
    ballast: Ballast

    def start_controller(self) -> None:
        """Create the GatewayClass and IngressClass, and start the controller with the chart's RBAC rules."""
        self.api.put(Ref("GatewayClass", name=CLASS_NAME), spec={"controllerName": CONTROLLER_NAME})
        self.api.put(Ref("IngressClass", name=CLASS_NAME), spec={"controller": CONTROLLER_NAME})
        self.ballast.start_controller(self.controller_account())

    def controller_account(self) -> Path:
        """Return a kubeconfig for the controller."""
        rules = yaml.safe_load((CHART / "files/rules.yaml").read_text())
        rules.append(
            {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create", "get", "update"]}
        )
        return self.control_plane.service_account("ballast-controller", rules)


def locate(gateway_api: Path, *candidates: str) -> Path:
    """Return the first candidate that exists in the Gateway API directory."""
    for candidate in candidates:
        if (gateway_api / candidate).exists():
            return gateway_api / candidate
    raise Failure(f"{gateway_api} does not contain {' or '.join(candidates)}")


@contextmanager
def start_lab(gateway_api: Path) -> Iterator[Lab]:
    """Start everything except the controller. If the block raises an exception, the logs are kept."""
    for program in ("ip", "setpriv", "etcd", "kube-apiserver", "kube-controller-manager", "ballastd", "ballastctl"):
        find_program(program)
    crds = [*locate(gateway_api, "crd", "config/crd/standard").glob("*.yaml"), *CHART.glob("crds/*.yaml")]
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ballast-lab-")))
        processes = stack.enter_context(closing(Processes(directory)))
        logging.basicConfig(filename=processes.logs / "lab.log", level=logging.INFO, format="%(asctime)s %(message)s")
        try:
            network.isolate(processes)
            ballast = Ballast(processes)
            control_plane = ControlPlane(processes, crds)
            kubelet = stack.enter_context(closing(Kubelet(control_plane.api)))
            yield Lab(processes, control_plane, control_plane.api, kubelet, ballast)
        except BaseException:
            kept = tempfile.mkdtemp(prefix="ballast-lab-logs-")
            shutil.copytree(processes.logs, kept, dirs_exist_ok=True)
            print(f"Logs are in {kept}", file=sys.stderr)
            raise
