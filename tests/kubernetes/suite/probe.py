"""Builds a request from a case's data, and compares one response with the expectation."""

from urllib.parse import urljoin, urlsplit

from lab.api import Json
from lab.clients import Request, Response, Tls, send
from lab.wait import eventually, expect, expect_equal
from suite.fixtures import INFRA
from suite.scope import Scope
from suite.status import address_of

GRPC_SERVICE = "gateway_api_conformance.echo_basic.grpcecho.GrpcEcho"
DEFAULT_TRUST = "Secret/tls-validity-checks-certificate"
DEFAULT_STATUS = {"http": 200, "h2": 200, "websocket": 101}


class Probe:
    """A request with its expectation. Only the constructor needs the API server."""

    def __init__(self, scope: Scope, spec: Json) -> None:
        self.spec = spec
        protocol = spec.get("protocol", "grpc" if "rpc" in spec else "http")
        address, port = eventually(lambda: _destination(scope, spec), scope.timeout_s)
        headers = dict(spec.get("headers", {}))
        if fields := spec.get("backend_sets"):
            headers["X-Echo-Set-Header"] = ",".join(f"{name}:{value}" for name, value in fields.items())
        self.request = Request(
            address,
            port,
            protocol,
            method=spec.get("method", "POST" if protocol == "grpc" else "GET"),
            host=str(spec.get("host", spec.get("sni", ""))),
            path=f"/{GRPC_SERVICE}/{spec['rpc']}" if "rpc" in spec else spec.get("path", "/"),
            headers=headers,
            body_bytes=spec.get("body_bytes", 0),
            tls=_tls(scope, spec, protocol) if "sni" in spec else None,
        )
        self._received = dict(spec.get("received", {}))
        if secret := self._received.get("certificate"):
            self._received["certificate"] = scope.api.data(scope.one(secret))["tls.crt"]

    def check(self) -> str:
        """Send the request once, check the response, and return the name of the Deployment that served it."""
        spec, protocol = self.spec, self.request.protocol
        response = send(self.request)
        status = spec.get("status", DEFAULT_STATUS.get(protocol, 0))
        allowed = status if isinstance(status, list) else [status]
        expect(response.status in allowed, f"status {status}", f"{response.status} {response.body[:200]!r}")
        _check_headers("response", spec.get("response_headers", {}), response.headers)
        self.check_certificate_requested()
        if "redirect" in spec:
            self._check_redirect(response)
        report = response.report()
        if "backend" in spec and spec["backend"] is None:
            expect(not report, "a response from the gateway itself", report)
        elif "backend" in spec or (response.status in (0, 200) and protocol != "dns"):
            expect(report, "a response from a pod", response)
            self._check_report(report)
        return deployment_of(report.get("pod", ""))

    def check_certificate_requested(self) -> None:
        """Check that the client certificate, if there is one, took part in the handshake."""
        if "certificate" in self.spec:
            requested = self.request.tls and self.request.tls.certificate_requested
            expect(requested, "the server requests a client certificate", "no CertificateRequest")

    def _check_report(self, report: Json) -> None:
        spec, request, backend = self.spec, self.request, deployment_of(report["pod"])
        expect_equal("backend", spec.get("backend", backend), backend)
        wanted = {"namespace": spec.get("namespace", INFRA)}
        if request.protocol in ("http", "h2", "grpc"):
            wanted |= {"method": request.method, "path": request.path, "headers": spec.get("headers", {})}
            if request.host:
                wanted["host"] = request.host
        wanted |= self._received
        _check_headers("request", wanted.pop("headers", {}), report.get("headers", {}))
        for key, value in wanted.items():
            expect_equal(f"{key} at the backend", value, report.get(key))
        if header := spec.get("backend_named_by"):
            _check_headers("request", {header: backend}, report["headers"])

    def _check_redirect(self, response: Response) -> None:
        location = response.headers.get("location", "")
        expect(location, "a Location header", response.headers)
        scheme = "https" if self.request.tls else "http"
        url = urlsplit(urljoin(f"{scheme}://{self.request.authority()}{self.request.path}", location))
        wanted = {"scheme": scheme, "path": urlsplit(self.request.path).path}
        wanted |= self.spec["redirect"]
        actual = {"scheme": url.scheme, "host": url.hostname, "port": url.port, "path": url.path, "query": url.query}
        expect(all(actual[key] == value for key, value in wanted.items()), f"a redirect to {wanted}", location)
        if "port" not in wanted:
            expect(url.port in (None, 443 if url.scheme == "https" else 80), "a redirect to the default port", location)


def deployment_of(pod: str) -> str:
    """Strip the generated suffixes from a pod's name."""
    return pod.rsplit("-", 2)[0]


def _destination(scope: Scope, spec: Json) -> tuple[str, int]:
    default = "Gateway" if any(ref.kind == "Gateway" for ref in scope.created) else "Gateway/same-namespace"
    document = scope.api.get(scope.one(spec.get("to", default)))
    listeners = document["spec"].get("listeners") or document["spec"].get("ports")
    listeners = listeners or [{"port": 443 if "sni" in spec else 80}]
    ports = [listener["port"] for listener in listeners if spec.get("listener") in (None, listener.get("name"))]
    expect(ports, f"a listener named {spec.get('listener')}", listeners)
    return address_of(document), spec.get("port", ports[0])


def _tls(scope: Scope, spec: Json, protocol: str) -> Tls:
    trust = scope.api.data(scope.one(spec.get("trust", DEFAULT_TRUST)))
    identity = ""
    if "certificate" in spec:
        secret = scope.api.data(scope.one(spec["certificate"]))
        identity = secret["tls.crt"] + secret["tls.key"]
    alpn = "h2" if protocol in ("h2", "grpc") else ""
    return Tls(spec["sni"], trust.get("ca.crt") or trust["tls.crt"], identity, alpn)


def _check_headers(side: str, wanted: Json, headers: dict[str, str]) -> None:
    for name, value in wanted.items():
        actual = headers.get(name.lower())
        if isinstance(value, list):
            found = actual is not None and actual.replace(" ", "") in [option.replace(" ", "") for option in value]
            expect(found, f"{side} header {name} is one of {value}", repr(actual))
        else:
            expect_equal(f"{side} header {name}", value, actual)
