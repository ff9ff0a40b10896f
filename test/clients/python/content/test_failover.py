"""A call that is not idempotent moves on from a server that has not started it."""

import asyncio
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import cairn
import pytest
from cairn.calls import data_of
from cairn.wire import Request


@contextmanager
def responding(status: int, body: bytes, reason: str = "") -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.send_response(status)
            self.send_header("content-length", str(len(body)))
            self.send_header("cairn-error-reason", reason)
            self.end_headers()
            self.wfile.write(body)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def send_once(first: str, is_replayable: bool) -> object:
    """Makes the call with a healthy server as the second address."""

    async def send(healthy: str) -> object:
        async with cairn.connect_async([first, healthy], connect_timeout=1) as client:
            calls = client._calls

            async def attempt(address: str) -> object:
                return await data_of(await calls._attempt(Request("POST", address, {}, None, False)))

            return await calls.retry(attempt, is_repeatable=False, is_replayable=is_replayable)

    with responding(200, b'{"data": "done"}') as healthy:
        return asyncio.run(send(healthy))


def test_a_frozen_server_is_left() -> None:
    # The kernel accepts the connection, and nothing responds to the handshake.
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        assert send_once(f"https://127.0.0.1:{frozen.getsockname()[1]}", is_replayable=False) == "done"


def test_only_an_unstarted_call_is_sent_again() -> None:
    refusal = b'{"code": 3001, "message": "no leader"}'
    with responding(503, refusal, "not_started") as cut_off:
        assert send_once(cut_off, is_replayable=True) == "done"
    with responding(503, refusal) as cut_off, pytest.raises(cairn.CairnError):
        send_once(cut_off, is_replayable=True)
