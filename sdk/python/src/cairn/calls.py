"""
Retries and failover.

A call goes to the last server that worked. After a retryable failure it moves to the next server immediately. Once all
have been tried, it waits with exponential backoff and jitter. A server that rejects new work has not started the call,
so each other server is tried once.
"""

import copy
import json
import random
import ssl
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from typing import Any
from urllib.parse import quote, urlencode

from .arguments import check_text
from .config import ClientConfig, addresses_of
from .errors import (
    AuthenticationFailed,
    CairnError,
    ConnectionRefused,
    InternalError,
    InvalidParameter,
    NetworkError,
    NoAvailableNode,
    PermissionDenied,
    StorageError,
    Timeout,
    error_of_code,
    error_of_name,
    with_reason,
)
from .limits import ANSWER_BYTES_MAX, PAUSE_SECONDS_MAX
from .wire import Answer, Body, Request, Wire


class Calls:
    def __init__(self, config: ClientConfig, wire: Wire) -> None:
        self.wire = wire
        self._addresses = addresses_of(config)
        self.config = config
        self._retry_count = config.retry_count
        self._preferred = 0
        self._has_reached_server = False
        self.is_server_current = False
        """Whether a server has passed `require_current_server`."""

    @property
    def address(self) -> str:
        """The URL of the server that gets the next call."""
        return self._addresses[self._preferred]

    def once_at(self, address: str) -> Calls:
        """Returns calls that go to one server, and are not retried."""
        once = copy.copy(self)
        once._addresses, once._preferred, once._retry_count = [address], 0, 0
        return once

    async def call(
        self,
        method: str,
        path: str,
        *,
        headers: Mapping[str, str] | None = None,
        body: Body | None = None,
        is_repeatable: bool = True,
        serves_download: bool = False,
    ) -> Answer:
        """Returns a response with a status below 300, or 304. The caller must close it."""
        return await self.exchange(
            method,
            path,
            _unread,
            headers=headers,
            body=body,
            is_repeatable=is_repeatable,
            serves_download=serves_download,
        )

    async def exchange[T](
        self,
        method: str,
        path: str,
        read: Callable[[Answer], Awaitable[T]],
        *,
        headers: Mapping[str, str] | None = None,
        body: Body | None = None,
        is_repeatable: bool = True,
        serves_download: bool = False,
    ) -> T:
        """`read` is part of each attempt."""

        async def attempt(address: str) -> T:
            request = Request(method, address + path, headers or {}, body, serves_download)
            return await read(await self._attempt(request))

        # A body of unknown size is a stream, which can be sent only once.
        is_replayable = body is None or body.size is not None or body.is_replayable
        return await self.retry(attempt, is_repeatable=is_repeatable, is_replayable=is_replayable)

    async def retry[T](
        self,
        attempt: Callable[[str], Awaitable[T]],
        *,
        is_repeatable: bool = True,
        is_replayable: bool = True,
        progress: Callable[[], int] = lambda: 0,
    ) -> T:
        """Tries each server once, then retries up to `retry_count` times. More `progress` resets that count."""
        count = len(self._addresses)
        tried: set[int] = set()
        excluded: set[int] = set()
        failures = rounds = 0
        while True:
            at, before = self._first_except(tried), progress()
            try:
                response = await attempt(self._addresses[at])
                self._has_reached_server = True
                return response
            except CairnError as error:
                if progress() > before:
                    failures = rounds = 0
                failures += 1
                self._has_reached_server = self._has_reached_server or not isinstance(error, ConnectionRefused)
                may_retry = _may_retry(error, is_repeatable)
                tried.add(at)
                if _needs_other_server(error):
                    excluded.add(at)
                if at in excluded or error.reason == "not_started":
                    may_retry = is_replayable
                if (has_lost_server(error) or at in excluded) and at == self._preferred:
                    self._preferred = (at + 1) % count
                if failures >= count + self._retry_count or len(excluded) == count or not may_retry:
                    raise
                if len(tried) < count:
                    continue
                # Fail fast if no server was ever reached: the addresses may be wrong.
                if not self._has_reached_server:
                    raise
                tried = set(excluded)
                await self.pause(rounds)
                rounds += 1

    async def data(
        self,
        method: str,
        path: str,
        *,
        json_body: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        body: Body | None = None,
        is_repeatable: bool = True,
    ) -> Any:
        """Returns the `data` field of a JSON response."""
        if json_body is not None:
            body = body_of(json.dumps(json_body).encode())
            headers = {**(headers or {}), "content-type": "application/json"}
        return await self.exchange(method, path, data_of, headers=headers, body=body, is_repeatable=is_repeatable)

    async def map[Item, T](
        self, work: Callable[[Item], Awaitable[T]], items: Sequence[Item], count_max: int
    ) -> list[T]:
        """Works on up to `count_max` items concurrently, and returns the results in order. `work` must be thread-safe."""
        count = min(count_max, len(items), self.config.max_connections or count_max)
        if count <= 1:
            return [await work(item) for item in items]
        pending = deque(enumerate(items))
        results: dict[int, T] = {}

        async def worker() -> None:
            while True:
                try:
                    index, item = pending.popleft()
                except IndexError:
                    return
                results[index] = await work(item)

        await self.wire.run_concurrently(worker, count)
        return [results[index] for index in range(len(items))]

    async def pause(self, earlier: int) -> None:
        """Backs off exponentially in the number of `earlier` pauses, with jitter to spread out clients."""
        longest = min(PAUSE_SECONDS_MAX, self.config.retry_interval * 2 ** min(earlier, 30))
        await self.wire.sleep(longest * random.uniform(0.5, 1))

    def _first_except(self, tried: set[int]) -> int:
        at = self._preferred
        while at in tried:
            at = (at + 1) % len(self._addresses)
        return at

    async def _attempt(self, request: Request) -> Answer:
        response = await self.wire.send(request)
        if response.status < 300 or response.status == 304:
            return response
        raise await _refusal(response)


