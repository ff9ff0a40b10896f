"""
Lets a slow request outlast the timeout while its server passes a liveness probe.

httpx cannot extend a timeout, so the request gets the longest one at once. A thread probes the server after each usual
timeout of silence, and shuts the request's socket down if that fails. This works for blocking and asynchronous requests.
"""

import socket
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from contextvars import ContextVar
from threading import Event, Lock, Thread
from time import monotonic
from typing import Any

_current: ContextVar[LivenessWatch | None] = ContextVar("liveness_watch", default=None)


def note_stream(stream: Any) -> None:
    """Tells the watch of the current request, if it has one, which of httpcore's streams carries it."""
    if (watch := _current.get()) is not None:
        watch.stream = stream


class LivenessWatch:
    """A context manager around the sending of one request, until the head of its response."""

    def __init__(self, timeout: float, is_alive: Callable[[], bool]) -> None:
        self.stream: Any = None
        self.has_given_up = False
        self._timeout = timeout
        self._is_alive = is_alive
        # None while the request waits for a connection, or for the caller's content.
        self._silent_since: float | None = None
        self._ended = Event()
        self._lock = Lock()

    def __enter__(self) -> None:
        Thread(target=self._watch, name="cairn-liveness", daemon=True).start()
        self._token = _current.set(self)

    def __exit__(self, *_: object) -> None:
        _current.reset(self._token)
        with self._lock:
            self._ended.set()

    async def watched(self, pieces: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
        """Passes on the request's body."""
        async with aclosing(pieces):
            async for piece in pieces:
                self._silent_since = monotonic()
                yield piece
                self._silent_since = None
            self._silent_since = monotonic()

    def _watch(self) -> None:
        delay = self._timeout
        while not self._ended.wait(delay):
            since, delay = self._silent_since, self._timeout
            if since is None:
                continue
            if (left := since + self._timeout - monotonic()) > 0:
                delay = left
            elif not self._is_alive() and self._silent_since == since:
                self._give_up()
                return

    def _give_up(self) -> None:
        with self._lock, suppress(OSError):
            if self._ended.is_set() or self.stream is None:
                return
            self.has_given_up = True
            # A duplicate, because the original may belong to an event loop, or have TLS state that another thread uses.
            original = self.stream.get_extra_info("socket")
            with socket.fromfd(original.fileno(), original.family, original.type) as duplicate:
                duplicate.shutdown(socket.SHUT_RDWR)
