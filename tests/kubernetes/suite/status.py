"""Checks of Kubernetes objects. Each reads the current state once and raises Mismatch."""

from lab.api import GATEWAY_GROUP, Api, Json, Ref
from lab.cluster import CONTROLLER_NAME
from lab.wait import expect, expect_equal

HEALTHY = ["Accepted=True", "Programmed=True", "ResolvedRefs=True"]


def check_status(api: Api, ref: Ref, wanted: Json) -> None:
    """Check a `status` step."""
    document = api.get(ref)
    status, subject = _current_status(document), f"{ref.kind} {ref.name}"
    if ref.kind.endswith("Route"):
        holders = _route_parents(document, wanted.get("parent"))
    elif "parent" in wanted:
        holders = [_ancestor(document, wanted["parent"])]
    else:
        holders = [status]
    for holder in holders:
        _check_conditions(subject, holder, wanted.get("conditions", []))
    if "parent_count" in wanted:
        expect_equal(f"{subject}: number of parents", wanted["parent_count"], len(status.get("parents", [])))
    if "listener_sets" in wanted:
        expect_equal(f"{subject}: attachedListenerSets", wanted["listener_sets"], status.get("attachedListenerSets", 0))
    if "addresses" in wanted:
        addresses = [{"type": "IPAddress", "value": value} for value in wanted["addresses"]]
        expect_equal(f"{subject}: addresses", addresses, status.get("addresses", []))
    listeners = {listener["name"]: listener for listener in status.get("listeners", [])}
    if "listeners" in wanted:
        expect_equal(f"{subject}: listeners", sorted(wanted["listeners"]), sorted(listeners))
    for name, listener in (wanted.get("listeners", {}) | wanted.get("some_listeners", {})).items():
        expect(name in listeners, f"{subject} has listener {name}", list(listeners))
        _check_listener(f"{subject}, listener {name}", listeners[name], listener)


def check_accepted(api: Api, route: Ref, resolved_refs: str) -> None:
    """Check that every parent accepts the route, and has an address and healthy listeners."""
    check_status(api, route, {"conditions": ["Accepted=True/Accepted", f"ResolvedRefs={resolved_refs}"]})
    for parent in _parents(api, route):
        document = api.get(parent)
        listeners = _current_status(document).get("listeners", [])
        expect_equal(f"{parent.name}: number of listeners", len(document["spec"]["listeners"]), len(listeners))
        for listener in listeners:
            _check_conditions(f"{parent.name}, listener {listener['name']}", listener, HEALTHY)
        if parent.kind == "Gateway":
            address_of(document)


def check_rejected(api: Api, route: Ref, reason: str) -> None:
    """Check that the route's only parent rejects it and has no attached routes."""
    check_status(api, route, {"conditions": [f"Accepted=False/{reason}"], "parent_count": 1})
    for parent in _parents(api, route):
        for listener in _current_status(api.get(parent)).get("listeners", []):
            _check_listener(f"{parent.name}, listener {listener['name']}", listener, {"routes": 0})


def check_gateways(api: Api) -> None:
    """Check that all Gateways are programmed, except those that upstream marks as intentionally broken."""
    for gateway in api.items("Gateway"):
        if gateway["metadata"].get("annotations", {}).get("gateway-api/skip-this-for-readiness") != "true":
            subject = f"Gateway {gateway['metadata']['name']}"
            _check_conditions(subject, _current_status(gateway), ["Accepted=True", "Programmed=True"])


def check_rollout(api: Api, ref: Ref) -> None:
    """Check that all pods of a Deployment are up to date and ready, and that the old ones are gone."""
    document = api.get(ref)
    status, replicas = document["status"], document["spec"]["replicas"]
    generation = document["metadata"]["generation"]
    expect_equal(f"{ref.name}: observedGeneration", generation, status.get("observedGeneration"))
    for key in ("replicas", "updatedReplicas", "readyReplicas"):
        expect_equal(f"{ref.name}: {key}", replicas, status.get(key, 0))
    labels = ",".join(f"{key}={value}" for key, value in document["spec"]["selector"]["matchLabels"].items())
    pods = [pod["metadata"] for pod in api.items("Pod", ref.namespace, labels)]
    expect_equal("terminating pods", [], [pod["name"] for pod in pods if "deletionTimestamp" in pod])