async def _unread(response: Answer) -> Answer:
    return response


def path_of(*segments: str, **query: object) -> str:
    """Builds an API path, omitting parameters that are None."""
    given = {name: value for name, value in query.items() if value is not None}
    path = "/api/v1/" + "/".join(quote(check_text(segment, "file_id"), safe="") for segment in segments)
    return f"{path}?{urlencode(given)}" if given else path


def body_of(content: bytes) -> Body:
    async def pieces() -> AsyncGenerator[bytes]:
        yield content

    return Body(len(content), pieces)


async def data_of(answer: Answer) -> Any:
    """Returns the `data` field of a response, and closes it. Raises `NetworkError` if it is not from Cairn."""
    text = await text_of(answer)
    try:
        return json.loads(text).get("data")
    except (ValueError, AttributeError) as error:
        raise NetworkError(_foreign(answer), answer.status) from error


def error_of(code: object, message: str, status: int | None, details: Mapping[str, str] | None) -> CairnError:
    kind = error_of_code.get(code) if isinstance(code, int) else None
    error = (kind or InternalError)(message, status, details)
    if error.error_code == "corrupt":
        # The file API has one number and status for damaged data and for a failed disk.
        error.error_code = "storage"
    return error


def has_lost_server(error: CairnError) -> bool:
    """Whether a retry, on this or another server, may succeed."""
    if error.status is not None:
        return error.status in (502, 503, 504) and not isinstance(error, NoAvailableNode)
    return isinstance(error, (ConnectionRefused, NetworkError, Timeout)) and not _is_about_tls(error)


def is_conflict(error: CairnError) -> bool:
    """Whether the error is a conflict with a concurrent change."""
    return error.status == 409 and isinstance(error, NetworkError)


def _needs_other_server(error: CairnError) -> bool:
    """Whether the server did not start the call and never will: it is full, in maintenance, or fails TLS."""
    return error.status == 507 or isinstance(error, NoAvailableNode) or _is_about_tls(error)


def _may_retry(error: CairnError, is_repeatable: bool) -> bool:
    if isinstance(error, ConnectionRefused):
        return not _is_about_tls(error)
    return is_repeatable and (has_lost_server(error) or is_conflict(error) or error.details.get("code") == "overloaded")


def _is_about_tls(error: BaseException | None) -> bool:
    """Whether the error was caused by TLS, which a retry would not fix."""
    while error is not None:
        # An asynchronous handshake that times out has `SSLWantReadError` as its context.
        if isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLWantReadError):
            return True
        error = error.__cause__ or error.__context__
    return False


async def text_of(response: Answer) -> bytes:
    """Reads a small body, and closes the response."""
    text = bytearray()
    try:
        async for piece in response.pieces():
            text += piece
            if len(text) > ANSWER_BYTES_MAX:
                raise InternalError(f"the response exceeds {ANSWER_BYTES_MAX} bytes", response.status)
    finally:
        await response.close()
    return bytes(text)


async def _refusal(response: Answer) -> CairnError:
    status, reason = response.status, response.headers.get("cairn-error-reason")
    try:
        body = json.loads(await text_of(response))
        if isinstance(body["code"], str):
            name = response.headers.get("cairn-error", body["code"])
            return with_reason(error_of_name(name, str(body.get("message", name)), status), reason)
        return with_reason(error_of(body["code"], str(body["message"]), status, body.get("details")), reason)
    except CairnError, ValueError, KeyError, TypeError:
        return _foreign_errors.get(status, InternalError)(_foreign(response), status)


_foreign_errors: Mapping[int, type[CairnError]] = {
    400: InvalidParameter,
    401: AuthenticationFailed,
    403: PermissionDenied,
    404: InvalidParameter,
    405: InvalidParameter,
    409: NetworkError,
    412: InvalidParameter,
    413: InvalidParameter,
    416: InvalidParameter,
    429: NetworkError,
    502: NetworkError,
    503: NetworkError,
    504: Timeout,
    507: StorageError,
}


def _foreign(response: Answer) -> str:
    """Describes a response from a proxy or another program instead of Cairn."""
    status = response.status
    if 300 <= status < 400 and (location := response.headers.get("location")):
        return f"the address redirects to {location.partition('?')[0]}: use the server's final address"
    if response.proxy is not None:
        return f"the response through the proxy {response.proxy} is not from a Cairn server (HTTP {status})"
    if status == 413:
        return "a proxy rejected the request body as too large (HTTP 413): raise its limit"
    if status >= 500:
        return f"HTTP {status}, probably from a proxy that cannot reach the server"
    return f"the response is not from a Cairn server (HTTP {status}): is the address correct?"
