"""
The HTTP transport over httpx, in a blocking and an asynchronous version.

httpx exceptions are converted to `CairnError`s; `ConnectionRefused` means that no server can have received the
request. Connections are per process, so a client may be used after a fork.
"""

import os
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from time import sleep
from typing import Any, BinaryIO, Protocol

import anyio
import httpcore
import httpx

from .blocking import iterate
from .concurrency import Worker, raise_if_cancelled, run_in_tasks, run_in_threads
from .config import ClientConfig, addresses_of, authorization_of, tls_context_of
from .errors import CairnError, ConnectionRefused, InvalidParameter, NetworkError, Timeout
from .limits import DIRECT_BYTES_MIN, DIRECT_RANGE_BYTES_MIN, LIVENESS_PROBES_MAX, PIECE_BYTES
from .liveness import LivenessWatch
from .per_process import PerProcess
from .proxies import proxy_for
from .single_write import async_trace, trace


@dataclass(frozen=True)
class Body:
    """`pieces` can be called again for each attempt. A body of unknown `size` is sent in chunks."""

    size: int | None
    pieces: Callable[[], AsyncGenerator[bytes]]
    is_replayable: bool = False
    """It can be sent again although its size is unknown."""
    work_seconds: float = 0
    """How much longer than the timeout the server may be silent, while it works on this body."""
    is_slow: bool = False
    """The server may work on it for long. The request outlasts the timeout while the server passes a liveness probe."""


@dataclass(frozen=True)
class Request:
    method: str
    url: str
    headers: Mapping[str, str] = field(default_factory=dict)
    body: Body | None = None
    serves_download: bool = False
    """A download depends on this request. It uses a second connection pool, because downloads can exhaust the first."""


class Answer(Protocol):
    """An HTTP response. It must be closed."""

    @property
    def status(self) -> int: ...

    @property
    def headers(self) -> Mapping[str, str]: ...

    @property
    def proxy(self) -> str | None:
        """The host of the forward proxy that passed the request."""

    def pieces(self) -> AsyncGenerator[bytes]:
        """The body, decompressed."""

    async def close(self) -> None: ...


class Wire(Protocol):
    async def send(self, request: Request) -> Answer: ...

    async def read(self, file: BinaryIO, size: int) -> bytes: ...

    async def offload[T](self, work: Callable[[], T]) -> T:
        """Runs work that would block an event loop."""

    async def run_concurrently(self, worker: Worker, count: int) -> None:
        """Runs up to `count` copies. The first failure cancels the others."""

    async def sleep(self, seconds: float) -> None: ...

    async def close(self) -> None: ...


_failures = (httpx.TransportError, httpx.DecodingError, httpcore.TimeoutException, httpcore.NetworkError)


def _failure(error: Exception, url: str, proxy: str | None) -> CairnError:
    host = httpx.URL(url).netloc.decode() + ("" if proxy is None else f" (through the proxy {proxy})")
    if isinstance(error, (httpx.ConnectError, httpx.ConnectTimeout, httpx.ProxyError)):
        return ConnectionRefused(f"cannot reach {host}: {error or 'no response'}")
    if isinstance(error, (httpx.TimeoutException, httpcore.TimeoutException)):
        return Timeout(f"{host} is not responding")
    return NetworkError(f"the connection to {host} was interrupted: {error}")


def _headers(request: Request) -> dict[str, str]:
    size = None if request.body is None else request.body.size
    # httpx requests compression by default.
    return {"accept-encoding": "identity", **request.headers, **({} if size is None else {"content-length": str(size)})}


