"""Batch uploads (one multipart form) and downloads (one multipart response), streamed one file at a time."""

import json
import os
import re
import uuid
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from email.message import Message
from email.parser import BytesHeaderParser
from math import inf
from urllib.parse import quote

from .arguments import check_text, wrong_argument
from .calls import Calls, body_of, error_of, path_of
from .content import Content, check_content, pieces_of
from .errors import CairnError, InternalError, InvalidParameter, NetworkError, StorageError
from .limits import BATCH_FILES_MAX, BATCH_HEAD_BYTES_MAX, PIECE_BYTES
from .manifest import WANTS_MANIFEST, checked, foreign_content, manifest_named_by
from .wire import Answer, Body


@dataclass(frozen=True)
class DownloadedFile:
    """One file of a batch download, or its error."""

    file_id: str
    file_name: str = ""
    """The suggested download name: the last path segment of the file's name."""
    content: bytes = b""
    error: CairnError | None = None


async def upload_batch(
    calls: Calls,
    files: Sequence[tuple[str, Content | os.PathLike[str]]],
    if_exists: str,
    content_type: str | None = None,
) -> list[str | CairnError]:
    """Returns each file's id or error, in order."""
    _check_count(len(files))
    if not files:
        return []
    for name, content in files:
        check_text(name, "file_name")
        if not isinstance(content, os.PathLike):
            check_content(content)
        elif not os.access(content, os.R_OK):
            raise wrong_argument("content", f"cannot be read: {os.fspath(content)!r}")
    boundary = uuid.uuid4().hex
    heads = [_head(boundary, name, content_type or "application/octet-stream") for name, _ in files]

    async def form() -> AsyncGenerator[bytes]:
        for head, (_, content) in zip(heads, files):
            yield head
            async for piece in pieces_of(content, calls.wire):
                yield piece
            yield b"\r\n"
        yield f"--{boundary}--\r\n".encode()

    data = await calls.data(
        "POST",
        path_of("files", "batch", if_exists=if_exists),
        headers={"content-type": f"multipart/form-data; boundary={boundary}"},
        body=Body(None, form, is_slow=True),
        is_repeatable=False,
    )
    return [
        error_of(each["code"], each["message"], None, each.get("details"))
        if "data" not in each
        else str(each["data"]["file_id"])
        for each in data["results"]
    ]


async def download_batch(
    calls: Calls, file_ids: Sequence[str], bytes_max: float = inf
) -> AsyncGenerator[DownloadedFile]:
    """
    Yields the verified files in request order.

    Raises `NetworkError` if the response is interrupted, and `InvalidParameter` before its parts exceed `bytes_max`.
    """
    if isinstance(file_ids, str):
        raise wrong_argument("file_ids", "must be a list, not str")
    _check_count(len(file_ids))
    if not file_ids:
        return
    body = body_of(json.dumps({"file_ids": [check_text(each, "file_ids") for each in file_ids]}).encode())
    headers = {"content-type": "application/json", **WANTS_MANIFEST}
    response = await calls.call("POST", path_of("files", "batch", "download"), headers=headers, body=body)
    try:
        content_type = response.headers.get("content-type", "of no type")
        boundary = re.search(r'boundary="?([^";\s]+)', content_type)
        if boundary is None:
            raise foreign_content(content_type)
        parts = _Parts(response, f"--{boundary[1]}".encode(), bytes_max)
        for file_id in file_ids:
            yield await _file_of(calls, file_id, *await parts.next())
        await parts.end()
    finally:
        await response.close()


async def _file_of(calls: Calls, file_id: str, head: Message, content: bytes) -> DownloadedFile:
    if head["x-code"] != "0":
        error = json.loads(content)
        return DownloadedFile(file_id, error=error_of(error["code"], error["message"], None, error.get("details")))
    manifest = manifest_named_by(head["etag"], head["cairn-manifest"])
    if manifest is None:
        problem = "the file cannot be verified: its part of the batch names no manifest"
        return DownloadedFile(file_id, error=StorageError(problem))

    async def pieces() -> AsyncGenerator[bytes]:
        for at in range(0, len(content), PIECE_BYTES):
            yield content[at : at + PIECE_BYTES]

    try:
        async for _ in checked(calls, manifest, pieces()):
            pass
    except StorageError as damage:
        return DownloadedFile(file_id, error=damage)
    return DownloadedFile(file_id, head.get_filename("") or "", content)


class _Parts:
    """A multipart reader that relies on each part's Content-Length instead of scanning for the boundary."""

    def __init__(self, response: Answer, delimiter: bytes, bytes_max: float) -> None:
        self._pieces = response.pieces()
        self._delimiter = delimiter
        self._bytes_left = bytes_max
        self._buffer = bytearray()

    async def next(self) -> tuple[Message, bytes]:
        await self._expect(self._delimiter + b"\r\n")
        while (end := self._buffer.find(b"\r\n\r\n")) < 0:
            if len(self._buffer) > BATCH_HEAD_BYTES_MAX:
                raise InternalError("the headers of a batch part are too long")
            await self._read_more()
        head = BytesHeaderParser().parsebytes(await self._take(end + 4))
        size = int(head["content-length"])
        self._bytes_left -= size
        if self._bytes_left < 0:
            raise InvalidParameter("the files are too large for a batch")
        content = await self._take(size)
        await self._expect(b"\r\n")
        return head, content

    async def end(self) -> None:
        """Reads the closing boundary, which shows that the response is complete."""
        await self._expect(self._delimiter + b"--")
        # Reading to the end keeps the connection open for the next request.
        with suppress(CairnError):
            await self._take(BATCH_HEAD_BYTES_MAX)

    async def _expect(self, bytes_: bytes) -> None:
        if await self._take(len(bytes_)) != bytes_:
            raise InternalError("a part of the batch response does not match its Content-Length")

    async def _take(self, count: int) -> bytes:
        while len(self._buffer) < count:
            await self._read_more()
        taken = bytes(self._buffer[:count])
        del self._buffer[:count]
        return taken

    async def _read_more(self) -> None:
        async for piece in self._pieces:
            self._buffer += piece
            return
        raise NetworkError("the batch response was interrupted")


def _head(boundary: str, name: str, content_type: str) -> bytes:
    if not check_text(content_type, "content_type").isprintable():
        raise wrong_argument("content_type", "must not contain control characters")
    if "\r" in name or "\n" in name:
        raise InvalidParameter("a form cannot carry a name with line breaks: upload this file separately")
    if re.search(r"[\x00-\x1f\x7f]", name):
        parameter = f"filename*=UTF-8''{quote(name, safe='')}"
    else:
        escaped = re.sub(r'(["\\])', r"\\\1", name)
        parameter = f'filename="{escaped}"'
    lines = [
        f"--{boundary}",
        f'Content-Disposition: form-data; name="file"; {parameter}',
        f"Content-Type: {content_type}",
        # Signals that `%22` in the name is literal, not a browser's escape for a quote.
        "Content-Transfer-Encoding: binary",
    ]
    return ("\r\n".join(lines) + "\r\n\r\n").encode()


def _check_count(count: int) -> None:
    if count > BATCH_FILES_MAX:
        raise InvalidParameter(f"a batch is limited to {BATCH_FILES_MAX} files, but has {count}")
