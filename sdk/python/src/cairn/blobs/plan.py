"""
Plans a delta in one pass over the content.

A chunk that the base has stored is reused. Each run of other chunks, a gap, is cut into transfer chunks, which are
compared with those of the base's spare chunks alone.
"""

from collections import Counter
from collections.abc import AsyncIterable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from dataclasses import field as attribute
from functools import partial
from itertools import accumulate, pairwise

from blake3 import blake3

from .. import limits
from ..calls import Calls
from ..content import Part
from ..errors import StorageError
from ..formats import pb
from ..formats.chunks import Chunker, Chunking, Cutter
from ..formats.digest import Digest
from ..formats.protobuf import Message, field
from .chunk_lists import Row, average_for, list_base, list_page, list_ranges, local_rows, row_of

_LOST_HASH = bytes(16)


@dataclass
class Step:
    """The next bytes of the content: copied from the base, taken from stored chunks, or else sent."""

    length: int
    base_start: int | None = None
    reuses_chunks: bool = False
    chunks: list[tuple[Digest, bytes]] = attribute(default_factory=list)
    """Each with its SHA-256 hash, which saves the server from reading the chunk."""

    @property
    def is_sent(self) -> bool:
        return self.base_start is None and not self.chunks


def saved_bytes(steps: Iterable[Step]) -> int:
    return sum(step.length for step in steps if not step.is_sent)


def steps_from(steps: Iterable[Step], offset: int) -> tuple[int, list[Step]]:
    """The steps that end after the offset, and where they start. The server skips what it has of the first."""
    start, rest = 0, list(steps)
    for index, step in enumerate(rest):
        if start + step.length <= offset:
            start += step.length
        elif step.is_sent:
            return offset, [Step(start + step.length - offset), *rest[index + 1 :]]
        else:
            return start, rest[index:]
    return start, []


class Plan:
    """Collects the steps for content of `size` bytes. It copies up to `budget` bytes of the chunks in `offsets`."""

    def __init__(self, size: int, offsets: dict[Row, int], budget: int) -> None:
        self.steps: list[Step] = []
        self._left = size
        self._offsets = offsets
        self._budget = budget

    def add_chunk(self, row: Row) -> None:
        length = row[0]
        may_copy = min(limits.DELTA_COPY_BYTES_MIN, self._left) <= length <= self._budget
        offset = self._offsets.get(row) if may_copy else None
        if offset is not None:
            self._budget -= length
        self.add(Step(length, offset))

    def add(self, step: Step) -> None:
        self._left -= step.length
        if self.steps and _continues(self.steps[-1], step):
            self.steps[-1].length += step.length
        else:
            self.steps.append(step)

    def has_copies(self) -> bool:
        return any(step.base_start is not None for step in self.steps)

    def shared_bytes(self) -> int:
        """
        Estimates the size of the stored chunks that the content and its base would have in common.

        A run of copies need not be contiguous in the base, because empty space is copied from one place many times.
        """
        shared = run = 0
        for step in self.steps:
            run = 0 if step.base_start is None else run + step.length
            shared += step.length if step.reuses_chunks else max(0, min(step.length, run - limits.UNSHARED_COPY_BYTES))
        return shared


async def plan_delta(calls: Calls, content: Part, base: bytes) -> Plan:
    offsets, base_size = await list_base(calls, base, average_for(content.size), content.size * limits.DELTA_RATIO_MAX)
    plan = Plan(content.size, offsets, base_size * limits.DELTA_COPY_FACTOR_MAX)
    async for row in local_rows(calls, content, 0, content.size):
        plan.add_chunk(row)
    return plan


def _continues(last: Step, step: Step) -> bool:
    if last.base_start is None:
        return step.base_start is None
    is_alike = last.reuses_chunks == step.reuses_chunks
    return is_alike and step.base_start == last.base_start + last.length and last.length < limits.DELTA_COPY_BYTES_MAX


async def plan_from_stored(
    calls: Calls, content: Part, base: bytes, stored: list[Row], chunking: Chunking
) -> tuple[Plan, Digest]:
    """Also returns the content's size, with the hash of its chunks' hashes."""
    average = average_for(content.size)
    comparison = _Comparison(stored, average)
    digest = await hash_chunks(calls, content.pieces(0, content.size), chunking, comparison.add)
    ranges = comparison.ranges_to_list()
    windows = _sample_of(ranges, average)
    offsets: dict[Row, int] = {}
    # If the server finds damage in the ranges, the stored chunks are still of use.
    with suppress(StorageError):
        sample = [row async for row, _ in list_ranges(calls, base, average, windows)]
        if comparison.resembles(sample, len(windows)):
            async for row, offset in list_ranges(calls, base, average, ranges):
                offsets.setdefault(row, offset)
    return comparison.plan(content.size, offsets), digest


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


