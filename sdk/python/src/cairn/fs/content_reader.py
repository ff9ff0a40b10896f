"""
Reads the immutable content that an info from `Catalog.content` names: a blob, or the chunks of a manifest.

Consecutive chunks arrive in one ranged request for the file, and each is verified by its BLAKE3 hash. A chunk of which
a read needs only little is read as a slice with its proof, concurrently. Without `verifies_ranges`, such a part
of a chunk or blob has no proof.
"""

from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing, suppress
from functools import partial
from itertools import groupby
from typing import NamedTuple

from ..blobs.node_cache import NodeCache
from ..blobs.read import read_blob, stream_blob
from ..download import Asked, download
from ..errors import CairnError, StorageError, referenced_content
from ..formats.digest import Digest, hash_of
from ..formats.subtree_hashes import GROUP_BYTES
from ..limits import HELD_BACK_BYTES_MAX, OVERREAD_BYTES_MIN, OVERREAD_DIVISOR, TRANSFERS_MAX
from ..manifest import children_of
from .infos import Info, digest_of

Sink = Callable[[bytes], object]


class _Chunk(NamedTuple):
    digest: Digest
    start: int
    end: int


class ContentReader:
    def __init__(self, nodes: NodeCache, verifies_ranges: bool) -> None:
        self._calls = nodes.calls
        self._nodes = nodes
        self._verifies_ranges = verifies_ranges
        self._read_blob = partial(read_blob, nodes.calls, verifies_range=verifies_ranges)

    async def read(self, info: Info, start: int | None, end: int | None) -> bytes:
        """The range is that of a Python slice."""
        start, end, _ = slice(start, end).indices(info["size"])
        if start >= end:
            return b""
        with referenced_content():
            if "digest" in info:
                data = await self._read_part(digest_of(info), start, end)
            else:
                data = await self._read_chunks(info, start, end)
        _check_size(len(data), end - start)
        return data

    async def read_blocks(self, info: Info, start: int, end: int) -> tuple[int, bytes]:
        """Extends a non-empty range to the blocks that its proofs need anyway. Returns their offset and their bytes."""
        end = min(end, info["size"])
        first, last = await self._blob_at(info, start), await self._blob_at(info, end - 1)
        start -= (start - first.start) % GROUP_BYTES
        return start, await self.read(info, start, min(end + (last.start - end) % GROUP_BYTES, last.end))

    async def _blob_at(self, info: Info, at: int) -> _Chunk:
        if "digest" in info:
            return _Chunk(digest_of(info), 0, info["size"])
        with referenced_content():
            chunks = [chunk async for leaf in self._leaves(hash_of(info["manifest"]), at, at + 1) for chunk in leaf]
        _check_size(len(chunks), 1)
        return chunks[0]

    async def copy(self, info: Info, write: Sink) -> None:
        """Streams all of the content. It is verified only once this has returned."""
        with referenced_content():
            if "digest" in info:
                return await self._copy_blob(digest_of(info), write)
            size = 0
            async for chunks in self._leaves(hash_of(info["manifest"]), 0, info["size"]):
                await self._copy_chunks(info, chunks, write)
                size += sum(chunk.digest.size for chunk in chunks)
        _check_size(size, info["size"])

    async def prefetch(self, info: Info) -> None:
        """Loads the root of a manifest, which concurrent reads would otherwise each request."""
        if "manifest" in info:
            with referenced_content():
                await self._nodes.get(hash_of(info["manifest"]))

    async def _read_part(self, digest: Digest, start: int, end: int) -> bytes:
        if (
            self._verifies_ranges
            and end - start < digest.size
            and not _is_sliced(start, end, _Chunk(digest, 0, digest.size))
        ):
            # The blob may be damaged outside the range.
            with suppress(StorageError):
                return (await self._read_blob(digest))[start:end]
        return await self._read_blob(digest, start, end)

    async def _read_chunks(self, info: Info, start: int, end: int) -> bytes:
        is_sliced = partial(_is_sliced, start, end)

        async def read_run(run: list[_Chunk]) -> list[bytes]:
            digest, at, _ = run[0]
            if is_sliced(run[0]):
                return [await self._read_blob(digest, max(0, start - at), min(end - at, digest.size))]
            pieces = []

            def keep(piece: bytes) -> None:
                nonlocal at
                pieces.append(piece[max(0, start - at) : max(0, end - at)])
                at += len(piece)

            await self._copy_chunks(info, run, keep)
            return pieces

        chunks = [chunk async for leaf in self._leaves(hash_of(info["manifest"]), start, end) for chunk in leaf]
        runs = [list(run) for _, run in groupby(chunks, lambda chunk: chunk if is_sliced(chunk) else None)]
        return b"".join(piece for pieces in await self._calls.map(read_run, runs, TRANSFERS_MAX) for piece in pieces)

    async def _leaves(
        self, node: bytes, start: int, end: int, at: int = 0, wanted_level: int | None = None
    ) -> AsyncGenerator[list[_Chunk]]:
        """Yields the chunks that overlap a range, for each leaf below the node whose content begins at `at`."""
        level, children = children_of(await self._nodes.get(node), wanted_level)
        chunks = []
        for child, size in children:
            if start < at + size and at < end:
                if level == 0:
                    chunks.append(_Chunk(Digest(child, size), at, at + size))
                else:
                    async for leaf in self._leaves(child, start, end, at, level - 1):
                        yield leaf
            at += size
        if chunks:
            yield chunks

    async def _copy_chunks(self, info: Info, chunks: Sequence[_Chunk], write: Sink) -> None:
        is_range = len(chunks) > 1 and all(chunk.digest.size <= HELD_BACK_BYTES_MAX for chunk in chunks)
        count = await self._try_range(info, chunks, write) if is_range else 0
        # The blobs outlast a file that was deleted while it is open, and their errors distinguish loss from damage.
        for chunk in chunks[count:]:
            await self._copy_blob(chunk.digest, write)

    async def _try_range(self, info: Info, chunks: Sequence[_Chunk], write: Sink) -> int:
        """Returns how many of the chunks it has verified and written."""
        start, end = chunks[0].start, chunks[-1].end
        pieces = download(self._calls, Asked(info["file_id"], info["version"], start, end - start))
        buffer, count = bytearray(), 0
        async with aclosing(pieces):
            with suppress(CairnError):
                async for piece in pieces:
                    buffer += piece
                    while count < len(chunks) and len(buffer) >= (size := chunks[count].digest.size):
                        data = bytes(memoryview(buffer)[:size])
                        if Digest.of(data) != chunks[count].digest:
                            return count
                        write(data)
                        del buffer[:size]
                        count += 1
        return count

    async def _copy_blob(self, digest: Digest, write: Sink) -> None:
        async with aclosing(stream_blob(self._calls, digest)) as pieces:
            async for piece in pieces:
                write(piece)


def _is_sliced(start: int, end: int, chunk: _Chunk) -> bool:
    """Whether a read leaves out so much of a chunk or blob that a proof costs less than the rest, and the hash of all."""
    return max(start - chunk.start, chunk.end - end) > max(OVERREAD_BYTES_MIN, (end - start) // OVERREAD_DIVISOR)


def _check_size(size: int, recorded: int) -> None:
    if size != recorded:
        raise StorageError("the content does not have its recorded size")
