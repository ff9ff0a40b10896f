"""
Sends the head and the body of a short upload in one write, so that the server wakes up once.

httpcore writes them separately, and httpx has no setting for its streams. These callbacks for the `trace` extension
therefore wrap the `write` of each new connection, and mark the heads that it may hold back until the body follows.
"""

from contextvars import ContextVar
from typing import Any

from .limits import SINGLE_WRITE_BYTES_MAX
from .liveness import note_stream

_body_follows = ContextVar("body_follows", default=False)


def trace(event: str, info: dict[str, Any]) -> None:
    if event.endswith((".connect_tcp.complete", ".start_tls.complete")):
        _wrap_write(info["return_value"])
    elif event.startswith("http11.send_request_headers."):
        _body_follows.set(event.endswith(".started") and _is_short_upload(info["request"]))


async def async_trace(event: str, info: dict[str, Any]) -> None:
    trace(event, info)


def _is_short_upload(request: Any) -> bool:
    sizes = (int(value) for name, value in request.headers if name.lower() == b"content-length")
    return request.method == b"PUT" and 0 < next(sizes, 0) <= SINGLE_WRITE_BYTES_MAX


def _wrap_write(stream: Any) -> None:
    write, held = stream.write, b""

    def joined_write(buffer: bytes, timeout: float | None = None) -> Any:
        nonlocal held
        note_stream(stream)
        ready, held = (b"", buffer) if _body_follows.get() else (held + buffer, b"")
        # An empty write sends nothing, and gives an asynchronous caller something to await.
        return write(ready, timeout)

    stream.write = joined_write
