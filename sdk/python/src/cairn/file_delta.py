"""
Uploads a version of a file as its changes, planned in one pass over the content.

A chunk that the base has stored is reused. Each run of other chunks, a gap, is cut into transfer chunks, which are
compared with those of the base's unused chunks alone.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from functools import partial
from itertools import accumulate

from blake3 import blake3

from . import limits
from .blobs.chunk_lists import Row, average_for, list_page, list_ranges, looks_unrelated, row_of
from .blobs.delta import Plan, Step, assemble, plan_delta
from .blobs.write import digest_of
from .calls import Calls
from .content import Part, WholePart
from .errors import CairnError, InvalidParameter, StorageError
from .formats.chunks import Chunker, Cutter
from .formats.digest import Digest, encode_digest
from .formats.protobuf import Message, field

_LOST_HASH = bytes(16)


async def try_file_delta(calls: Calls, content: WholePart, base: bytes, target: bytes) -> Message | None:
    """
    Like `try_delta`, for a file whose base is a manifest.

    Raises if the content changes, because a whole upload would then store the new content at the old size.
    """
    watched = _WatchedPart(content)
    with suppress(CairnError):
        if not await looks_unrelated(calls, content, base):
            plan, digest_field = await _plan(calls, watched, base)
            copied = sum(step.length for step in plan.steps if step.base_start is not None)
            if copied * limits.DELTA_RATIO_MAX >= content.size:
                return await assemble(calls, content, None, base, target + digest_field, plan.steps, 0, watched.check)
    await watched.check()
    return None


class _WatchedPart:
    """Hashes one pass over the content, to detect a later change. The server cannot, because most is never sent."""

    def __init__(self, content: WholePart) -> None:
        self.size = content.size
        self._content = content
        self._hasher = blake3()
        self._is_read = False
        self._has_changed: bool | None = None

    async def pieces(self, start: int, end: int) -> AsyncGenerator[bytes, None]:
        async for piece in self._content.pieces(start, end):
            self._is_read = True
            self._hasher.update(piece)
            yield piece

    def digest(self) -> Digest:
        return Digest(self._hasher.digest(), self.size)

    async def check(self) -> None:
        """Reads the content at most once, so a retry is quick if the server has stopped waiting for that."""
        if self._is_read and self._has_changed is None and self._content.may_have_changed():
            try:
                self._has_changed = await digest_of(self._content) != self.digest()
            except InvalidParameter:
                # The file was truncated.
                self._has_changed = True
        if self._has_changed:
            mismatch = InvalidParameter("the content changed during the upload")
            mismatch.error_code = "digest_mismatch"
            raise mismatch


async def _plan(calls: Calls, content: _WatchedPart, base: bytes) -> tuple[Plan, bytes]:
    """Reads the content once. Also returns the field of the header by which the server verifies the result."""
    try:
        stored, cutter = await _list_stored(calls, base)
    except InvalidParameter:
        # The server is too old to list stored chunks, or their sizes do not allow it.
        plan = await plan_delta(calls, content, base)
        return plan, field(1, encode_digest(content.digest()))
    average = average_for(content.size)
    comparison = _Comparison(stored, average)
    digest = await _hash_chunks(calls, content, cutter, comparison.add)
    ranges = comparison.ranges_to_list()
    windows = _sample_of(ranges, average)
    offsets: dict[Row, int] = {}
    # If the server finds damage in the ranges, the stored chunks are still of use.
    with suppress(StorageError):
        if comparison.resembles(await list_ranges(calls, base, average, windows), len(windows)):
            offsets = await list_ranges(calls, base, average, ranges)
    return comparison.plan(content.size, offsets), field(7, encode_digest(digest))


def _sample_of(ranges: list[range], average: int) -> list[range]:
    """Spreads windows evenly over the ranges. Returns none if the ranges are too short to need a sample."""
    size, window = sum(map(len, ranges)), limits.SAMPLE_WINDOW_CHUNKS * average
    stride = max(limits.RANGE_SAMPLE_RATIO_MIN * window, size // limits.RANGE_WINDOWS_MAX)
    if size < limits.RANGE_WINDOWS_MIN * stride:
        return []
    windows: list[range] = []
    skipped = stride // 2
    for one in ranges:
        windows += (range(at, min(at + window, one.stop)) for at in one[skipped::stride])
        skipped = (skipped - len(one)) % stride
    return windows


async def _list_stored(calls: Calls, base: bytes) -> tuple[list[Row], Cutter]:
    """Returns the stored chunks of the base, and how the server cuts a new file."""
    stored: list[Row] = []
    at = 0
    while len(stored) <= limits.STORED_CHUNKS_MAX:
        rows, page = await list_page(calls, base, field(3, at))
        stored += rows
        at += sum(length for length, _ in rows)
        chunk_bytes = page.integer(4) or page.integer(5)
        if not rows or not limits.DELTA_CHUNK_BYTES_MIN <= chunk_bytes <= 4 * limits.DELTA_CHUNK_BYTES_MAX:
            break
        if at >= page.integer(2):
            return stored, Cutter(chunk_bytes, is_fixed=page.has(5))
    raise StorageError("the base has no usable chunk list")


async def _hash_chunks(
    calls: Calls, content: Part, cutter: Cutter, on_chunk: Callable[[memoryview, Row], None]
) -> Digest:
    """Returns the content's size, with the hash of its chunks' hashes."""
    hasher = blake3()

    def take(piece: bytes | None) -> None:
        for chunk in cutter.finish() if piece is None else cutter.feed(piece):
            digest = Digest.of(chunk)
            hasher.update(digest.hash)
            on_chunk(chunk, row_of(digest))

    async for piece in content.pieces(0, content.size):
        await calls.wire.offload(partial(take, piece))
    await calls.wire.offload(partial(take, None))
    return Digest(hasher.digest(), content.size)


class _Comparison:
    def __init__(self, stored: list[Row], average: int) -> None:
        self._stored = stored
        self._starts = list(accumulate((length for length, _ in stored), initial=0))
        self._indexes = {row: index for index, row in reversed(list(enumerate(stored)))}
        self._budget = self._starts[-1] * limits.DELTA_COPY_FACTOR_MAX
        self._gap = Chunker(average)
        self._gap_bytes = 0
        self._next = 0
        # The content in order: a transfer chunk of a gap, or the index of a stored chunk.
        self._parts: list[Row | int] = []

    def add(self, chunk: memoryview, row: Row) -> None:
        # Trying the next chunk first keeps a run of identical chunks in one step.
        index = self._next if self._stored[self._next : self._next + 1] == [row] else self._indexes.get(row)
        if index is None or len(chunk) > self._budget:
            self._parts += map(row_of, self._gap.feed(chunk))
            self._gap_bytes += len(chunk)
            return
        self._parts += [*map(row_of, self._gap.finish()), index]
        self._budget -= len(chunk)
        self._next = index + 1

    def ranges_to_list(self) -> list[range]:
        """The intact parts of the base that are not reused, up to a multiple of the size of the gaps."""
        used = {self._stored[part] for part in self._parts if isinstance(part, int)}
        left = self._gap_bytes * limits.DELTA_RATIO_MAX
        ranges: list[range] = []
        for row, start in zip(self._stored, self._starts):
            if left > 0 and row not in used and row[1] != _LOST_HASH:
                first = ranges.pop().start if ranges and ranges[-1].stop == start else start
                ranges.append(range(first, start + row[0]))
                left -= row[0]
        return ranges

    def resembles(self, sample: dict[Row, int], window_count: int) -> bool:
        """Whether the gaps have enough chunks of a sample to justify listing all ranges."""
        return len(sample.keys() & self._parts) * limits.WINDOWS_PER_MATCH_MAX >= window_count

    def plan(self, size: int, offsets: dict[Row, int]) -> Plan:
        self._parts += map(row_of, self._gap.finish())
        plan = Plan(size, offsets, self._budget)
        for part in self._parts:
            if isinstance(part, int):
                plan.add(Step(self._stored[part][0], self._starts[part], reuses_chunks=True))
            else:
                plan.add_chunk(part)
        return plan
