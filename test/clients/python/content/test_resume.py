"""A cut upload continues where it stopped."""

import os
import socket
import time
from base64 import b64encode
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread

import pytest
from blake3 import blake3
from lumeofs import Client, ClientConfig

MIB = 1 << 20
SLACK = 100_000


class Relay(BaseRequestHandler):
    """Passes on a little more than 1 MiB, and cuts the connection when the server has taken that."""

    def handle(self):
        proxy, left = self.server, MIB + SLACK
        with socket.create_connection(proxy.upstream) as upstream, suppress(OSError):
            Thread(target=self.respond, args=(upstream,), daemon=True).start()
            while left and (data := self.request.recv(left)):
                left -= len(data)
                proxy.sent += len(data)
                upstream.sendall(data)
            if not left:
                proxy.cuts += 1
                deadline = time.monotonic() + 120
                while proxy.offset() < proxy.cuts * MIB and time.monotonic() < deadline:
                    time.sleep(0.02)
            upstream.shutdown(socket.SHUT_RDWR)

    def respond(self, upstream):
        with suppress(OSError):
            while data := upstream.recv(MIB):
                self.request.sendall(data)


@pytest.mark.parametrize("compression", [False, True])
def test_more_cuts_than_retries(server, options, client, compression):
    content = os.urandom(4 * MIB)
    query = {"digest": {"sizeBytes": len(content), "blake3": b64encode(blake3(content).digest()).decode()}}
    with ThreadingTCPServer(("127.0.0.1", 0), Relay) as proxy:
        proxy.upstream = tuple(server.url.removeprefix("http://").split(":"))
        proxy.sent = proxy.cuts = 0
        proxy.offset = lambda: int(server.call("BlobService/GetUploadOffset", query).get("offset", 0))
        Thread(target=proxy.serve_forever, daemon=True).start()
        own = {"master_addrs": [f"127.0.0.1:{proxy.server_address[1]}"], "retry_count": 1, "compression": compression}
        with Client(ClientConfig(**options | own)) as cut_client:
            digest = cut_client.put(content)
        proxy.shutdown()
    assert proxy.cuts == 3 and proxy.sent < len(content) + 4 * SLACK
    assert client.get(digest) == content
