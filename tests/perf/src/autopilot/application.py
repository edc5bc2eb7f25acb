"""Two WSGI applications that were not built to match the digital twin's model."""

import ctypes
import hashlib
import os
import random
import threading
from collections.abc import Callable

Environment = dict[str, object]
StartResponse = Callable[[str, list[tuple[str, str]]], object]

PGRES_TUPLES_OK = 2
local = threading.local()


def respond(start_response: StartResponse, status: str) -> list[bytes]:
    """Sends a short response."""
    start_response(status, [("Content-Length", "2")])
    return [b"ok"]


def compute(_: Environment, start_response: StartResponse) -> list[bytes]:
    """Hashes for a few milliseconds, and for four times as long in one request of ten."""
    data = b"seed"
    for _round in range(random.randint(2_000, 4_000) * (4 if random.random() < 0.1 else 1)):
        data = hashlib.sha256(data).digest()
    return respond(start_response, "200 OK")


def query(_: Environment, start_response: StartResponse) -> list[bytes]:
    """Aggregates a random range of a table, over a connection that each thread keeps."""
    if not hasattr(local, "libpq"):
        local.libpq = ctypes.CDLL("libpq.so.5")
        local.libpq.PQconnectdb.restype = local.libpq.PQexec.restype = ctypes.c_void_p
        local.connection = ctypes.c_void_p(local.libpq.PQconnectdb(os.environ["DATABASE"].encode()))
    first = random.randint(1, 150_000)
    last = first + random.randint(2_000, 14_000)
    text = f"SELECT customer, sum(amount) FROM orders WHERE id BETWEEN {first} AND {last} GROUP BY 1 ORDER BY 2 LIMIT 5"
    result = ctypes.c_void_p(local.libpq.PQexec(local.connection, text.encode()))
    is_ok = local.libpq.PQresultStatus(result) == PGRES_TUPLES_OK
    local.libpq.PQclear(result)
    return respond(start_response, "200 OK" if is_ok else "500 Internal Server Error")
