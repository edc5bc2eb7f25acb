"""One server that stands in for all members. It speaks what its client does, and records each request."""

import contextlib
import re
import socket
import ssl
import struct
import threading
import zlib
from collections.abc import Callable
from dataclasses import dataclass, field
from io import BufferedReader
from pathlib import Path

from sandbox import DNS_PORT, ORIGIN_PORT, WORK

CERTIFICATE = WORK / "origin.pem"
SO_ORIGINAL_DST = 80
PROXY_V2 = b"\r\n\r\n\0\r\nQUIT\n"
BODY = b"<html><head></head><body>" + b"A page from the origin. " * 100 + b"</body></html>\n"
HEADERS = "Content-Type: text/html\r\nX-Powered-By: origin\r\n"
# The variables that an application depends on.
CGI_VARIABLES = re.compile(r"SCRIPT_FILENAME|REQUEST_URI|QUERY_STRING|REQUEST_METHOD|HTTP_(?!HOST|CONNECTION)")


@dataclass
class Arrival:
    """What a member got."""

    member: str
    # The PROXY protocol header and TLS.
    transport: str = ""
    target: str = ""
    headers: dict[str, str] = field(default_factory=dict)


def spawn(work: Callable[[], None]) -> None:
    """Runs `work` in a thread. A peer that goes away or sends nonsense ends only that thread."""

    def guarded() -> None:
        with contextlib.suppress(OSError, ValueError, IndexError, struct.error):
            work()

    threading.Thread(target=guarded, daemon=True).start()


def serve_udp(port: int, answer: Callable[[bytes], bytes]) -> None:
    """Answers datagrams."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(("127.0.0.1", port))

    def loop() -> None:
        while True:
            data, client = server.recvfrom(2048)
            server.sendto(answer(data), client)

    spawn(loop)


def serve_dns() -> None:
    """Gives every name one IPv4 address of its own."""

    def answer(query: bytes) -> bytes:
        end = query.index(b"\0", 12) + 5
        address = b"\xc6\x12" + struct.pack("!H", zlib.crc32(query[12 : end - 4].lower()) % 65000 + 256)
        is_address = query[end - 4 : end - 2] == b"\0\1"
        record = b"\xc0\x0c\0\1\0\1\0\0\1\0\0\4" + address if is_address else b""
        return query[:2] + b"\x85\x80\0\1\0" + bytes([is_address]) + b"\0\0\0\0" + query[12:end] + record

    serve_udp(DNS_PORT, answer)


def read_headers(stream: BufferedReader) -> dict[str, str]:
    """Reads header lines. Repeated headers are joined."""
    headers: dict[str, str] = {}
    while line := stream.readline().decode("latin-1").strip():
        name, _, value = line.partition(":")
        name = name.lower()
        headers[name] = f"{headers[name]}, {value.strip()}" if name in headers else value.strip()
    return headers


class Origin:
    """The members. `arrivals` has what they got, by the request's X-Probe header, and `checks` the other requests."""

    def __init__(self, text: str) -> None:
        self.arrivals: dict[str, Arrival] = {}
        self.checks: set[str] = set()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(CERTIFICATE)
        self.listen(socket.create_server(("127.0.0.1", ORIGIN_PORT), backlog=512))
        serve_udp(ORIGIN_PORT, lambda _: b"<<udp>>")
        for path in set(re.findall(r"(?:unix:|\bserver\s+\S+\s+(?:unix@)?)(/[\w./-]+)", text)):
            if not re.search(rf"bind\s+(unix@)?{re.escape(path)}", text):
                Path(path).parent.mkdir(parents=True, exist_ok=True)
                self.listen(socket.create_server(path, family=socket.AF_UNIX))
                Path(path).chmod(0o777)

    def listen(self, server: socket.socket) -> None:
        """Serves each connection in a thread."""

        def accept() -> None:
            connection = server.accept()[0]
            spawn(accept)
            with connection:
                self.serve(connection)

        spawn(accept)

    def serve(self, connection: socket.socket) -> None:
        """Finds out what the client speaks."""
        if connection.family == socket.AF_UNIX:
            member = str(connection.getsockname())
        else:
            port, address = struct.unpack("!2xH4s8x", connection.getsockopt(socket.SOL_IP, SO_ORIGINAL_DST, 16))
            member = f"{socket.inet_ntoa(address)}:{port}"
        if member.endswith(":3306"):
            return serve_mysql(connection, member)
        if member.endswith((":25", ":587", ":22")):
            connection.sendall(f"220 <<{member}>>\r\n".encode())
            while connection.recv(4096):
                connection.sendall(b"250 OK\r\n")
            return None
        transport = read_proxy_header(connection)
        if connection.recv(1, socket.MSG_PEEK) == b"\x16":
            connection, transport = self.tls.wrap_socket(connection, server_side=True), f"{transport} TLS"
        with connection, connection.makefile("rb") as stream:
            first = stream.peek(1)[:1]
            if first in (b"\0", b"\1"):
                variables = read_uwsgi(stream) if first == b"\0" else read_fastcgi(stream)
                kept = {
                    name.lower().removeprefix("http_").replace("_", "-"): value
                    for name, value in variables.items()
                    if CGI_VARIABLES.match(name)
                }
                self.arrivals[kept.get("x-probe", "")] = Arrival(member, transport, "", kept)
                return connection.sendall(cgi_response(is_fastcgi=first == b"\1"))
            while line := stream.readline().decode("latin-1"):
                if " HTTP/1." not in line:
                    return connection.sendall(f"<<{member}{transport}>>".encode())
                arrival = Arrival(member, transport, line.rsplit(" ", 1)[0], read_headers(stream))
                stream.read(int(arrival.headers.get("content-length", "0")))
                self.arrivals[arrival.headers.get("x-probe", "")] = arrival
                if "x-probe" not in arrival.headers:
                    self.checks.add(f"{member} {arrival.target}")
                closes = "HTTP/1.0" in line or "close" in arrival.headers.get("connection", "")
                connection.sendall(http_response(arrival, closes=closes))
                if closes:
                    break
        return None