class _Settings:
    """The httpx settings that both wires share."""

    def __init__(self, config: ClientConfig) -> None:
        self.headers = authorization_of(config)
        self.verify = tls_context_of(config)
        # No pool timeout: a call waits for a free connection indefinitely.
        self.timeout = httpx.Timeout(config.timeout, connect=config.connect_timeout, pool=None)
        self.limits = httpx.Limits(
            max_connections=config.max_connections, max_keepalive_connections=config.max_connections
        )
        self._addresses = addresses_of(config)
        self._proxies = {_origin_of(address): proxy_for(address) for address in self._addresses}

    @contextmanager
    def sending(self, request: Request) -> Iterator[tuple[AsyncGenerator[bytes] | None, dict[str, float | None]]]:
        """Yields the body of a request and its extension `timeout`, and converts the errors of sending it."""
        body, usual, watch = request.body, self.timeout.read, None
        timeouts = self.timeout.as_dict()
        try:
            if body is None or usual is None:
                yield None if body is None else body.pieces(), timeouts
            elif not body.is_slow:
                yield body.pieces(), timeouts | dict.fromkeys(("read", "write"), usual + body.work_seconds)
            else:
                watch = LivenessWatch(usual, lambda: self._is_alive(request.url))
                timeouts["read"] = timeouts["write"] = (1 + LIVENESS_PROBES_MAX) * usual
                with watch:
                    yield watch.watched(body.pieces()), timeouts
                # httpcore looks this up again for the body of the response.
                timeouts["read"] = usual
        except httpx.TransportError as error:
            cause = httpx.ReadTimeout("") if watch is not None and watch.has_given_up else error
            raise _failure(cause, request.url, self.proxy_of(request.url)) from error

    def _is_alive(self, url: str) -> bool:
        """Blocks. Any status will do, except that of a proxy whose server is gone."""
        address = max((each for each in self._addresses if url.startswith(f"{each}/")), key=len)
        try:
            with (
                httpx.Client(**self.options(httpx.HTTPTransport)) as http,
                http.stream("GET", f"{address}/livez") as response,
            ):
                return response.status_code < 500
        except httpx.TransportError:
            return False

    def proxy_of(self, url: str) -> str | None:
        """The proxy's host, for messages."""
        proxy = self._proxies.get(_origin_of(url))
        return None if proxy is None else proxy.url.netloc.decode()

    def options(self, transport: Callable[..., object]) -> dict[str, Any]:
        """The arguments of an httpx client. With a transport of ours, httpx does not read the proxy variables."""

        def through(proxy: httpx.Proxy | None) -> object:
            return transport(verify=self.verify, limits=self.limits, proxy=proxy)

        mounts = {}
        for origin, proxy in self._proxies.items():
            try:
                mounts[origin] = None if proxy is None else through(proxy)
            except ImportError as error:
                message = f"the proxy {self.proxy_of(origin)} needs httpx[socks]: install that, or set NO_PROXY"
                raise InvalidParameter(message) from error
        return {"headers": self.headers, "timeout": self.timeout, "transport": through(None), "mounts": mounts}


def _origin_of(url: str) -> str:
    return "/".join(url.split("/", 3)[:3])


def _direct_bytes(response: httpx.Response, received: int) -> int:
    """
    Returns how many body bytes to read directly from the socket, or 0 to keep using httpx.

    httpx copies each byte several times, which halves download throughput. A direct read makes the connection unusable.
    """
    is_plain = response.http_version == "HTTP/1.1" and "content-encoding" not in response.headers
    left = int(response.headers.get("content-length", 0)) - received
    left_min = DIRECT_RANGE_BYTES_MIN if "range" in response.request.headers else DIRECT_BYTES_MIN
    return left if is_plain and "network_stream" in response.extensions and left >= left_min else 0


def _refuse_after_fork(pid: int) -> None:
    """Two processes that read one response would each get some of its bytes."""
    if os.getpid() != pid:
        raise InvalidParameter("this download began before a fork, and belongs to the parent process")


class _BlockingResponse:
    def __init__(self, response: httpx.Response, timeout: float, proxy: str | None) -> None:
        self.proxy = proxy
        self._response = response
        self._pid = os.getpid()
        self._timeout = timeout
        self.status = response.status_code
        self.headers: Mapping[str, str] = response.headers

    async def pieces(self) -> AsyncGenerator[bytes]:
        received = direct = 0
        # Keep a reference, because finalizing the iterator would close the connection.
        pieces = self._response.iter_bytes()
        try:
            for piece in pieces:
                raise_if_cancelled()
                received += len(piece)
                yield piece
                _refuse_after_fork(self._pid)
                direct = _direct_bytes(self._response, received)
                if direct > 0:
                    break
            while direct > 0:
                raise_if_cancelled()
                stream = self._response.extensions["network_stream"]
                piece = stream.read(min(direct, PIECE_BYTES), self._timeout)
                if not piece:
                    raise httpcore.ReadError(f"{direct} bytes are missing")
                direct -= len(piece)
                yield piece
                _refuse_after_fork(self._pid)
        except _failures as error:
            raise _failure(error, str(self._response.url), self.proxy) from error

    async def close(self) -> None:
        if os.getpid() == self._pid:
            self._response.close()


