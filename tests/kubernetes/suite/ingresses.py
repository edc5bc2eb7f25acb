"""A short form for Ingresses, and the controller's check of them."""

import json
import subprocess

from lab.api import Json, Ref
from lab.cluster import CLASS_NAME, Lab
from lab.processes import find_program
from lab.wait import expect, expect_equal

PREFIX = "nginx.ingress.kubernetes.io/"
DEFAULT_HOST = "example.org"
DEFAULT_SECRET = "tls-validity-checks-certificate"


def expand(name: str, short: Json) -> Json:
    """Return the Ingress that the README's short form stands for."""
    host = short.get("host", DEFAULT_HOST)
    paths = [
        {"path": path, "pathType": short.get("type", "Prefix"), "backend": _backend(target)}
        for path, target in short.get("paths", {"/": "infra-backend-v1:8080"}).items()
    ]
    spec: Json = {"ingressClassName": CLASS_NAME, "rules": [{"host": host, "http": {"paths": paths}}]}
    if tls := short.get("tls"):
        spec["tls"] = [{"hosts": [host], "secretName": DEFAULT_SECRET}] if tls is True else tls
    annotations = {key if "/" in key else PREFIX + key: value for key, value in short.get("annotations", {}).items()}
    metadata = {"name": name, "annotations": annotations} | {key: short[key] for key in ("namespace",) if key in short}
    return {"kind": "Ingress", "metadata": metadata, "spec": spec}


def _backend(target: str) -> Json:
    name, port = target.split(":")
    return {"service": {"name": name, "port": {"number": int(port)} if port.isdigit() else {"name": port}}}


def check_verdicts(lab: Lab, refs: list[Ref], wanted: str) -> None:
    """Run `ballast-controller check` on the cluster. An Ingress must have Events unless its verdict is `works`."""
    command = [find_program("ballast-controller"), "check", "--json", f"--class={CLASS_NAME}"]
    environment = {"KUBECONFIG": str(lab.control_plane.kubeconfig)}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)
    expect(result.returncode in (0, 1), "a report", result.stderr)
    entries = {entry["object"]: entry for entry in json.loads(result.stdout)["entries"]}
    is_refused = any(entry["verdict"] == "refused" for entry in entries.values())
    expect_equal("exit code", int(is_refused), result.returncode)
    for ref in refs:
        entry = entries[f"Ingress {ref.namespace}/{ref.name}"]
        expect(entry["verdict"] == wanted, f"the verdict {wanted}", entry)
        uid = lab.api.get(ref)["metadata"]["uid"]
        messages = {event["message"] for event in lab.api.items("Event") if event["involvedObject"].get("uid") == uid}
        expect(messages >= set(entry["findings"]), "an Event for each finding", messages)
        expect(wanted != "works" or not messages, f"no Events for {ref.name}", messages)
