"""Content-defined chunking with the server's parameters."""

from __future__ import annotations

from pyfastcdc import FastCDC

from .digest import Digest


class Chunker:
    """Splits a stream with FastCDC 2020. The result does not depend on the sizes of the pieces."""

    def __init__(self, average_bytes: int) -> None:
        self._cutter = FastCDC(average_bytes, normalized_chunking=2)
        self._rest = b""

    def feed(self, piece: bytes) -> list[Digest]:
        """Returns the next chunks whose ends cannot depend on later bytes."""
        self._rest += piece
        return self._cut(self._cutter.max_size)

    def finish(self) -> list[Digest]:
        return self._cut(1)

    def _cut(self, rest_min: int) -> list[Digest]:
        last_start = len(self._rest) - rest_min
        if last_start < 0:
            return []
        chunks = [Digest.of(chunk.data) for chunk in self._cutter.cut_buf(self._rest) if chunk.offset <= last_start]
        self._rest = self._rest[sum(chunk.size for chunk in chunks) :]
        return chunks