class BlockingWire:
    def __init__(self, config: ClientConfig) -> None:
        self._settings = _Settings(config)
        self._timeout = config.timeout

        def create() -> httpx.Client:
            return httpx.Client(**self._settings.options(httpx.HTTPTransport))

        self._pools = PerProcess(lambda: (create(), create()))

    async def send(self, request: Request) -> Answer:
        raise_if_cancelled()
        http = self._pools.get()[request.serves_download]
        with self._settings.sending(request) as (pieces, timeouts):
            prepared = http.build_request(
                request.method,
                request.url,
                headers=_headers(request),
                content=None if pieces is None else iterate(pieces),
                extensions={"trace": trace, "timeout": timeouts},
            )
            response = http.send(prepared, stream=True)
        return _BlockingResponse(response, self._timeout, self._settings.proxy_of(request.url))

    async def read(self, file: BinaryIO, size: int) -> bytes:
        raise_if_cancelled()
        return file.read(size)

    async def offload[T](self, work: Callable[[], T]) -> T:
        return work()

    async def run_concurrently(self, worker: Worker, count: int) -> None:
        run_in_threads(worker, count)

    async def sleep(self, seconds: float) -> None:
        sleep(seconds)  # noqa: ASYNC251

    async def close(self) -> None:
        for http in self._pools.get():
            http.close()


class _AsyncResponse:
    def __init__(self, response: httpx.Response, timeout: float, proxy: str | None) -> None:
        self.proxy = proxy
        self._response = response
        self._pid = os.getpid()
        self._timeout = timeout
        self.status = response.status_code
        self.headers: Mapping[str, str] = response.headers

    async def pieces(self) -> AsyncGenerator[bytes]:
        received = direct = 0
        # Keep a reference, because finalizing the iterator would close the connection.
        pieces = self._response.aiter_bytes()
        try:
            async for piece in pieces:
                received += len(piece)
                yield piece
                _refuse_after_fork(self._pid)
                direct = _direct_bytes(self._response, received)
                if direct > 0:
                    break
            while direct > 0:
                stream = self._response.extensions["network_stream"]
                piece = await stream.read(min(direct, PIECE_BYTES), self._timeout)
                if not piece:
                    raise httpcore.ReadError(f"{direct} bytes are missing")
                direct -= len(piece)
                yield piece
                _refuse_after_fork(self._pid)
        except _failures as error:
            raise _failure(error, str(self._response.url), self.proxy) from error

    async def close(self) -> None:
        if os.getpid() == self._pid:
            await self._response.aclose()


class WaitingWire:
    def __init__(self, config: ClientConfig) -> None:
        self._settings = _Settings(config)
        self._timeout = config.timeout

        def create() -> httpx.AsyncClient:
            return httpx.AsyncClient(**self._settings.options(httpx.AsyncHTTPTransport))

        self._pools = PerProcess(lambda: (create(), create()))

    async def send(self, request: Request) -> Answer:
        http = self._pools.get()[request.serves_download]
        with self._settings.sending(request) as (pieces, timeouts):
            prepared = http.build_request(
                request.method,
                request.url,
                headers=_headers(request),
                content=pieces,
                extensions={"trace": async_trace, "timeout": timeouts},
            )
            response = await http.send(prepared, stream=True)
        return _AsyncResponse(response, self._timeout, self._settings.proxy_of(request.url))

    async def read(self, file: BinaryIO, size: int) -> bytes:
        return await anyio.to_thread.run_sync(file.read, size)

    async def offload[T](self, work: Callable[[], T]) -> T:
        return await anyio.to_thread.run_sync(work)

    async def run_concurrently(self, worker: Worker, count: int) -> None:
        await run_in_tasks(worker, count)

    async def sleep(self, seconds: float) -> None:
        await anyio.sleep(seconds)

    async def close(self) -> None:
        for http in self._pools.get():
            await http.aclose()
