"""The real etcd, kube-apiserver and kube-controller-manager, and kube-scheduler for real kubelets."""

import json
import secrets
from functools import partial
from pathlib import Path

from lab.api import HOST, PORT, Api, Json, Ref, parse_manifests
from lab.certificates import issue
from lab.network import NODE_ADDRESS
from lab.processes import Processes

ETCD_URL = "http://127.0.0.1:2379"
CONTROLLERS = "deployment,replicaset,endpointslice,endpointslicemirroring,garbagecollector,namespace"
SIMULATED_KUBELET_FLAGS = ["--endpoint-reconciler-type=none", "--disable-admission-plugins=ServiceAccount"]
REAL_KUBELET_FLAGS = ["--kubelet-preferred-address-types=InternalIP"]


class ControlPlane:
    """Starts the control plane with the given CRD files. `api` and `kubeconfig` have full access."""

    def __init__(self, processes: Processes, crds: list[Path], real_kubelets: bool = False) -> None:
        self._processes = processes
        self._host = NODE_ADDRESS if real_kubelets else HOST
        self._flags = REAL_KUBELET_FLAGS if real_kubelets else SIMULATED_KUBELET_FLAGS
        directory = processes.directory
        self._ca = directory / "certs/apiserver.crt"
        token = secrets.token_hex()
        (directory / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
        (directory / "sa.key").write_text(issue("service-accounts").key_pem())
        processes.start(
            "etcd", "--data-dir=etcd", f"--listen-client-urls={ETCD_URL}", f"--advertise-client-urls={ETCD_URL}"
        )
        self._spawn_api_server()
        # The API server writes its key after its certificate.
        processes.wait(self._ca.with_suffix(".key").stat)
        self.api = Api(token, self._ca.read_text(), self._host)
        self.start_api_server()
        self._install(crds)
        self.kubeconfig = self._kubeconfig("admin", token)
        common = [f"--kubeconfig={self.kubeconfig}", "--secure-port=0", "--leader-elect=false"]
        if real_kubelets:
            processes.start("kube-scheduler", *common)
        processes.start(
            "kube-controller-manager",
            *common,
            f"--controllers={'*' if real_kubelets else CONTROLLERS}",
            f"--root-ca-file={self._ca}",
            f"--flex-volume-plugin-dir={directory}/volume-plugins",
            "--kube-api-qps=500",
            "--kube-api-burst=500",
        )

    def start_api_server(self) -> None:
        """Start the API server unless it is running, and wait until it is ready."""
        if "kube-apiserver" not in self._processes.running:
            self._spawn_api_server()
        self._processes.wait(lambda: self.api.request("GET", "/readyz"))

    def stop_api_server(self) -> None:
        """Kill the API server. Its data stays in etcd."""
        self._processes.stop("kube-apiserver")

    def service_account(self, name: str, rules: list[Json]) -> Path:
        """Create a service account with cluster-wide RBAC rules, and return its kubeconfig."""
        account = Ref("ServiceAccount", "default", name)
        self.api.put(account)
        self.api.put(Ref("ClusterRole", name=name), rules=rules)
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
        self.api.put(Ref("ClusterRoleBinding", name=name), roleRef=role, subjects=[account._asdict()])
        issued = self.api.request("POST", f"{self.api.path(account)}/token", {"spec": {"expirationSeconds": 86400}})
        return self._kubeconfig(name, issued["status"]["token"])

    def _install(self, files: list[Path]) -> None:
        documents = [document for file in files for document in parse_manifests(file.read_text())]
        crds = [document for document in documents if document["kind"] == "CustomResourceDefinition"]
        for crd in crds:
            self.api.request("POST", self.api.path(Ref(crd["kind"])), crd)
        for crd in crds:
            self._processes.wait(partial(self.api.items, crd["spec"]["names"]["kind"]))

    def _spawn_api_server(self) -> None:
        self._processes.start(
            "kube-apiserver",
            f"--etcd-servers={ETCD_URL}",
            f"--bind-address={self._host}",
            f"--advertise-address={self._host}",
            f"--secure-port={PORT}",
            "--cert-dir=certs",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-issuer=https://lab.test",
            "--service-account-key-file=sa.key",
            "--service-account-signing-key-file=sa.key",
            "--service-cluster-ip-range=10.96.0.0/16",
            *self._flags,
        )

    def _kubeconfig(self, user: str, token: str) -> Path:
        cluster = {"server": f"https://{self._host}:{PORT}", "certificate-authority": str(self._ca)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "lab",
            "clusters": [{"name": "lab", "cluster": cluster}],
            "users": [{"name": user, "user": {"token": token}}],
            "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": user, "namespace": "default"}}],
        }
        path = self._processes.directory / f"{user}.kubeconfig"
        path.write_text(json.dumps(config))
        return path
