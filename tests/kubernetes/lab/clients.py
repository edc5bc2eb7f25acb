"""Clients of the echo servers. Each request uses a new connection and is never retried."""

import base64
import json
import os
import socket
import ssl
from dataclasses import dataclass, field
from http.client import HTTPResponse

from cryptography import x509
from h2 import events
from h2.connection import H2Connection
from h2.exceptions import H2Error

from lab import wire
from lab.api import Json
from lab.certificates import load_identity
from lab.echo import dns_response
from lab.wait import Mismatch, expect, expect_equal

TIMEOUT_S = 15
UDP_TIMEOUT_S = 2
TLS_HANDSHAKE, TLS_CERTIFICATE_REQUEST = 22, 13
DNS_QUERY = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x03foo\x03bar\x03com\0\0\x01\0\x01"
# How gRPC clients interpret an HTTP error that has no grpc-status.
GRPC_CODES = {400: 13, 401: 16, 403: 7, 404: 12, 429: 14, 502: 14, 503: 14, 504: 14}
GRPC_UNKNOWN = 2


class Tls:
    """Client TLS settings. `certificate_requested` records whether a server asked for a client certificate."""

    def __init__(self, sni: str, trust_pem: str, identity_pem: str = "", alpn: str = "") -> None:
        self._sni = sni
        self.certificate_requested = False
        self._context = ssl.create_default_context(cadata=trust_pem)
        self._context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        # OpenSSL rejects the upstream suite's "*.org", so `wrap` checks the name.
        self._context.check_hostname = False
        if alpn:
            self._context.set_alpn_protocols([alpn])
        if identity_pem:
            load_identity(self._context, identity_pem)
            # No public interface reveals a CertificateRequest.
            self._context._msg_callback = self._observe  # type: ignore[attr-defined]

    def wrap(self, stream: socket.socket) -> ssl.SSLSocket:
        """Perform the handshake and verify the server."""
        secured = self._context.wrap_socket(stream, server_hostname=self._sni)
        certificate = x509.load_der_x509_certificate(secured.getpeercert(binary_form=True) or b"")
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
        names = extension.value.get_values_for_type(x509.DNSName)
        if self._sni not in names and f"*.{self._sni.partition('.')[2]}" not in names:
            secured.close()
            raise Mismatch(f"a certificate for {self._sni}", names)
        return secured

    def _observe(self, _stream: object, _direction: str, _version: int, record: int, message: int, _: bytes) -> None:
        if (record, message) == (TLS_HANDSHAKE, TLS_CERTIFICATE_REQUEST):
            self.certificate_requested = True


@dataclass
class Request:
    """What to send, and where."""

    address: str
    port: int
    protocol: str = "http"
    method: str = "GET"
    host: str = ""
    path: str = "/"
    headers: dict[str, str] = field(default_factory=dict)
    body_bytes: int = 0
    tls: Tls | None = None

    def authority(self) -> str:
        """Return the value of the Host header."""
        default_port = 443 if self.tls else 80
        return self.host or (self.address if self.port == default_port else f"{self.address}:{self.port}")


@dataclass
class Response:
    """A response. The status is the HTTP status, the gRPC code, or 0 for other protocols."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""

    def report(self) -> Json:
        """Return the echo server's report, or an empty object if no pod responded."""
        try:
            return dict(json.loads(self.body)) if self.body.startswith(b'{"pod"') else {}
        except ValueError as error:
            raise Mismatch("a complete report", self.body) from error


def connect(request: Request) -> socket.socket:
    """Open a TCP or TLS connection."""
    stream = socket.create_connection((request.address, request.port), TIMEOUT_S)
    stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return request.tls.wrap(stream) if request.tls else stream


def send(request: Request) -> Response:
    """Perform one exchange."""
    if request.protocol in ("udp", "dns"):
        return _udp(request)
    exchange = {"http": _http1, "h2": _http2, "grpc": _grpc, "websocket": _websocket, "tcp": _tcp}[request.protocol]
    with connect(request) as stream:
        try:
            return exchange(stream, request)
        except H2Error as error:
            raise Mismatch("a valid HTTP/2 response", repr(error)) from error


