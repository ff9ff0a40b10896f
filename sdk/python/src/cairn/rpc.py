"""
Calls the services of proto/cairn/v1 with the Connect protocol, over the same connections as the HTTP API.

All methods that the client uses are safe to repeat.
"""

import json
import struct
from collections.abc import AsyncGenerator, Callable
from compression import zstd
from contextlib import asynccontextmanager

from .calls import Calls, body_of, text_of
from .errors import NetworkError, error_of_name, with_reason
from .formats.protobuf import Message, field
from .limits import COMPRESS_BYTES_MIN
from .wire import Answer, Body

_ENVELOPE = struct.Struct(">BI")
_COMPRESSED, _END = 1, 2
_UNARY = {"content-type": "application/proto", "connect-protocol-version": "1"}
_STREAM = {"content-type": "application/connect+proto", "connect-protocol-version": "1"}


async def unary(calls: Calls, method: str, *fields: bytes, serves_download: bool = False) -> Message:
    request = b"".join(fields)
    shorter = await _compress(calls, request)
    headers = _UNARY if shorter is None else {**_UNARY, "content-encoding": "zstd"}
    body = body_of(shorter or request)
    path = f"/cairn.v1.{method}"
    return Message(
        await calls.exchange("POST", path, _read_body, headers=headers, body=body, serves_download=serves_download)
    )


class Listing:
    """A method with pages, and the numbers of the request's token, and of the response's items and token."""

    def __init__(self, method: str, token: int, items: int, next_token: int) -> None:
        self.method, self.token, self.items, self.next_token = method, token, items, next_token


async def paged(calls: Calls, listing: Listing, *fields: bytes) -> AsyncGenerator[Message]:
    """Yields the items of all pages."""
    token = ""
    while True:
        page = await unary(calls, listing.method, *fields, field(listing.token, token))
        for item in page.messages(listing.items):
            yield item
        token = page.text(listing.next_token)
        if not token:
            return


async def send_stream(
    calls: Calls,
    method: str,
    messages: Callable[[], AsyncGenerator[bytes]],
    work_seconds: float,
    is_repeatable: bool = True,
) -> Message:
    """Returns the last response message."""

    async def envelopes() -> AsyncGenerator[bytes]:
        async for message in messages():
            shorter = await _compress(calls, message)
            data = shorter or message
            yield _ENVELOPE.pack(0 if shorter is None else _COMPRESSED, len(data)) + data

    headers = dict(_STREAM)
    if calls.config.compression:
        headers |= {"connect-content-encoding": "zstd", "connect-accept-encoding": "identity"}
    body = Body(None, envelopes, is_replayable=True, work_seconds=work_seconds)
    path = f"/cairn.v1.{method}"
    return await calls.exchange("POST", path, _read_last, headers=headers, body=body, is_repeatable=is_repeatable)


@asynccontextmanager
async def hold(calls: Calls) -> AsyncGenerator[None]:
    """Asks the server not to collect the blobs that are stored or looked up meanwhile. It may refuse, or restart."""
    path, body = "/cairn.v1.RetentionService/HoldParts", body_of(_ENVELOPE.pack(0, 0))
    # The call occupies a connection, so it must not use the pool of the calls that it protects.
    response = await calls.call("POST", path, headers=_STREAM, body=body, serves_download=True)
    keepalives = response.pieces()
    try:
        async for _ in keepalives:
            break
        yield
    finally:
        await response.close()
        await keepalives.aclose()


async def _compress(calls: Calls, message: bytes) -> bytes | None:
    if not calls.config.compression or len(message) < COMPRESS_BYTES_MIN:
        return None
    shorter = await calls.wire.offload(lambda: zstd.compress(message))
    return shorter if len(shorter) < len(message) else None


async def _read_body(response: Answer) -> bytes:
    body = await text_of(response)
    if response.headers.get("content-type") not in (_UNARY["content-type"], _STREAM["content-type"]):
        raise NetworkError("the response is not from a Cairn server: is the address correct?", response.status)
    return body


async def _read_last(response: Answer) -> Message:
    body = await _read_body(response)
    last, at = b"", 0
    try:
        while True:
            flags, size = _ENVELOPE.unpack_from(body, at)
            at += _ENVELOPE.size + size
            if flags & _END:
                break
            last = body[at - size : at]
        end = json.loads(body[at - size : at])
        if "error" in end:
            [name] = end.get("metadata", {}).get("cairn-error", [end["error"]["code"]])
            [reason] = end.get("metadata", {}).get("cairn-error-reason", [None])
            raise with_reason(error_of_name(name, end["error"].get("message", name)), reason)
    except (struct.error, ValueError, KeyError, TypeError) as error:
        raise NetworkError("the response is truncated or malformed") from error
    return Message(last)
