"""Sends one request, and records what the client and the member saw."""

import contextlib
import gzip
import http.client
import ipaddress
import re
import socket
import ssl
from dataclasses import dataclass, field

from origin import Arrival, Origin
from probes import Probe
from sandbox import CLIENT_MARK

TIMEOUT_S = 10
# A silent drop is a result too, and must not take long.
SILENCE_S = 2
FIRST_CLIENT = ipaddress.IPv4Address("100.64.0.1")
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


@dataclass
class Observation:
    """The outcome of a request."""

    # A status code, `closed` or `open`, or several of them for a burst.
    status: str = "closed"
    member: str = ""
    arrival: Arrival = field(default_factory=lambda: Arrival(""))
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    # The sections or blocks of the original that handled the request.
    blocks: frozenset[str] = frozenset()


def connect(probe: Probe, source: str) -> socket.socket:
    """Connects from an address of the client's."""
    listener = probe.listener
    connection = socket.socket(type=socket.SOCK_DGRAM if listener.is_udp else socket.SOCK_STREAM)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, CLIENT_MARK)
    connection.settimeout(TIMEOUT_S if probe.raw is None else SILENCE_S)
    connection.bind((source, 0))
    connection.connect((listener.address, listener.port))
    if listener.wants_proxy_header:
        connection.sendall(f"PROXY TCP4 203.0.113.50 {listener.address} 40000 {listener.port}\r\n".encode())
    return TLS.wrap_socket(connection, server_hostname=probe.host) if probe.is_tls else connection


def observe(probe: Probe, origin: Origin, number: int) -> Observation:
    """Sends a request. Each number has its own client address, so that rate limits stay out of the way."""
    source = probe.source or str(FIRST_CLIENT + number)
    results = [once(probe, origin, source) for _ in range(probe.count)]
    return results[0] if probe.count == 1 else Observation(" ".join(sorted({it.status for it in results})))


def once(probe: Probe, origin: Origin, source: str) -> Observation:
    """Sends a request on a new connection."""
    seen = Observation()
    origin.arrivals.pop(source, None)
    with contextlib.suppress(OSError, http.client.HTTPException), connect(probe, source) as connection:
        if probe.raw is not None:
            connection.sendall(probe.raw)
            if greeting := re.search(rb"<<(\S+?)( .*)?>>", connection.recv(4096)):
                seen = Observation("open", greeting[1].decode(), Arrival("", (greeting[2] or b"").decode()))
            return seen
        body = "a=1" if probe.method in ("POST", "PUT") else ""
        headers = [
            ("Host", probe.host),
            ("X-Probe", source),
            *probe.headers,
            *([("Content-Length", "3")] if body else []),
        ]
        head = "".join(f"{name}: {value}\r\n" for name, value in headers)
        connection.sendall(f"{probe.method} {probe.target} HTTP/1.1\r\n{head}\r\n{body}".encode())
        response = http.client.HTTPResponse(connection, method=probe.method)
        response.begin()
        seen.headers = {name.lower(): str(response.getheader(name)) for name in response.headers}
        seen.status, seen.body = str(response.status), response.read()
        if seen.headers.get("content-encoding") == "gzip" and seen.body:
            seen.body = gzip.decompress(seen.body)
    seen.arrival = origin.arrivals.pop(source, seen.arrival)
    seen.member = seen.arrival.member
    return seen
