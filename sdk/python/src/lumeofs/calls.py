"""
Calls that outlive the failures of servers.

A call goes to the server that answered last. If it fails on its way and may be made again, the next server is asked at
once; when all have been asked, there is a pause first, which doubles each time. A server that takes nothing new has not
begun with the call, and so the others are asked, each once.
"""

from __future__ import annotations

import json
import random
import ssl
from collections.abc import AsyncGenerator, Mapping
from typing import Any
from urllib.parse import quote, urlencode

from .arguments import check_text
from .config import ClientConfig, addresses_of
from .errors import (
    AuthenticationFailed,
    ConnectionRefused,
    InternalError,
    InvalidParameter,
    LumeoFSError,
    NetworkError,
    NoAvailableNode,
    PermissionDenied,
    StorageError,
    Timeout,
    error_of_code,
)
from .limits import ANSWER_BYTES_MAX, PAUSE_SECONDS_MAX
from .wire import Answer, Body, Request, Wire


class Calls:
    def __init__(self, config: ClientConfig, wire: Wire) -> None:
        self.wire = wire
        self._addresses = addresses_of(config)
        self._config = config
        self._preferred = 0
        self._has_met_one = False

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
        """
        Asks each server once, and then `retry_count` times again. An answer with a status below 300, or 304, which the caller
        must close.
        """
        count = len(self._addresses)
        asked: set[int] = set()
        useless: set[int] = set()
        failures = rounds = 0
        while True:
            at = self._first_but(asked)
            try:
                request = Request(method, self._addresses[at] + path, headers or {}, body, serves_download)
                answer = await self._answered(request)
                self._has_met_one = True
                return answer
            except LumeoFSError as error:
                failures += 1
                self._has_met_one = self._has_met_one or not isinstance(error, ConnectionRefused)
                may_repeat = _may_repeat(error, is_repeatable)
                asked.add(at)
                if _is_for_others(error):
                    useless.add(at)
                    # A body of unknown size is a stream, which can be sent only once.
                    may_repeat = body is None or body.size is not None
                if (has_lost_server(error) or at in useless) and at == self._preferred:
                    self._preferred = (at + 1) % count
                if failures >= count + self._config.retry_count or len(useless) == count or not may_repeat:
                    raise
                if len(asked) < count:
                    continue
                # If no server was ever reached, the addresses may be wrong.
                if not self._has_met_one:
                    raise
                asked = set(useless)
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
        """The `data` of an answer in JSON."""
        if json_body is not None:
            body = body_of(json.dumps(json_body).encode())
            headers = {"content-type": "application/json"}
        answer = await self.call(method, path, headers=headers, body=body, is_repeatable=is_repeatable)
        return await data_of(answer)

    async def pause(self, earlier: int) -> None:
        """Waits after a failure that `earlier` ones came before. Chance keeps clients apart that lost a server together."""
        longest = min(PAUSE_SECONDS_MAX, self._config.retry_interval * 2 ** min(earlier, 30))
        await self.wire.sleep(longest * random.uniform(0.5, 1))

    def _first_but(self, asked: set[int]) -> int:
        at = self._preferred
        while at in asked:
            at = (at + 1) % len(self._addresses)
        return at

    async def _answered(self, request: Request) -> Answer:
        answer = await self.wire.send(request)
        if answer.status < 300 or answer.status == 304:
            return answer
        raise await _refusal(answer)


def path_of(*segments: str, **query: object) -> str:
    """A path of the API. Parameters that are None are left out."""
    given = {name: value for name, value in query.items() if value is not None}
    path = "/api/v1/" + "/".join(quote(check_text(segment, "file_id"), safe="") for segment in segments)
    return f"{path}?{urlencode(given)}" if given else path


def body_of(content: bytes) -> Body:
    async def pieces() -> AsyncGenerator[bytes, None]:
        yield content

    return Body(len(content), pieces)


async def data_of(answer: Answer) -> Any:
    """The `data` of an answer, which is closed. Raises `NetworkError` for an answer of another program."""
    text = await text_of(answer)
    try:
        return json.loads(text).get("data")
    except (ValueError, AttributeError) as error:
        raise NetworkError(_foreign(answer.status), answer.status) from error


def error_of(code: object, message: str, status: int | None, details: Mapping[str, str] | None) -> LumeoFSError:
    kind = error_of_code.get(code) if isinstance(code, int) else None
    return (kind or InternalError)(message, status, details)


def has_lost_server(error: LumeoFSError) -> bool:
    """Whether another server, or the same one later, may answer."""
    if error.status is not None:
        return error.status in (502, 503, 504) and not isinstance(error, NoAvailableNode)
    return isinstance(error, (ConnectionRefused, NetworkError, Timeout)) and not _is_about_tls(error)


def is_conflict(error: LumeoFSError) -> bool:
    """Whether somebody else was faster."""
    return error.status == 409 and isinstance(error, NetworkError)


def _is_for_others(error: LumeoFSError) -> bool:
    """
    Whether only another server may do what this one has not begun with: it is full or in maintenance, or its certificate is
    wrong.
    """
    return error.status == 507 or isinstance(error, NoAvailableNode) or _is_about_tls(error)


def _may_repeat(error: LumeoFSError, is_repeatable: bool) -> bool:
    if isinstance(error, ConnectionRefused):
        return not _is_about_tls(error)
    return is_repeatable and (has_lost_server(error) or is_conflict(error))


def _is_about_tls(error: BaseException | None) -> bool:
    """Certificates do not change from one attempt to the next."""
    while error is not None:
        if isinstance(error, ssl.SSLError):
            return True
        error = error.__cause__ or error.__context__
    return False


async def text_of(answer: Answer) -> bytes:
    """All of a short body. Closes the response."""
    text = bytearray()
    try:
        async for piece in answer.pieces():
            text += piece
            if len(text) > ANSWER_BYTES_MAX:
                raise InternalError(f"an answer has more than {ANSWER_BYTES_MAX} bytes", answer.status)
    finally:
        await answer.close()
    return bytes(text)


async def _refusal(answer: Answer) -> LumeoFSError:
    status = answer.status
    try:
        body = json.loads(await text_of(answer))
        return error_of(body["code"], str(body["message"]), status, body.get("details"))
    except (LumeoFSError, ValueError, KeyError, TypeError):
        return _foreign_errors.get(status, InternalError)(_foreign(status), status)


_foreign_errors: Mapping[int, type[LumeoFSError]] = {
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


def _foreign(status: int) -> str:
    """Describes an answer that comes from something else at the address, or on the way to the server."""
    if status == 413:
        return "a proxy before the server takes no body so large (HTTP 413): raise its limit"
    if status >= 500:
        return f"HTTP {status}, as a proxy answers that cannot reach its server"
    return f"something answers, but not as a server of files does (HTTP {status}): is the address right?"
