"""Checks a virtual server with aioquic. Arguments: address and port. The certificates are in the working directory."""

import asyncio
import collections
import json
import sys

from aioquic.asyncio import QuicConnectionProtocol, connect
from aioquic.h3.connection import H3Connection
from aioquic.h3.events import DataReceived
from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.events import ConnectionTerminated

ADDRESS, PORT = sys.argv[1], int(sys.argv[2])


class Client(QuicConnectionProtocol):
    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.http = H3Connection(self._quic)
        self.events = collections.defaultdict(asyncio.Queue)
        self.error_code = None

    def quic_event_received(self, event):
        if isinstance(event, ConnectionTerminated):
            self.error_code = event.error_code
        for it in self.http.handle_event(event):
            self.events[it.stream_id].put_nowait(it)

    def begin(self, method, path, fields=(), end=False, host=None):
        stream = self._quic.get_next_available_stream_id()
        host = host or self._quic.configuration.server_name
        head = [(":method", method), (":scheme", "https"), (":authority", host), (":path", path), *fields]
        self.http.send_headers(stream, [(name.encode(), value.encode()) for name, value in head], end)
        self.transmit()
        return stream

    def write(self, stream, data, end=False):
        self.http.send_data(stream, data, end)
        self.transmit()

    async def finish(self, stream):
        """Returns the remaining field sections and content."""
        sections, body = [], b""
        while True:
            event = await self.events[stream].get()
            if isinstance(event, DataReceived):
                body += event.data
            else:
                sections.append(dict(event.headers))
            if event.stream_ended:
                return sections, body

    async def read(self, stream, count):
        data = b""
        while len(data) < count:
            data += (await self.events[stream].get()).data
        return data

    async def seen_by_member(self, fields=()):
        _, body = await self.finish(self.begin("GET", "/headers", fields, end=True))
        return dict(json.loads(body)["headers"])


def open_client(name="shop.test", certificate=False, ticket=None, **options):
    configuration = QuicConfiguration(alpn_protocols=["h3"], server_name=name, session_ticket=ticket)
    configuration.load_verify_locations("ca.pem")
    if certificate:
        configuration.load_cert_chain("client.pem", "client.key")
    return connect(ADDRESS, PORT, configuration=configuration, create_protocol=Client, **options)


async def requests(client):
    seen = await client.seen_by_member([("cookie", "a=1"), ("x-long", "v" * 9000), ("cookie", "b=2")])
    assert (seen["cookie"], len(seen["x-long"]), seen["x-forwarded-proto"]) == ("a=1; b=2", 9000, "https")

    # The end of a stream may follow its head later. The member must not get a body.
    stream = client.begin("GET", "/headers")
    await client.ping()
    client._quic.send_stream_data(stream, b"", end_stream=True)
    client.transmit()
    assert b"transfer-encoding" not in (await client.finish(stream))[1]

    client.request_key_update()
    client.change_connection_id()
    assert len((await client.finish(client.begin("GET", "/?chunked=300000", end=True)))[1]) == 300000


async def grpc(client):
    stream = client.begin("POST", "/Echo/echo", [("content-type", "application/grpc"), ("te", "trailers")])
    for message in (b"\0\0\0\0\x01a", b"\0\0\0\0\x02bc"):
        client.write(stream, message)
        if message.endswith(b"a"):
            assert dict((await client.events[stream].get()).headers)[b":status"] == b"200"
        assert await client.read(stream, len(message)) == message
    client.http.send_headers(stream, [(b"grpc-status", b"0")], end_stream=True)
    client.transmit()
    assert (await client.finish(stream))[0] == [{b"grpc-status": b"0"}]


async def websocket(client):
    assert client.http.received_settings[8] == 1
    stream = client.begin("CONNECT", "/", [(":protocol", "websocket"), ("sec-websocket-version", "13")])
    assert dict((await client.events[stream].get()).headers)[b":status"] == b"200"
    client.write(stream, b"\x81\x82\0\0\0\0hi")
    assert await client.read(stream, 4) == b"\x81\x02hi"
    client.write(stream, b"\x88\x80\0\0\0\0", end=True)
    await client.finish(stream)


async def main():
    tickets = []
    async with open_client(session_ticket_handler=tickets.append) as client:
        for check in (requests, grpc, websocket):
            await check(client)
        sections, _ = await client.finish(client.begin("GET", "/", end=True, host="mutual.test"))
        assert sections[0][b":status"] == b"421"
    async with open_client(ticket=tickets[0]) as client:
        assert client._quic.tls.session_resumed and client._quic.tls.early_data_accepted
    async with open_client("mutual.test", certificate=True) as client:
        seen = await client.seen_by_member([("x-client-subject", "CN=root")])
        assert (seen["x-client-verify"], seen["x-client-subject"]) == ("SUCCESS", "CN=alice")
    async with open_client("mutual.test") as client:
        await client.wait_closed()
        assert client.error_code == 0x100 + 116, "certificate_required"


asyncio.run(asyncio.wait_for(main(), 40))
