"""
Downloads a file, resuming on a new connection after each interruption.

A cache or proxy may respond to a range request with the whole file or a different range, so the status and
Content-Range are always checked. A whole file is verified against its manifest.
"""

import re
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass, replace
from urllib.parse import urlencode

from .calls import Calls, has_lost_server, path_of
from .direct_route import DirectRoute
from .errors import CairnError, ConnectionRefused, InvalidParameter, NetworkError, StorageError
from .manifest import WANTS_MANIFEST, checked, foreign_content, manifest_named_by
from .named_files import id_of_name
from .wire import Answer


@dataclass(frozen=True)
class Asked:
    file_id: str
    version: int | None = None
    start: int = 0
    length: int | None = None
    """None reads to the end."""
    prefers_gzip: bool = False

    @property
    def end(self) -> int | None:
        return None if self.length is None else self.start + self.length

    @property
    def is_whole(self) -> bool:
        return self.start == 0 and self.length is None


async def download(calls: Calls, asked: Asked, by_name: DirectRoute | None = None) -> AsyncGenerator[bytes]:
    """With `by_name`, `asked.file_id` is the file's name. Raises `StorageError` for wrong bytes."""
    if asked.start < 0 or (asked.length or 0) < 0:
        raise InvalidParameter("the start and length of a range must not be negative")
    if asked.length == 0:
        if by_name is not None:
            await id_of_name(calls, asked.file_id)
        return
    asked, first = await (_open_by_id(calls, asked) if by_name is None else _open_by_name(calls, asked, by_name))
    pieces = _whole(calls, asked, first) if asked.is_whole else _resumed(calls, asked, first)
    async with aclosing(pieces):
        async for piece in pieces:
            yield piece


async def _open_by_id(calls: Calls, asked: Asked) -> tuple[Asked, Answer]:
    first = await _open(calls, asked, asked.start, None)
    return _pinned(asked, first) or asked, first


async def _open_by_name(calls: Calls, asked: Asked, route: DirectRoute) -> tuple[Asked, Answer]:
    async def direct(path: str) -> tuple[Asked, Answer] | None:
        query = "" if asked.version is None else "?" + urlencode({"version": asked.version})
        try:
            first = await _open(calls, asked, asked.start, None, path + query)
        except ConnectionRefused:
            raise
        except CairnError:
            # The fallback has the retries, and the errors of the file API.
            return None
        pinned = _pinned(asked, first)
        if pinned is not None and manifest_named_by(_tag_of(first)) is not None:
            return pinned, first
        await first.close()
        return None

    async def look_up() -> tuple[Asked, Answer]:
        return await _open_by_id(calls, replace(asked, file_id=await id_of_name(calls, asked.file_id)))

    return await route.use(asked.file_id, direct, look_up)


def _pinned(asked: Asked, response: Answer) -> Asked | None:
    """Asks for the version that the response names. None if a proxy has dropped the headers."""
    file_id, version = response.headers.get("x-file-id"), response.headers.get("cairn-file-version", "")
    return replace(asked, file_id=file_id, version=int(version)) if file_id and version.isdecimal() else None


async def _whole(calls: Calls, asked: Asked, first: Answer) -> AsyncGenerator[bytes]:
    manifest = manifest_named_by(first.headers.get("etag"), first.headers.get("cairn-manifest"))
    if manifest is None:
        # A proxy dropped the ETag, so the response does not identify its version.
        await first.close()
        info = await calls.data("GET", path_of("files", asked.file_id, "info", version=asked.version))
        manifest = manifest_named_by(info["manifest"])
        if manifest is None:
            raise StorageError("the download cannot be verified: does a proxy remove its ETag header?")
        asked = replace(asked, version=info["version"])
        first = await _open(calls, asked, 0, None)
    pieces = _resumed(calls, asked, first)
    try:
        async for piece in checked(calls, manifest, pieces):
            yield piece
    finally:
        await pieces.aclose()
        await first.close()


async def _resumed(calls: Calls, asked: Asked, first: Answer | None) -> AsyncGenerator[bytes]:
    at = asked.start
    tag: str | None = None
    while asked.end is None or at < asked.end:
        begun = at
        response = first or await _open(calls, asked, at, tag)
        first = None
        tag = tag or _tag_of(response)
        try:
            async for piece in wanted_range(response, at, asked.end):
                at += len(piece)
                yield piece
            return
        except CairnError as error:
            # Without an ETag, a resumed response might belong to different content.
            if not has_lost_server(error) or at == begun or tag is None:
                raise
        finally:
            await response.close()


async def _open(calls: Calls, asked: Asked, at: int, tag: str | None, direct_path: str | None = None) -> Answer:
    headers = dict(WANTS_MANIFEST) if asked.is_whole and at == 0 else {}
    if at > 0 or asked.end is not None:
        headers["range"] = f"bytes={at}-{'' if asked.end is None else asked.end - 1}"
    elif asked.prefers_gzip:
        # Only whole files are compressed, because ranges refer to uncompressed offsets.
        headers["accept-encoding"] = "gzip, identity;q=0.5"
    if tag is not None:
        headers["if-range"] = tag
    path = direct_path or path_of("files", asked.file_id, version=asked.version)
    response = await calls.call("GET", path, headers=headers, is_repeatable=direct_path is None)
    content_type = response.headers.get("content-type", "application/octet-stream")
    if not content_type.startswith("application/octet-stream") and manifest_named_by(_tag_of(response)) is None:
        await response.close()
        raise foreign_content(content_type)
    if tag is not None and _tag_of(response) != tag:
        await response.close()
        raise NetworkError("the file changed during the download", 409)
    return response


def _tag_of(response: Answer) -> str | None:
    """A weak ETag means the same content, compressed in transit."""
    tag = response.headers.get("etag")
    return None if tag is None else tag.removeprefix("W/")


async def wanted_range(response: Answer, start: int, end: int | None) -> AsyncGenerator[bytes]:
    """Yields the bytes from `start` to `end`, from a response with that range or the whole file."""
    at = _start_of(response, start, end)
    if "content-length" not in response.headers and response.headers.get("transfer-encoding") != "chunked":
        raise NetworkError("the response has no length or chunked encoding, so truncation cannot be detected")
    async for piece in response.pieces():
        wanted = piece[max(0, start - at) : None if end is None else max(0, end - at)]
        at += len(piece)
        if wanted:
            yield wanted
        # Reading a range to its end keeps the connection open for the next request.
        if end is not None and (at > end or (at == end and response.status == 200)):
            return
    if 0 < start and at <= start:
        raise InvalidParameter(f"offset {start} is past the end of the file, which has {at} bytes", 416)


def _start_of(response: Answer, start: int, end: int | None) -> int:
    """Returns the file offset of the response's first byte."""
    if response.status == 200:
        return 0
    content_range = response.headers.get("content-range", "")
    found = re.fullmatch(r"bytes (\d+)-(\d+)/(\d+|\*)", content_range)
    if response.status == 206 and found is not None:
        first, last, size = found.groups()
        wanted_end = int(last) + 1 if size == "*" else int(size)
        if int(first) == start and int(last) + 1 == min(wanted_end, end or wanted_end):
            return start
    raise StorageError(
        f"the response is not the requested range from byte {start}: status {response.status}, {content_range!r}"
    )