def http_response(request: Arrival, *, closes: bool) -> bytes:
    """A page, or for a path that asks for it, a redirect to the host that the member was asked for."""
    status, headers = "200 OK", HEADERS
    if "redirect-me" in request.target:
        host = request.headers.get("host", "").split(",")[0]
        status, headers = "302 Found", f"{HEADERS}Location: http://{host}/moved\r\n"
    elif "fail-me" in request.target:
        status = "404 Not Found"
    headers += "Connection: close\r\n" if closes else ""
    head = f"HTTP/1.1 {status}\r\n{headers}Content-Length: {len(BODY)}\r\n\r\n".encode("latin-1")
    return head if request.target.startswith("HEAD ") else head + BODY


def read_proxy_header(connection: socket.socket) -> str:
    """Reads a PROXY protocol header if there is one, and returns its version and the client's address."""
    start = connection.recv(108, socket.MSG_PEEK)
    if start.startswith(b"PROXY "):
        words = connection.recv(start.index(b"\n") + 1).decode().split()
        return f" PROXY v1 {words[2:3]}"
    if start.startswith(PROXY_V2):
        header = connection.recv(16 + int.from_bytes(start[14:16]), socket.MSG_WAITALL)
        return f" PROXY v2 {list(header[16:20])}"
    return ""


def serve_mysql(connection: socket.socket, member: str) -> None:
    """Lets any user log in."""
    greeting = f"\x0a5.7.0-<<{member}>>\0\1\0\0\0".encode() + b"12345678\0\xff\xf7\x21\2\0\x08\0\x15" + bytes(10)
    greeting += b"123456789012\0mysql_native_password\0"
    connection.sendall(len(greeting).to_bytes(3, "little") + b"\0" + greeting)
    connection.recv(4096)
    connection.sendall(b"\7\0\0\2\0\0\0\2\0\0\0")
    connection.recv(4096)


def read_uwsgi(stream: BufferedReader) -> dict[str, str]:
    """Reads the variables of a uwsgi request."""
    data, texts = stream.read(int.from_bytes(stream.read(4)[1:3], "little")), []
    while data:
        length = int.from_bytes(data[:2], "little")
        texts.append(data[2 : 2 + length].decode("latin-1"))
        data = data[2 + length :]
    return dict(zip(texts[::2], texts[1::2], strict=True))


def read_fastcgi(stream: BufferedReader) -> dict[str, str]:
    """Reads a FastCGI request, and returns its variables."""
    data, kind, length, variables = b"", 0, 0, {}
    while (kind, length) != (5, 0):
        kind, length, padding = struct.unpack("!xBxxHBx", stream.read(8))
        record = stream.read(length + padding)[:length]
        data += record if kind == 4 else b""
    while data:
        lengths = []
        for _ in range(2):
            width = 4 if data[0] > 127 else 1
            lengths.append(int.from_bytes(data[:width]) & 0x7FFFFFFF)
            data = data[width:]
        variables[data[: lengths[0]].decode("latin-1")] = data[lengths[0] : sum(lengths)].decode("latin-1")
        data = data[sum(lengths) :]
    return variables


def cgi_response(*, is_fastcgi: bool) -> bytes:
    """A page, for FastCGI or uwsgi."""
    page = f"{HEADERS}Content-Length: {len(BODY)}\r\n\r\n".encode() + BODY
    if not is_fastcgi:
        return b"HTTP/1.1 200 OK\r\n" + page
    records = ((6, page), (6, b""), (3, bytes(8)))
    return b"".join(struct.pack("!BBHHxx", 1, kind, 1, len(data)) + data for kind, data in records)
