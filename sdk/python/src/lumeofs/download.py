"""
The bytes of a file, over as many connections as it takes: where one breaks, the next begins.

Caches and proxies may answer a question for a part with the whole file, or with what they have. So only what an answer
says about itself counts. A whole file is checked against its manifest.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator
from dataclasses import dataclass, replace

from .calls import Calls, has_lost_server, path_of
from .errors import InvalidParameter, LumeoFSError, NetworkError, StorageError
from .manifest import WANTS_MANIFEST, checked, foreign_content, manifest_named_by
from .wire import Answer


@dataclass(frozen=True)
class Asked:
    file_id: str
    version: int | None = None
    start: int = 0
    length: int | None = None
    """To the end without it."""
    prefers_gzip: bool = False

    @property
    def end(self) -> int | None:
        return None if self.length is None else self.start + self.length

    @property
    def is_whole(self) -> bool:
        return self.start == 0 and self.length is None


async def download(calls: Calls, asked: Asked) -> AsyncGenerator[bytes, None]:
    """Raises `NetworkError` if the file changes while it is read, and `StorageError` for wrong bytes."""
    if asked.start < 0 or (asked.length or 0) < 0:
        raise InvalidParameter("a part begins at 0 or later, and has no negative length")
    pieces = _whole(calls, asked) if asked.is_whole else _resumed(calls, asked, None)
    try:
        async for piece in pieces:
            yield piece
    finally:
        await pieces.aclose()


async def _whole(calls: Calls, asked: Asked) -> AsyncGenerator[bytes, None]:
    first = await _open(calls, asked, 0, None)
    manifest = manifest_named_by(first.headers.get("etag"), first.headers.get("cairn-manifest"))
    if manifest is None:
        # A proxy has dropped the entity tag, so the response does not say which version it is.
        await first.close()
        info = await calls.data("GET", path_of("files", asked.file_id, "info", version=asked.version))
        manifest = manifest_named_by(info.get("manifest"))
        if manifest is None:
            raise StorageError("the download cannot be checked: does a proxy remove its ETag header?")
        asked = replace(asked, version=info["version"])
        first = await _open(calls, asked, 0, None)
    pieces = _resumed(calls, asked, first)
    try:
        async for piece in checked(calls, manifest, pieces):
            yield piece
    finally:
        await pieces.aclose()
        await first.close()


async def _resumed(calls: Calls, asked: Asked, first: Answer | None) -> AsyncGenerator[bytes, None]:
    at = asked.start
    tag: str | None = None
    while asked.end is None or at < asked.end:
        begun = at
        answer = first or await _open(calls, asked, at, tag)
        first = None
        tag = tag or _tag_of(answer)
        try:
            async for piece in _wanted(answer, at, asked.end):
                at += len(piece)
                yield piece
            return
        except LumeoFSError as error:
            # Without a tag nobody knows whether the next answer is about the same bytes.
            if not has_lost_server(error) or at == begun or tag is None:
                raise
        finally:
            await answer.close()


async def _open(calls: Calls, asked: Asked, at: int, tag: str | None) -> Answer:
    headers = dict(WANTS_MANIFEST) if asked.is_whole and at == 0 else {}
    if at > 0 or asked.end is not None:
        headers["range"] = f"bytes={at}-{'' if asked.end is None else asked.end - 1}"
    elif asked.prefers_gzip:
        # Ranges count plain bytes, so only whole files are compressed.
        headers["accept-encoding"] = "gzip, identity;q=0.5"
    if tag is not None:
        headers["if-range"] = tag
    answer = await calls.call("GET", path_of("files", asked.file_id, version=asked.version), headers=headers)
    content_type = answer.headers.get("content-type", "application/octet-stream")
    if not content_type.startswith("application/octet-stream") and manifest_named_by(_tag_of(answer)) is None:
        await answer.close()
        raise foreign_content(content_type)
    if tag is not None and _tag_of(answer) != tag:
        await answer.close()
        raise NetworkError("the file has changed while it was read", 409)
    return answer


def _tag_of(answer: Answer) -> str | None:
    """A weak tag means the same content, compressed on the way."""
    tag = answer.headers.get("etag")
    return None if tag is None else tag.removeprefix("W/")


async def _wanted(answer: Answer, start: int, end: int | None) -> AsyncGenerator[bytes, None]:
    """The bytes from `start` to `end`, out of an answer that is that part or the whole file."""
    at = _start_of(answer, start, end)
    if "content-length" not in answer.headers and answer.headers.get("transfer-encoding") != "chunked":
        raise NetworkError("something on the way sends a file without saying where it ends")
    async for piece in answer.pieces():
        wanted = piece[max(0, start - at) : None if end is None else max(0, end - at)]
        at += len(piece)
        if wanted:
            yield wanted
        if end is not None and at >= end:
            return
    if 0 < start and at <= start:
        raise InvalidParameter(f"the file has {at} bytes, and none from {start} on", 416)


def _start_of(answer: Answer, start: int, end: int | None) -> int:
    """Where the answer begins."""
    if answer.status == 200:
        return 0
    said = answer.headers.get("content-range", "")
    found = re.fullmatch(r"bytes (\d+)-(\d+)/(\d+|\*)", said)
    if answer.status == 206 and found is not None:
        first, last, size = found.groups()
        wanted_end = int(last) + 1 if size == "*" else int(size)
        if int(first) == start and int(last) + 1 == min(wanted_end, end or wanted_end):
            return start
    raise StorageError(f"the answer is not the part asked for, from byte {start} on: status {answer.status}, {said!r}")
