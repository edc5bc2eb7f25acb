"""Stands in for the scheduler and the kubelet. The real controller manager derives EndpointSlices from its reports."""

import logging
import math
import threading
from contextlib import closing
from datetime import UTC, datetime
from ipaddress import IPv4Network

from lab.api import MERGE_PATCH, Api, Json, Ref
from lab.network import NODE_ADDRESS, POD_NETWORK
from lab.pod import Pod
from lab.wait import STARTUP_TIMEOUT_S, Failure, eventually, expect

NODE = Ref("Node", name="node-1")


class Kubelet:
    """Runs each pod's life cycle in a thread. `pods` holds the running echo servers."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self.pods: dict[Ref, Pod] = {}
        self._deleted: dict[str, threading.Event] = {}
        self._closed = threading.Event()
        self._addresses = iter(IPv4Network(POD_NETWORK).hosts())
        api.put(NODE)
        self._report_ready(NODE, addresses=[{"type": "InternalIP", "address": NODE_ADDRESS}])
        threading.Thread(target=eventually, args=(self._watch, math.inf), daemon=True).start()

    def close(self) -> None:
        """Stop all pods without reporting it."""
        self._closed.set()
        for deleted in list(self._deleted.values()):
            deleted.set()

    def _watch(self) -> None:
        if self._closed.is_set():
            return
        for event in self._api.watch("Pod"):
            expect(event["type"] != "ERROR", "a pod event", event)
            metadata = event["object"]["metadata"]
            uid = metadata["uid"]
            if uid not in self._deleted:
                self._deleted[uid] = threading.Event()
                arguments = (event["object"], str(next(self._addresses)), self._deleted[uid])
                threading.Thread(target=self._run, args=arguments, daemon=True).start()
            if event["type"] == "DELETED" or "deletionTimestamp" in metadata:
                self._deleted[uid].set()
        raise ConnectionError("the watch ended")

    def _run(self, document: Json, address: str, deleted: threading.Event) -> None:
        ref, spec = Ref.of(document), document["spec"]
        container = spec["containers"][0]
        try:
            eventually(lambda: self._bind(ref), STARTUP_TIMEOUT_S)
            environment = eventually(lambda: self._environment(ref, spec), STARTUP_TIMEOUT_S)
            with closing(Pod(ref, address, container["image"], environment)) as pod:
                self.pods[ref] = pod
                self._report_ready(ref, phase="Running", podIP=address, podIPs=[{"ip": address}])
                logging.info("pod %s is ready at %s", ref.name, address)
                deleted.wait()
                logging.info("pod %s is terminating", ref.name)
                pre_stop_s = container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0)
                if self._closed.wait(pre_stop_s):
                    return
                pod.drain(spec["terminationGracePeriodSeconds"] - pre_stop_s)
            del self.pods[ref]
            eventually(lambda: self._api.delete(ref, gracePeriodSeconds=0), STARTUP_TIMEOUT_S)
        except (Failure, OSError):
            logging.exception("pod %s failed", ref.name)

    def _bind(self, ref: Ref) -> None:
        if "nodeName" not in self._api.get(ref)["spec"]:
            binding = {"metadata": {"name": ref.name}, "target": {"kind": "Node", "name": NODE.name}}
            self._api.request("POST", f"{self._api.path(ref)}/binding", binding)

    def _report_ready(self, ref: Ref, **status: object) -> None:
        now = datetime.now(UTC).isoformat(timespec="seconds")
        status["conditions"] = [{"type": "Ready", "status": "True", "lastTransitionTime": now}]
        path = f"{self._api.path(ref)}/status"
        eventually(lambda: self._api.request("PATCH", path, {"status": status}, MERGE_PATCH), STARTUP_TIMEOUT_S)

    def _environment(self, ref: Ref, spec: Json) -> dict[str, str]:
        """Return the container's variables, with the path of a mounted file replaced by its content."""
        container = spec["containers"][0]
        volumes = {volume["name"]: volume for volume in spec.get("volumes", [])}
        files = {}
        for mount in container.get("volumeMounts", []):
            for field, kind, name in (("secret", "Secret", "secretName"), ("configMap", "ConfigMap", "name")):
                if source := volumes[mount["name"]].get(field):
                    data = self._api.data(Ref(kind, ref.namespace, source[name]))
                    for item in source.get("items", [{"key": key, "path": key} for key in data]):
                        files[f"{mount['mountPath']}/{item['path']}"] = data[item["key"]]
        values = {variable["name"]: variable.get("value", "") for variable in container.get("env", [])}
        return {name: files.get(value, value) for name, value in values.items()}
