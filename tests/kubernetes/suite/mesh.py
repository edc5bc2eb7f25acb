"""A real sidecar beside a simulated pod, enrolled with a token from the real API server."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

from lab.api import Ref
from lab.cluster import Lab
from lab.processes import find_program

AUDIENCE = "ballast-mesh"
SHARED = {"shared": "true"}


@contextmanager
def sidecar(lab: Lab, deployment: Ref) -> Iterator[None]:
    """Run the sidecar. The mesh service, its pool, the service account and the `app` label have the same name."""
    api, namespace, name = lab.api, deployment.namespace, deployment.name
    issuer = api.request("GET", "/.well-known/openid-configuration")["issuer"]
    provider = {"jwks": api.request("GET", "/openid/v1/jwks"), "issuer": issuer, "audiences": [AUDIENCE]}
    accounts = {"jwt_provider": "kubernetes", "service_accounts": [f"{namespace}/{name}"]}
    service = {"pools": [name], "allow": [{"from": ["ingress"], "methods": ["GET"]}], "kubernetes": accounts}
    lab.ballast.apply(
        {
            "meshes": [{"name": "main", "spec": {"trust_domain": "lab.test"}}],
            "jwt_providers": [{"name": "kubernetes", "spec": provider}],
            "pools": [{"name": name, "labels": SHARED, "spec": {}}],
            "mesh_services": [{"name": name, "labels": SHARED, "spec": service}],
        }
    )
    [pod] = api.items("Pod", namespace, f"app={name}")
    bound = {"apiVersion": "v1", "kind": "Pod", "name": pod["metadata"]["name"]}
    path = f"{api.path(Ref('ServiceAccount', namespace, name))}/token"
    issued = api.request("POST", path, {"spec": {"audiences": [AUDIENCE], "boundObjectRef": bound}})
    (lab.processes.directory / f"{name}.token").write_text(issued["status"]["token"])
    fingerprint = json.loads(lab.ballast.ctl("mesh", "status", "--output=json"))["ca_fingerprint"]
    address = pod["status"]["podIP"]
    command = [
        *(find_program("ballastd"), "sidecar", "--server=127.0.0.1", f"--service={name}", f"--state-dir={name}.state"),
        *(f"--token-file={name}.token", f"--ca-fingerprint={fingerprint}"),
        *(f"--app={address}:3000", f"--listen={address}:15006"),
    ]
    lab.processes.start_as("sidecar", command, {})
    try:
        yield
    finally:
        lab.processes.stop("sidecar")
