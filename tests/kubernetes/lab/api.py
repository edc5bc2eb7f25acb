"""A minimal, thread-safe client of the Kubernetes API."""

import base64
import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPException, HTTPSConnection
from typing import Any, NamedTuple

import yaml

from lab.wait import Mismatch

Json = dict[str, Any]
HOST, PORT = "127.0.0.1", 6443
GATEWAY_GROUP = "gateway.networking.k8s.io"
MERGE_PATCH = "application/merge-patch+json"


class Ref(NamedTuple):
    """Identifies an object. The namespace is ignored for cluster-scoped kinds."""

    kind: str
    namespace: str = ""
    name: str = ""

    @staticmethod
    def of(document: Json) -> "Ref":
        """Identify a manifest."""
        return Ref(document["kind"], document["metadata"].get("namespace", ""), document["metadata"]["name"])


class ApiError(Mismatch):
    """An error response of the API server."""

    def __init__(self, request: str, status: int, body: bytes) -> None:
        super().__init__(f"{request} succeeds", f"{status} {body.decode().strip()}")
        self.status = status


def parse_manifests(text: str) -> list[Json]:
    """Parse a multi-document YAML file."""
    return [document for document in yaml.load_all(text, yaml.CSafeLoader) if document]


class Api:
    """Addresses objects by kind, with one keep-alive connection per thread."""

    def __init__(self, token: str, ca_pem: str, host: str = HOST) -> None:
        self._host = host
        self._headers = {"Authorization": f"Bearer {token}"}
        self._context = ssl.create_default_context(cadata=ca_pem)
        self._local = threading.local()
        self._resources: dict[str, tuple[str, Json]] = {}

    def request(self, method: str, path: str, body: object = None, content_type: str = "application/json") -> Json:
        """Send a request. A response that is not JSON yields an empty object."""
        if not hasattr(self._local, "connection"):
            self._local.connection = HTTPSConnection(self._host, PORT, timeout=60, context=self._context)
        connection: HTTPSConnection = self._local.connection
        reused = connection.sock is not None
        payload = None if body is None else json.dumps(body).encode()
        try:
            connection.request(method, path, payload, self._headers | {"Content-Type": content_type})
            response = connection.getresponse()
            data = response.read()
        except BaseException as error:
            connection.close()
            if reused and isinstance(error, OSError | HTTPException):
                return self.request(method, path, body, content_type)
            raise
        if response.status >= 300:
            raise ApiError(f"{method} {path}", response.status, data)
        return dict(json.loads(data)) if data.startswith(b"{") else {}

    def path(self, ref: Ref) -> str:
        """Return the URL path of an object, or of its collection if the name is empty."""
        prefix, resource = self._resource(ref.kind)
        scope = f"/namespaces/{ref.namespace}" if resource["namespaced"] and ref.namespace else ""
        return f"{prefix}{scope}/{resource['name']}/{ref.name}".rstrip("/")

    def get(self, ref: Ref) -> Json:
        """Read an object."""
        return self.request("GET", self.path(ref))

    def items(self, kind: str, namespace: str = "", labels: str = "") -> list[Json]:
        """List the objects that match a label selector."""
        return list(self.request("GET", f"{self.path(Ref(kind, namespace))}?labelSelector={labels}")["items"])

    def data(self, ref: Ref) -> dict[str, str]:
        """Read the decoded entries of a ConfigMap or Secret."""
        entries = self.get(ref).get("data", {}).items()
        return {key: base64.b64decode(value).decode() if ref.kind == "Secret" else value for key, value in entries}

    def apply(self, document: Json) -> Json:
        """Create or update an object with server-side apply. Its apiVersion defaults to the preferred one."""
        version = self._resource(document["kind"])[0].split("/", 2)[2]
        path = f"{self.path(Ref.of(document))}?fieldManager=lab&force=true"
        return self.request("PATCH", path, {"apiVersion": version} | document, "application/apply-patch+yaml")

    def put(self, ref: Ref, **fields: object) -> Json:
        """Apply an object that has the given top-level fields."""
        return self.apply({"kind": ref.kind, "metadata": {"namespace": ref.namespace, "name": ref.name}} | fields)

    def patch(self, ref: Ref, patch: Json | list[Json]) -> Json:
        """Apply a merge patch (an object) or a JSON patch (a list)."""
        content_type = "application/json-patch+json" if isinstance(patch, list) else MERGE_PATCH
        return self.request("PATCH", self.path(ref), patch, content_type)

    def delete(self, ref: Ref, **options: object) -> bool:
        """Delete an object, and return whether it existed."""
        try:
            self.request("DELETE", self.path(ref), options or None)
        except ApiError as error:
            if error.status != 404:
                raise
            return False
        return True

    def watch(self, kind: str) -> Iterator[Json]:
        """Yield an event for each existing object and then for each change, until the connection ends."""
        path = f"{self.path(Ref(kind))}?watch=true&resourceVersion=0"
        with closing(HTTPSConnection(self._host, PORT, context=self._context)) as connection:
            connection.request("GET", path, headers=self._headers)
            response = connection.getresponse()
            if response.status != 200:
                raise ApiError(f"GET {path}", response.status, response.read())
            yield from (json.loads(line) for line in response if line.endswith(b"\n"))

    def _resource(self, kind: str) -> tuple[str, Json]:
        if kind not in self._resources:
            groups = self.request("GET", "/apis")["groups"]
            for prefix in ["/api/v1", *(f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups)]:
                for resource in self.request("GET", prefix)["resources"]:
                    if "/" not in resource["name"]:
                        self._resources.setdefault(resource["kind"], (prefix, resource))
        if kind not in self._resources:
            raise Mismatch(f"the API server serves {kind}", "unknown kind")
        return self._resources[kind]