def check_infrastructure(api: Api, ref: Ref) -> None:
    """Check that objects generated for a Gateway carry its infrastructure labels and annotations."""
    wanted = api.get(ref)["spec"]["infrastructure"]
    label = f"{GATEWAY_GROUP}/gateway-name={ref.name}"
    found = [item for kind in ("ServiceAccount", "Pod", "Service") for item in api.items(kind, ref.namespace, label)]
    expect(found, f"a ServiceAccount, Pod or Service labeled {label}", "none")
    for item in found:
        for key in ("labels", "annotations"):
            actual = item["metadata"].get(key, {})
            expect(wanted[key].items() <= actual.items(), f"{key} include {wanted[key]}", actual)


def check_event(api: Api, ref: Ref, wanted: Json) -> None:
    """Check that the object has a matching Event. As in `kubectl describe`, the Event must carry its UID."""
    uid = api.get(ref)["metadata"]["uid"]
    events = [
        {key: event.get(key, "") for key in ("type", "reason", "message")}
        for event in api.items("Event")
        if event["involvedObject"].get("uid") == uid
    ]
    exact = {key: wanted[key] for key in ("type", "reason") if key in wanted}
    found = any(exact.items() <= event.items() and wanted.get("message", "") in event["message"] for event in events)
    expect(found, f"an Event {wanted}", events)


def address_of(document: Json) -> str:
    """Return the address in the status of a Gateway, Ingress or Service."""
    if document["kind"] == "Gateway":
        addresses = [entry["value"] for entry in _current_status(document).get("addresses", [])]
    else:
        addresses = [entry["ip"] for entry in document["status"]["loadBalancer"].get("ingress", []) if "ip" in entry]
    expect(addresses, f"{document['kind']} {document['metadata']['name']} has an address", document["status"])
    return str(addresses[0])


def _current_status(document: Json) -> Json:
    status: Json = document.get("status", {})
    metadata = document["metadata"]
    for holder in [status, *status.get("listeners", []), *status.get("parents", []), *status.get("ancestors", [])]:
        for condition in holder.get("conditions", []):
            current = condition.get("observedGeneration") == metadata.get("generation")
            expect(current, f"{metadata['name']}: observedGeneration {metadata.get('generation')}", condition)
    return status


def _parents(api: Api, route: Ref) -> set[Ref]:
    parents = api.get(route)["spec"]["parentRefs"]
    return {Ref(parent["kind"], parent.get("namespace", route.namespace), parent["name"]) for parent in parents}


def _route_parents(route: Json, name: str | None) -> list[Json]:
    """Return the controller's status entry for each parentRef, or only for those with the given name."""
    ref = Ref.of(route)
    entries = route.get("status", {}).get("parents", [])
    own = [entry for entry in entries if entry["controllerName"] == CONTROLLER_NAME]
    found = []
    for parent in route["spec"]["parentRefs"]:
        if name in (None, parent["name"]):
            matches = [entry for entry in own if entry["parentRef"] in (parent, {"namespace": ref.namespace} | parent)]
            expect(matches, f"{ref.kind} {ref.name} has a status for {parent}", entries)
            found += matches
    expect(found, f"{ref.name} has the parent {name}", route["spec"]["parentRefs"])
    return found


def _ancestor(policy: Json, name: str) -> Json:
    ref = Ref.of(policy)
    entries: list[Json] = policy.get("status", {}).get("ancestors", [])
    matches = [
        entry
        for entry in entries
        if entry["ancestorRef"]["name"] == name and entry["ancestorRef"].get("namespace") in (None, ref.namespace)
    ]
    expect(matches, f"{ref.kind} {ref.name} has the ancestor {name}", entries)
    return matches[0]


def _check_listener(subject: str, listener: Json, wanted: Json) -> None:
    _check_conditions(subject, listener, wanted.get("conditions", []))
    if "routes" in wanted:
        expect_equal(f"{subject}: attachedRoutes", wanted["routes"], listener["attachedRoutes"])
    if "kinds" in wanted:
        actual = listener.get("supportedKinds", [])
        included = all({"group": GATEWAY_GROUP, "kind": kind} in actual for kind in wanted["kinds"])
        expect(included if wanted["kinds"] else not actual, f"{subject}: supportedKinds {wanted['kinds']}", actual)


def _check_conditions(subject: str, holder: Json, wanted: list[str]) -> None:
    conditions = holder.get("conditions", [])
    forms = ("{type}", "{type}={status}", "{type}={status}/{reason}")
    present = {form.format(**condition) for condition in conditions for form in forms}
    actual = ["{type}={status}/{reason} ({message})".format(**condition) for condition in conditions]
    for condition in wanted:
        expect(condition in present, f"{subject}: {condition}", actual)
