"""The sockets of a simulated pod, with the ports and variables of the upstream echo image."""

import json
import logging
import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPException

from h2.exceptions import H2Error

from lab import echo
from lab.api import Ref
from lab.certificates import load_identity
from lab.wait import Failure, eventually, expect_equal

Handler = Callable[[echo.Session], None]


class Pod:
    """Listens on the pod's address, with one thread per connection."""

    def __init__(self, ref: Ref, address: str, image: str, environment: dict[str, str]) -> None:
        self.address = address
        self.activity = echo.Activity()
        self._identity = {"pod": ref.name, "namespace": ref.namespace}
        self._listeners: list[socket.socket] = []
        self._connections: set[socket.socket] = set()
        self._handshake = threading.local()
        context = self._tls_context(environment) if "TLS_SERVER_CERT" in environment else None
        if "coredns" in image:
            self._listen_udp(53, echo.dns_response)
        elif "UDP_ECHO_SERVER" in environment:
            self._listen_udp(8080, lambda _: json.dumps(self._identity).encode())
        elif "GRPC_ECHO_SERVER" in environment:
            self._listen(3000, echo.serve_http2)
        elif "TCP_ECHO_SERVER" in environment:
            self._listen(3000, echo.serve_tcp)
            if context:
                self._listen(8443, echo.serve_tcp, context)
        else:
            self._listen(3000, echo.serve_http1)
            self._listen(3001, echo.serve_http2)
            if context:
                context.set_alpn_protocols(["h2", "http/1.1"])
                self._listen(8443, echo.serve_http1, context)

    def drain(self, grace_s: float) -> None:
        """Refuse new connections, and let HTTP requests in flight finish within the grace period."""
        self.activity.draining = True
        _shut_down(self._listeners)
        with suppress(Failure):
            eventually(lambda: expect_equal("requests in flight", 0, len(self.activity.in_flight)), grace_s)

    def close(self) -> None:
        """Close all sockets."""
        _shut_down([*self._listeners, *self._connections])

    def _tls_context(self, environment: dict[str, str]) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        key = environment.get("TLS_SERVER_PRIVKEY") or environment["TLS_SERVER_PRIV_KEY"]
        load_identity(context, environment["TLS_SERVER_CERT"] + key)
        context.sni_callback = lambda _socket, name, _context: setattr(self._handshake, "sni", name)
        if ca := environment.get("TLS_CLIENT_CACERTS"):
            context.load_verify_locations(cadata=ca)
            context.verify_mode = ssl.CERT_OPTIONAL
        return context

    def _listen(self, port: int, handler: Handler, context: ssl.SSLContext | None = None) -> None:
        listener = socket.create_server((self.address, port), backlog=1024)
        self._listeners.append(listener)

        def accept() -> None:
            with listener, suppress(OSError):
                while True:
                    stream, _ = listener.accept()
                    threading.Thread(target=self._serve, args=(stream, handler, context), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()

    def _serve(self, stream: socket.socket, handler: Handler, context: ssl.SSLContext | None) -> None:
        try:
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            report: dict[str, object] = {**self._identity, "tls": context is not None}
            if context:
                stream = context.wrap_socket(stream, server_side=True)
                report["sni"] = getattr(self._handshake, "sni", None)
                if certificate := stream.getpeercert(binary_form=True):
                    report["certificate"] = ssl.DER_cert_to_PEM_cert(certificate)
                if stream.selected_alpn_protocol() == "h2":
                    handler = echo.serve_http2
            self._connections.add(stream)
            handler(echo.Session(stream, report, self.activity))
        except (OSError, ValueError, HTTPException, H2Error) as error:
            logging.info("connection to pod %s failed: %r", self._identity["pod"], error)
        finally:
            self._connections.discard(stream)
            stream.close()

    def _listen_udp(self, port: int, respond: Callable[[bytes], bytes]) -> None:
        listener = socket.socket(type=socket.SOCK_DGRAM)
        listener.bind((self.address, port))
        self._listeners.append(listener)

        def serve() -> None:
            with listener, suppress(OSError):
                while True:
                    data, peer = listener.recvfrom(65535)
                    if peer is None:
                        return
                    listener.sendto(respond(data), peer)

        threading.Thread(target=serve, daemon=True).start()


def _shut_down(sockets: list[socket.socket]) -> None:
    # Unlike close, shutdown wakes the thread that is blocked on the socket.
    for stream in sockets:
        with suppress(OSError):
            stream.shutdown(socket.SHUT_RDWR)
