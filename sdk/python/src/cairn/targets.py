"""Where a download goes: into memory, or into an open file."""

import io
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import BinaryIO

from .arguments import wrong_argument
from .limits import WRITE_BATCH_BYTES
from .wire import Wire


async def joined(pieces: AsyncGenerator[bytes]) -> bytes:
    # Unlike a join, this does not hold the content twice.
    content = io.BytesIO()
    async for piece in pieces:
        content.write(piece)
    return content.getvalue()


async def write_pieces(pieces: AsyncGenerator[bytes], file: BinaryIO, wire: Wire) -> int:
    """Returns the number of bytes, and closes `pieces`."""
    size = written = 0
    batch: list[bytes] = []

    def write_batch() -> None:
        for piece in batch:
            _write_all(file, piece)
        batch.clear()

    async with aclosing(pieces):
        if not _is_writable(file):
            raise wrong_argument("to", "must be a file that is opened with 'wb'")
        async for piece in pieces:
            batch.append(piece)
            size += len(piece)
            if size - written >= WRITE_BATCH_BYTES:
                await wire.offload(write_batch)
                written = size
        await wire.offload(write_batch)
    return size


def _is_writable(file: object) -> bool:
    if isinstance(file, io.IOBase):
        return not isinstance(file, io.TextIOBase) and not file.closed and file.writable()
    return hasattr(file, "write")


def _write_all(file: BinaryIO, piece: bytes) -> None:
    count = file.write(piece)
    # Only an unbuffered file may take a part.
    while isinstance(file, io.RawIOBase) and count != len(piece):
        if not count:
            raise BlockingIOError("the file takes no more bytes")
        piece = piece[count:]
        count = file.write(piece)
