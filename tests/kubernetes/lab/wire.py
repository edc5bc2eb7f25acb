"""Message formats that the echo servers and the clients share."""

import base64
import hashlib
from collections.abc import Iterable
from io import BufferedIOBase

TCP_GREETING = b"hello\n"


def join_headers(fields: Iterable[tuple[str | bytes, str | bytes]]) -> dict[str, str]:
    """Lowercase the names, and join the values of repeated fields with commas."""
    headers: dict[str, str] = {}
    for field in fields:
        name, value = (part.decode() if isinstance(part, bytes) else part for part in field)
        name = name.lower()
        headers[name] = f"{headers[name]},{value}" if name in headers else value
    return headers


def grpc_message(payload: bytes) -> bytes:
    """Add the prefix of an uncompressed gRPC message."""
    return b"\0" + len(payload).to_bytes(4) + payload


def websocket_accept(key: str) -> str:
    """Compute Sec-WebSocket-Accept (RFC 6455, section 4.2.2)."""
    return base64.b64encode(hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()).decode()


def websocket_frame(opcode: int, payload: bytes, mask: bytes = b"") -> bytes:
    """Encode a final frame of up to 125 bytes."""
    return bytes([0x80 | opcode, len(payload) | (0x80 if mask else 0)]) + mask + _masked(payload, mask)


def read_websocket_frame(reader: BufferedIOBase) -> tuple[int, bytes] | None:
    """Read the opcode and payload of a frame of up to 125 bytes, or None at the end of the stream."""
    head = reader.read(2)
    if len(head) < 2:
        return None
    mask = reader.read(4) if head[1] & 0x80 else b""
    return head[0] & 0x0F, _masked(reader.read(head[1] & 0x7F), mask)


def _masked(payload: bytes, mask: bytes) -> bytes:
    return bytes(byte ^ mask[index % 4] for index, byte in enumerate(payload)) if mask else payload