async def list_stored(calls: Calls, base: bytes, is_blob: bool = False) -> tuple[list[Row], Chunking]:
    """Returns the stored chunks of the base, and how the server cuts the new content."""
    stored: list[Row] = []
    at = 0
    while len(stored) <= limits.STORED_CHUNKS_MAX:
        rows, page = await list_page(calls, base, field(pb.LIST_CHUNKS_REQUEST_START, at))
        stored += rows
        at += sum(length for length, _ in rows)
        chunking = chunking_of(page, is_blob)
        if not rows or chunking is None:
            break
        if at >= page.integer(pb.LIST_CHUNKS_RESPONSE_SIZE_BYTES):
            return stored, chunking
    raise StorageError("the base has no usable chunk list")


def chunking_of(page: Message, is_blob: bool = False) -> Chunking | None:
    """How the server cuts new content, by a response of ListChunks. None if that allows no delta."""
    chunk_bytes = (
        page.integer(pb.LIST_CHUNKS_RESPONSE_BLOB_AVERAGE_BYTES)
        if is_blob
        else page.integer(pb.LIST_CHUNKS_RESPONSE_AVERAGE_BYTES) or page.integer(pb.LIST_CHUNKS_RESPONSE_FIXED_BYTES)
    )
    is_usable = limits.DELTA_CHUNK_BYTES_MIN <= chunk_bytes <= 4 * limits.DELTA_CHUNK_BYTES_MAX
    return (
        Chunking(chunk_bytes, is_fixed=page.has(pb.LIST_CHUNKS_RESPONSE_FIXED_BYTES) and not is_blob)
        if is_usable
        else None
    )


async def hash_chunks(
    calls: Calls, pieces: AsyncIterable[bytes], chunking: Chunking, on_chunk: Callable[[memoryview, Digest], None]
) -> Digest:
    """Returns the size of the pieces, with the hash of their chunks' hashes."""
    cutter, hasher, size = Cutter(*chunking), blake3(), 0

    def take(piece: bytes | None) -> None:
        for chunk in cutter.finish() if piece is None else cutter.feed(piece):
            digest = Digest.of(chunk)
            hasher.update(digest.hash)
            on_chunk(chunk, digest)

    async for piece in pieces:
        size += len(piece)
        await calls.wire.offload(partial(take, piece))
    await calls.wire.offload(partial(take, None))
    return Digest(hasher.digest(), size)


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

    def add(self, chunk: memoryview, digest: Digest) -> None:
        row = row_of(digest)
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
        """
        One copy of each intact chunk that the base has more often than the content, or twice in a row, as it has empty
        space. Each of these two kinds is limited to a multiple of the size of the gaps.
        """
        spare = Counter(self._stored)
        spare.subtract(self._stored[part] for part in self._parts if isinstance(part, int))
        runs = {row for row, following in pairwise(self._stored) if row == following}
        left = dict.fromkeys((True, False), self._gap_bytes * limits.DELTA_RATIO_MAX)
        ranges: list[range] = []
        for index, (row, start) in enumerate(zip(self._stored, self._starts)):
            is_run = row in runs
            is_spare = self._indexes[row] == index and (is_run or spare[row] > 0)
            if is_spare and left[is_run] > 0 and row[1] != _LOST_HASH:
                first = ranges.pop().start if ranges and ranges[-1].stop == start else start
                ranges.append(range(first, start + row[0]))
                left[is_run] -= row[0]
        return ranges

    def resembles(self, sample: list[Row], window_count: int) -> bool:
        """Whether the gaps have enough chunks of a sample to justify listing all ranges. Equal chunks each count."""
        matches = set(sample).intersection(self._parts)
        return sum(row in matches for row in sample) * limits.WINDOWS_PER_MATCH_MAX >= window_count

    def plan(self, size: int, offsets: dict[Row, int]) -> Plan:
        self._parts += map(row_of, self._gap.finish())
        plan = Plan(size, offsets, self._budget)
        for part in self._parts:
            if isinstance(part, int):
                plan.add(Step(self._stored[part][0], self._starts[part], reuses_chunks=True))
            else:
                plan.add_chunk(part)
        return plan
