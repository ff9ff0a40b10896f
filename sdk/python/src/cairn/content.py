"""Adapts upload content (bytes, open files and streams) to parts that can be resent after a failure."""

import gzip
import io
import os
from collections.abc import AsyncGenerator, AsyncIterable, Iterable, Mapping
from typing import BinaryIO, Protocol, TypeIs

from .arguments import check_bytes, wrong_argument
from .errors import InvalidParameter
from .file_stamp import Stamp, reliable_stamp, stamp_of
from .limits import COMPRESS_BYTES_MIN, PART_BYTES, PIECE_BYTES
from .wire import Body, Wire

BlockingContent = bytes | bytearray | memoryview | BinaryIO | Iterable[bytes]
Content = BlockingContent | AsyncIterable[bytes]


class Truncated(InvalidParameter):
    """A file has become shorter than it was when its upload began."""


class Part(Protocol):
    """A section of the content that can be reread from any offset."""

    size: int

    def pieces(self, start: int, end: int) -> AsyncGenerator[bytes]: ...


class BytesPart:
    def __init__(self, content: bytes | bytearray | memoryview) -> None:
        self._bytes = check_bytes(content, "content")
        self._is_mutable = not isinstance(content, bytes)
        self.size = len(self._bytes)

    async def pieces(self, start: int, end: int) -> AsyncGenerator[bytes]:
        for at in range(start, end, PIECE_BYTES):
            yield bytes(self._bytes[at : min(end, at + PIECE_BYTES)])

    def rewind(self) -> None: ...

    def seek_end(self) -> None: ...

    async def watch(self) -> None: ...

    def may_have_changed(self) -> bool:
        return self._is_mutable

    def compressed(self, start: int, end: int) -> bytes | None:
        """Returns the gzip encoding, or None if that is not smaller."""
        if end - start < COMPRESS_BYTES_MIN:
            return None
        shorter = gzip.compress(self._bytes[start:end], 1)
        return shorter if len(shorter) < end - start else None


class FilePart:
    """A file from its current position to its end."""

    def __init__(self, file: BinaryIO, wire: Wire) -> None:
        self._file = file
        self._wire = wire
        self._stamp: Stamp | None = None
        self._begin = file.tell()
        self.size = file.seek(0, 2) - self._begin
        file.seek(self._begin)

    def rewind(self) -> None:
        """Restores the file's original position."""
        self._file.seek(self._begin)

    def seek_end(self) -> None:
        self._file.seek(self._begin + self.size)

    async def watch(self) -> None:
        """Notes the file's attributes, before its first read."""
        self._stamp = await self._wire.offload(lambda: reliable_stamp(self._file))

    def may_have_changed(self) -> bool:
        """Whether only another read can show that the file has not changed since `watch`."""
        return self._stamp is None or self._stamp != stamp_of(self._file)

    async def pieces(self, start: int, end: int) -> AsyncGenerator[bytes]:
        self._file.seek(self._begin + start)
        while start < end:
            piece = _piece(await self._wire.read(self._file, min(PIECE_BYTES, end - start)))
            if not piece:
                raise Truncated(f"the file was truncated during the upload: it ends at {start}")
            start += len(piece)
            yield piece


WholePart = BytesPart | FilePart


def open_path(path: os.PathLike[str]) -> BinaryIO:
    try:
        return open(path, "rb")
    except OSError as error:
        raise wrong_argument("content", f"cannot be read: {error}") from error


def check_content(content: object) -> None:
    """Raises `InvalidParameter` unless it is bytes, a binary file or a stream, whose pieces are checked later."""
    if isinstance(content, io.TextIOBase):
        raise wrong_argument("content", "is a file opened as text: open it with 'rb'")
    if isinstance(content, io.IOBase) and (content.closed or not content.readable()):
        raise wrong_argument("content", "is a file that is not open for reading: open it with 'rb'")
    is_stream = isinstance(content, (Iterable, AsyncIterable)) and not isinstance(
        content, (str, Mapping, set, frozenset)
    )
    if not _is_file(content) and not is_stream:
        check_bytes(content, "content")


def whole_part(content: Content, wire: Wire) -> WholePart | None:
    """Returns the content as one part, or None for a stream, which can be read only once."""
    check_content(content)
    if _is_file(content):
        return FilePart(content, wire) if _has_size(content) else None
    return BytesPart(content) if _has_buffer(content) else None


async def pieces_of(content: Content | os.PathLike[str], wire: Wire) -> AsyncGenerator[bytes]:
    """Streams all of the content, in a single pass."""
    if isinstance(content, os.PathLike):
        with open_path(content) as file:
            async for piece in pieces_of(file, wire):
                yield piece
    elif _is_file(content):
        while piece := _piece(await wire.read(content, PIECE_BYTES)):
            yield piece
    elif _has_buffer(content):
        whole = BytesPart(content)
        async for piece in whole.pieces(0, whole.size):
            yield piece
    elif isinstance(content, AsyncIterable):
        async for piece in content:
            yield _piece(piece)
    else:
        for piece in content:
            yield _piece(piece)


async def gathered(pieces: AsyncGenerator[bytes]) -> AsyncGenerator[BytesPart]:
    """Regroups the pieces into fixed-size parts, buffering one at a time."""
    part = bytearray()
    async for piece in pieces:
        rest = memoryview(piece)
        while len(rest) > 0:
            taken = rest[: PART_BYTES - len(part)]
            part += taken
            rest = rest[len(taken) :]
            if len(part) == PART_BYTES:
                yield BytesPart(part)
                part = bytearray()
    if part:
        yield BytesPart(part)


def body_of_part(part: Part, start: int, end: int) -> Body:
    return Body(end - start, lambda: part.pieces(start, end))


def _is_file(content: object) -> TypeIs[BinaryIO]:
    return hasattr(content, "read")


def _has_size(file: BinaryIO) -> bool:
    """Whether seeking gives the size. Pipes cannot seek, and devices and /proc files fail or appear empty."""
    try:
        begin = file.tell() if file.seekable() else None
        if begin is None:
            return False
        is_empty = file.seek(0, 2) <= begin
        has_more = is_empty and len(file.read(1)) > 0
        file.seek(begin)
    except AttributeError, OSError:
        return False
    return not has_more


def _has_buffer(content: object) -> TypeIs[bytes | bytearray | memoryview]:
    try:
        memoryview(content)  # type: ignore[arg-type]
    except TypeError, ValueError:
        return False
    return True


def _piece(piece: object) -> bytes:
    return piece if isinstance(piece, bytes) else bytes(check_bytes(piece, "a piece of content"))
