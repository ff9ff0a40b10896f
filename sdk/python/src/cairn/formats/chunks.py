"""Content-defined chunking with the server's parameters."""

from itertools import repeat
from typing import NamedTuple

from pyfastcdc import FastCDC

from .digest import Digest


class Chunking(NamedTuple):
    """The arguments of a `Cutter`."""

    chunk_bytes: int
    is_fixed: bool


class Cutter:
    """Splits a stream with FastCDC 2020, or at a fixed size. The result does not depend on the sizes of the pieces."""

    def __init__(self, chunk_bytes: int, is_fixed: bool = False) -> None:
        self._cdc = None if is_fixed else FastCDC(chunk_bytes, normalized_chunking=2)
        self._bytes_max = chunk_bytes if self._cdc is None else self._cdc.max_size
        self._pieces: list[bytes | memoryview] = []
        self._bytes = 0

    def feed(self, piece: bytes | memoryview) -> list[memoryview]:
        """Returns the next chunks whose ends cannot depend on later bytes."""
        self._pieces.append(piece)
        self._bytes += len(piece)
        # The rest of each cut is copied and scanned again, so a cut should cover several chunks.
        return self._cut(self._bytes_max) if self._bytes >= 4 * self._bytes_max else []

    def finish(self) -> list[memoryview]:
        return self._cut(1) if self._bytes > 0 else []

    def _cut(self, rest_min: int) -> list[memoryview]:
        rest = memoryview(b"".join(self._pieces))
        lengths = repeat(self._bytes_max) if self._cdc is None else (chunk.length for chunk in self._cdc.cut_buf(rest))
        chunks = []
        while len(rest) >= rest_min:
            length = next(lengths)
            chunks.append(rest[:length])
            rest = rest[length:]
        self._pieces, self._bytes = [rest], len(rest)
        return chunks


class Chunker:
    """Like `Cutter` with FastCDC, but returns the digests of the chunks."""

    def __init__(self, average_bytes: int) -> None:
        self._cutter = Cutter(average_bytes)

    def feed(self, piece: bytes | memoryview) -> list[Digest]:
        return [Digest.of(chunk) for chunk in self._cutter.feed(piece)]

    def finish(self) -> list[Digest]:
        return [Digest.of(chunk) for chunk in self._cutter.finish()]
