"""Echo protocols. Each responds with a JSON report of the pod and of what it received."""

import json
import re
import socket
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.client import parse_headers
from io import BufferedIOBase
from threading import Lock

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection

from lab import wire


@dataclass
class Activity:
    """State that all connections of a pod share."""

    paths: Counter[str] = field(default_factory=Counter)
    in_flight: set[socket.socket] = field(default_factory=set)
    draining: bool = False
    lock: Lock = field(default_factory=Lock)


@dataclass
class Session:
    """An accepted connection, and the part of the report that is known before any request."""

    stream: socket.socket
    report: dict[str, object]
    activity: Activity

    @contextmanager
    def respond(self, method: str, path: str, headers: dict[str, str]) -> Iterator[tuple[list[tuple[str, str]], bytes]]:
        """Yield the response's headers and body. The request is in flight until the block ends."""
        with self.activity.lock:
            self.activity.paths[path] += 1
            self.activity.in_flight.add(self.stream)
        try:
            if delay := re.search(r"[?&]delay=([\d.]+)s", path):
                time.sleep(float(delay[1]))
            host = headers.get(":authority", headers.get("host"))
            report = self.report | {"method": method, "host": host, "path": path, "headers": headers}
            fields = re.findall(r"([^:,]+):([^,]*)", headers.get("x-echo-set-header", ""))
            yield fields, b"" if method == "HEAD" else json.dumps(report).encode()
        finally:
            self.activity.in_flight.discard(self.stream)


def serve_tcp(session: Session) -> None:
    """Send a greeting first, then a report for each line."""
    session.stream.sendall(wire.TCP_GREETING)
    with session.stream.makefile("rb") as reader:
        for _ in reader:
            session.stream.sendall(json.dumps(session.report).encode() + b"\n")


def serve_http1(session: Session) -> None:
    """Serve HTTP/1.1 and WebSocket upgrades."""
    with session.stream.makefile("rb") as reader:
        while line := reader.readline():
            method, path, _ = line.decode().split()
            headers = wire.join_headers(parse_headers(reader).items())
            if headers.get("upgrade", "").lower() == "websocket":
                _serve_websocket(session.stream, reader, headers.get("sec-websocket-key", ""))
                return
            _discard_body(reader, headers)
            with session.respond(method, path, headers) as (fields, body):
                last = session.activity.draining or headers.get("connection") == "close"
                fields += [("Content-Type", "application/json"), ("Content-Length", str(len(body)))]
                if last:
                    fields.append(("Connection", "close"))
                session.stream.sendall(_head(f"{headers.get('x-echo-status', 200)} Echo", fields) + body)
            if last:
                return


def serve_http2(session: Session) -> None:
    """Serve HTTP/2 and unary gRPC calls, one request at a time."""
    connection = H2Connection(H2Configuration(client_side=False))
    connection.initiate_connection()
    requests = {}
    while data := session.stream.recv(65536):
        for event in connection.receive_data(data):
            if isinstance(event, events.RequestReceived):
                requests[event.stream_id] = wire.join_headers(event.headers)
            elif isinstance(event, events.DataReceived):
                connection.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, events.StreamEnded):
                _respond_http2(session, connection, event.stream_id, requests.pop(event.stream_id))
        session.stream.sendall(connection.data_to_send())


def dns_response(query: bytes) -> bytes:
    """Answer a DNS query with NOERROR and no records."""
    return query[:2] + b"\x85\x00" + query[4:]


def _respond_http2(session: Session, connection: H2Connection, stream_id: int, headers: dict[str, str]) -> None:
    grpc = headers.get("content-type", "").startswith("application/grpc")
    with session.respond(headers[":method"], headers[":path"], headers) as (fields, body):
        content_type = "application/grpc" if grpc else "application/json"
        connection.send_headers(stream_id, [(":status", "200"), ("content-type", content_type), *fields])
        connection.send_data(stream_id, wire.grpc_message(body) if grpc else body, end_stream=not grpc)
        if grpc:
            connection.send_headers(stream_id, [("grpc-status", "0")], end_stream=True)
        session.stream.sendall(connection.data_to_send())


def _serve_websocket(stream: socket.socket, reader: BufferedIOBase, key: str) -> None:
    fields = [("Upgrade", "websocket"), ("Connection", "Upgrade"), ("Sec-WebSocket-Accept", wire.websocket_accept(key))]
    stream.sendall(_head("101 Switching Protocols", fields))
    while frame := wire.read_websocket_frame(reader):
        stream.sendall(wire.websocket_frame(*frame))


def _discard_body(reader: BufferedIOBase, headers: dict[str, str]) -> None:
    if "transfer-encoding" in headers:
        while size := int(reader.readline(), 16):
            reader.read(size + 2)
        parse_headers(reader)
    else:
        reader.read(int(headers.get("content-length", 0)))


def _head(status: str, fields: list[tuple[str, str]]) -> bytes:
    return "\r\n".join([f"HTTP/1.1 {status}", *(f"{name}: {value}" for name, value in fields), "", ""]).encode()
