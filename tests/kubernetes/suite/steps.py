"""The steps of a case. Each public method implements the step of the same name."""

import json
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta

from lab.api import Json
from lab.certificates import issue
from lab.wait import Failure, expect
from suite import faults, ingresses, mesh, status, traffic
from suite.fixtures import USABLE_PLACEHOLDER
from suite.load import Load
from suite.probe import Probe
from suite.scope import Scope


class Steps:
    """Holds the state between steps. Whatever a step leaves running or stopped is undone by `cleanup`."""

    def __init__(self, scope: Scope, cleanup: ExitStack, usable_address: str) -> None:
        self._scope = scope
        self._api = scope.api
        self._cleanup = cleanup
        self._usable_address = usable_address
        self._defaults: Json = {}
        self._load: Load | None = None
        self._faults = cleanup.enter_context(ExitStack())

    def ready(self, _: str) -> None:
        """Wait until all Gateways are programmed."""
        self._scope.wait(status.check_gateways, self._api)

    def accepted(self, routes: str | list[str]) -> None:
        """Wait until routes are accepted and their references are resolved."""
        for text in [routes] if isinstance(routes, str) else routes:
            for ref in self._scope.select(text):
                self._scope.wait(status.check_accepted, self._api, ref, "True/ResolvedRefs")

    def unresolved(self, step: Json) -> None:
        """Wait until routes are accepted with an unresolved reference."""
        for ref in self._scope.select(step["of"]):
            self._scope.wait(status.check_accepted, self._api, ref, f"False/{step['reason']}")

    def rejected(self, step: Json) -> None:
        """Wait until routes are rejected."""
        for ref in self._scope.select(step["of"]):
            self._scope.wait(status.check_rejected, self._api, ref, step["reason"])

    def status(self, step: Json) -> None:
        """Wait for a status."""
        if step.get("addresses") == [USABLE_PLACEHOLDER]:
            step = step | {"addresses": [self._usable_address]}
        for ref in self._scope.select(step["of"]):
            self._scope.wait(status.check_status, self._api, ref, step)

    def address(self, text: str) -> None:
        """Wait until an object has an address."""
        self._scope.wait(lambda: status.address_of(self._api.get(self._scope.one(text))))

    def infrastructure(self, text: str) -> None:
        """Wait for the objects generated for a Gateway."""
        self._scope.wait(status.check_infrastructure, self._api, self._scope.one(text))

    def event(self, step: Json) -> None:
        """Wait for an Event."""
        self._scope.wait(status.check_event, self._api, self._scope.one(step["of"]), step)

    def rollout(self, text: str) -> None:
        """Wait until a Deployment has replaced its pods."""
        self._scope.wait(status.check_rollout, self._api, self._scope.one(text))

    def defaults(self, spec: Json) -> None:
        """Replace the default fields of later requests."""
        self._defaults = spec

    def requests(self, specs: list[Json]) -> None:
        """Verify each request in turn."""
        for spec in specs:
            try:
                traffic.verify(self._scope, Probe(self._scope, self._defaults | spec))
            except Exception as error:
                error.add_note(f"request:  {self._defaults | spec}")
                raise

    def apply(self, documents: list[Json]) -> None:
        """Create or replace objects."""
        for document in documents:
            self._scope.apply(document)

    def ingresses(self, shorts: dict[str, Json]) -> None:
        """Create or replace Ingresses from their short form."""
        self.apply([ingresses.expand(name, short) for name, short in shorts.items()])

    def checked(self, step: Json) -> None:
        """Wait until the controller's check and the Events agree on a verdict."""
        self._scope.wait(ingresses.check_verdicts, self._scope.lab, self._scope.select(step["of"]), step["verdict"])

    def members(self, step: Json) -> None:
        """Check the names of a pool's members."""
        pool = json.loads(self._scope.lab.ballast.ctl("get", "pool", step["of"], "--output=json"))
        names = [member.get("name") or "" for member in pool["spec"]["members"]]
        expect(names and all(name.startswith(step["prefix"]) for name in names), f"names {step['prefix']}…", names)

    def patch(self, step: Json) -> None:
        """Change an object. A change of its spec must increase its generation."""
        ref = self._scope.one(step["of"])
        before, after = self._api.get(ref), self._api.patch(ref, step["with"])
        if (generation := before["metadata"].get("generation")) and before.get("spec") != after.get("spec"):
            expect(after["metadata"]["generation"] > generation, "a new generation", generation)

    def delete(self, text: str) -> None:
        """Delete objects."""
        for ref in self._scope.select(text):
            expect(self._api.delete(ref), f"{text} exists", "not found")

    def copy(self, step: Json) -> None:
        """Copy a ConfigMap or Secret."""
        source, target = self._api.get(self._scope.one(step["from"])), self._scope.one(step["to"])
        self._scope.apply(source | {"metadata": {"namespace": target.namespace, "name": target.name}})

    def endpoints(self, step: Json) -> None:
        """Fill an EndpointSlice with the pods that match a label selector."""
        ref = self._scope.one(step["of"])
        conditions = {"ready": True, "serving": True, "terminating": False}
        endpoints = [
            {"addresses": [pod["status"]["podIP"]], "conditions": conditions, "nodeName": pod["spec"]["nodeName"]}
            for pod in self._api.items("Pod", ref.namespace, step["pods"])
        ]
        self._api.patch(ref, {"endpoints": endpoints})

    def age(self, text: str) -> None:
        """Wait until new objects get a later creationTimestamp, which has a resolution of one second."""
        created = datetime.fromisoformat(self._api.get(self._scope.one(text))["metadata"]["creationTimestamp"])
        self._scope.wait(lambda: expect(datetime.now(UTC) - created > timedelta(seconds=1), "a later time", created))

    def api_server(self, action: str) -> None:
        """Stop or start kube-apiserver."""
        control_plane = self._scope.lab.control_plane
        if action == "stop":
            control_plane.stop_api_server()
            self._cleanup.callback(control_plane.start_api_server)
        else:
            control_plane.start_api_server()

    def fault(self, name: str) -> None:
        """End the current fault, and start another unless the name is `none`."""
        self._faults.close()
        if name != "none":
            self._faults.enter_context(getattr(faults, name)(self._scope.lab))

    def mesh(self, name: str) -> None:
        """Run a sidecar for the pod of a Deployment until the case ends."""
        self._cleanup.enter_context(mesh.sidecar(self._scope.lab, self._scope.one(f"Deployment/{name}")))

    def ballast(self, declaration: Json) -> None:
        """Apply a configuration as Ballast's administrator."""
        self._scope.lab.ballast.apply(declaration)

    def certificates(self, secrets: dict[str, list[str]]) -> None:
        """Create Secrets, each with a certificate for these hosts and its own CA."""
        for name, hosts in secrets.items():
            ca = issue(f"{name} CA", ca=True)
            leaf = issue(name, *hosts, issuer=ca)
            data = {"tls.crt": leaf.certificate_pem(), "tls.key": leaf.key_pem(), "ca.crt": ca.certificate_pem()}
            self._scope.apply({"kind": "Secret", "metadata": {"name": name}, "stringData": data})

    def start_load(self, specs: list[Json]) -> None:
        """Repeat requests in the background until the case ends."""
        probes = [Probe(self._scope, self._defaults | spec) for spec in specs]
        self._load = self._cleanup.enter_context(closing(Load(probes)))

    def await_load(self, count: int) -> None:
        """Wait until each background client has completed more requests."""
        if self._load is None:
            raise Failure("await_load requires an earlier start_load")
        self._scope.wait(self._load.check_progress, list(self._load.counts), count)