def _http1(stream: socket.socket, request: Request, extra: dict[str, str] | None = None) -> Response:
    headers = {"Host": request.authority(), "User-Agent": "ballast-lab"} | request.headers | (extra or {})
    if request.body_bytes or request.method in ("POST", "PUT", "PATCH"):
        headers["Content-Length"] = str(request.body_bytes)
    lines = [f"{request.method} {request.path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
    stream.sendall("\r\n".join([*lines, "", ""]).encode() + b"x" * request.body_bytes)
    with HTTPResponse(stream, method=request.method) as response:
        response.begin()
        return Response(response.status, wire.join_headers(response.getheaders()), response.read())


def _http2(stream: socket.socket, request: Request) -> Response:
    if isinstance(stream, ssl.SSLSocket):
        expect_equal("ALPN protocol", "h2", stream.selected_alpn_protocol())
    scheme = "https" if request.tls else "http"
    headers = {":method": request.method, ":scheme": scheme, ":authority": request.authority(), ":path": request.path}
    body = b"x" * request.body_bytes
    if request.protocol == "grpc":
        headers |= {":method": "POST", "content-type": "application/grpc", "te": "trailers"}
        body = wire.grpc_message(body)
    connection = H2Connection()
    connection.initiate_connection()
    connection.send_headers(1, list((headers | request.headers).items()), end_stream=not body)
    if body:
        connection.send_data(1, body, end_stream=True)
    response = Response()
    while True:
        stream.sendall(connection.data_to_send())
        if not (data := stream.recv(65536)):
            raise ConnectionResetError("the connection closed before the response ended")
        for event in connection.receive_data(data):
            if isinstance(event, events.ResponseReceived | events.TrailersReceived):
                response.headers |= wire.join_headers(event.headers)
            elif isinstance(event, events.DataReceived):
                response.body += event.data
                connection.acknowledge_received_data(event.flow_controlled_length, 1)
            elif isinstance(event, events.StreamReset):
                raise ConnectionResetError(str(event))
            elif isinstance(event, events.StreamEnded):
                response.status = int(response.headers[":status"])
                return response


def _grpc(stream: socket.socket, request: Request) -> Response:
    response = _http2(stream, request)
    code = int(response.headers.get("grpc-status", GRPC_CODES.get(response.status, GRPC_UNKNOWN)))
    if code == 0:
        expect_equal("gRPC message", wire.grpc_message(response.body[5:]), response.body)
    return Response(code, response.headers, response.body[5:])


def _websocket(stream: socket.socket, request: Request) -> Response:
    key = base64.b64encode(os.urandom(16)).decode()
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": key}
    response = _http1(stream, request, upgrade)
    if response.status == 101:
        expect_equal("Sec-WebSocket-Accept", wire.websocket_accept(key), response.headers.get("sec-websocket-accept"))
        with stream.makefile("rb") as reader:
            for frame in ((1, b"text"), (2, bytes(range(8)))):
                stream.sendall(wire.websocket_frame(*frame, mask=os.urandom(4)))
                expect_equal("WebSocket frame", frame, wire.read_websocket_frame(reader))
    return response


def _tcp(stream: socket.socket, _: Request) -> Response:
    with stream.makefile("rb") as reader:
        if not (greeting := reader.readline()):
            raise ConnectionResetError("the connection closed before the greeting")
        expect_equal("greeting", wire.TCP_GREETING, greeting)
        reports = set()
        for line in (b"one\n", b"two\n", b"three\n"):
            stream.sendall(line)
            reports.add(reader.readline())
        expect(len(reports) == 1, "the same report for each line", reports)
        return Response(body=reports.pop())


def _udp(request: Request) -> Response:
    with socket.socket(type=socket.SOCK_DGRAM) as stream:
        stream.settimeout(UDP_TIMEOUT_S)
        stream.connect((request.address, request.port))
        stream.send(DNS_QUERY if request.protocol == "dns" else b"ping")
        body = stream.recv(65535)
    if request.protocol == "dns":
        expect_equal("DNS response", dns_response(DNS_QUERY), body)
    return Response(body=body)
