"""Makes a machine a Kubernetes node, with containerd, a kubelet and kube-proxy."""

import json
from pathlib import Path

from lab.network import POD_NETWORK
from machines.images import PAUSE
from machines.machine import Machine

CONTAINERD = """\
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "{directory}/cni"
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "failSwapOn": False,
    "oomScoreAdj": 0,
    "resolvConf": "",
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    # A deleted image could not be pulled again.
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"nodefs.available": "0%"},
}


def pod_network(machine: Machine) -> str:
    """Return the subnet of the node's pods."""
    return f"10.244.{machine.address.rpartition('.')[2]}.0/24"


def start_node(machine: Machine, kubeconfig: Path, images: list[Path]) -> None:
    """Start the node's services, and load the OCI archives."""
    directory = machine.directory
    ipam = {"type": "host-local", "subnet": pod_network(machine), "routes": [{"dst": "0.0.0.0/0"}]}
    cni = {"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": ipam}]}
    (directory / "cni").mkdir()
    (directory / "cni/pods.conflist").write_text(json.dumps(cni))
    (directory / "containerd.toml").write_text(CONTAINERD.format(pause=PAUSE, directory=directory))
    (directory / "kubelet.json").write_text(json.dumps(KUBELET))
    machine.start("containerd", "--config=containerd.toml")
    ctr = ["ctr", "--connect-timeout=1m", "--namespace=k8s.io", "images"]
    for image in images:
        machine.run(*ctr, "import", str(image))
    # The kubelet expands a short name before it looks for the image.
    for name in machine.run(*ctr, "list", "--quiet", "name~=^ballast:").split():
        machine.run(*ctr, "tag", name, f"docker.io/library/{name}")
    machine.start("kubelet", "--config=kubelet.json", f"--kubeconfig={kubeconfig}", f"--node-ip={machine.address}")
    machine.start(
        "kube-proxy",
        f"--kubeconfig={kubeconfig}",
        f"--cluster-cidr={POD_NETWORK}",
        # The size of the conntrack table is global.
        "--conntrack-max-per-core=0",
        "--oom-score-adj=0",
    )
