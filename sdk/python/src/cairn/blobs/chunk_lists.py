"""The transfer chunks by which a delta compares local content with a stored base, which is an encoded StoredContent."""

import math
import struct
from collections import deque
from collections.abc import AsyncGenerator, Iterable
from functools import partial
from itertools import islice

from .. import limits
from ..calls import Calls
from ..content import Part
from ..formats import pb
from ..formats.chunks import Chunker
from ..formats.digest import Digest
from ..formats.protobuf import Message, field
from ..rpc import unary

Row = tuple[int, bytes]
"""A chunk's length, and the first 16 bytes of its hash."""

_ROW = struct.Struct("<I16s")


def row_of(chunk: Digest) -> Row:
    return chunk.size, chunk.hash[:16]


def average_for(size: int) -> int:
    average = limits.DELTA_CHUNK_BYTES_MIN
    while average < limits.DELTA_CHUNK_BYTES_MAX and size > average * limits.DELTA_CHUNKS_MAX:
        average *= 2
    return average


async def list_page(calls: Calls, base: bytes, *fields: bytes) -> tuple[list[Row], Message]:
    page = await unary(calls, "DeltaService/ListChunks", field(pb.LIST_CHUNKS_REQUEST_CONTENT, base), *fields)
    rows = page.data(pb.LIST_CHUNKS_RESPONSE_CHUNKS)
    return [] if len(rows) % _ROW.size else list(_ROW.iter_unpack(rows)), page


async def local_rows(calls: Calls, content: Part, start: int, end: int) -> AsyncGenerator[Row]:
    chunker = Chunker(average_for(content.size))
    async for piece in content.pieces(start, end):
        for chunk in await calls.wire.offload(partial(chunker.feed, piece)):
            yield row_of(chunk)
    for chunk in chunker.finish():
        yield row_of(chunk)


async def list_base(calls: Calls, base: bytes, average: int, end: int) -> tuple[dict[Row, int], int]:
    """Returns the chunks' offsets, and how many bytes they cover."""
    offsets: dict[Row, int] = {}
    at = 0
    while at < end:
        rows, page = await list_page(
            calls, base, field(pb.LIST_CHUNKS_REQUEST_AVERAGE_BYTES, average), field(pb.LIST_CHUNKS_REQUEST_START, at)
        )
        end = min(end, page.integer(pb.LIST_CHUNKS_RESPONSE_SIZE_BYTES)) if rows else at
        for row in rows:
            offsets.setdefault(row, at)
            at += row[0]
            if row[0] < average // 4:
                # Only the last chunk is this short. Stopping bounds the list, whatever the server sends.
                return offsets, at
    return offsets, at


async def list_ranges(
    calls: Calls, base: bytes, average: int, ranges: Iterable[range]
) -> AsyncGenerator[tuple[Row, int]]:
    """Yields each chunk of ascending ranges that do not touch, and its offset."""
    left = deque(ranges)
    while left:
        asked = (
            field(
                pb.LIST_CHUNKS_REQUEST_RANGES,
                field(pb.READ_RANGES_REQUEST_RANGE_START, one.start)
                + field(pb.READ_RANGES_REQUEST_RANGE_LENGTH, len(one)),
            )
            for one in islice(left, limits.DELTA_RANGES_MAX)
        )
        rows, _ = await list_page(calls, base, field(pb.LIST_CHUNKS_REQUEST_AVERAGE_BYTES, average), *asked)
        if not rows:
            break
        for row in rows:
            # This bounds the list, whatever the server sends.
            if not left or row[0] < min(average // 4, len(left[0])):
                return
            yield row, left[0].start
            if rest := left.popleft()[row[0] :]:
                left.appendleft(rest)


async def looks_unrelated(calls: Calls, content: Part, base: bytes) -> bool:
    """
    Whether samples of large content and of the base have no chunk in common.

    The server lists a window at every stride. Each local run contains a whole window, however far it has shifted.
    """
    if content.size < limits.SAMPLED_BYTES_MIN:
        return False
    average = average_for(content.size)
    window = limits.SAMPLE_WINDOW_CHUNKS * average
    stride = window * math.ceil(math.sqrt(content.size / window / limits.SAMPLE_RUNS))
    run = stride + window
    runs = min(limits.SAMPLE_RUNS, content.size // limits.SAMPLE_RATIO_MIN // run)
    local: set[Row] = set()
    for start in range(0, content.size - run + 1, content.size // runs // stride * stride):
        local.update([row async for row in local_rows(calls, content, start, start + run)])
    at, end = 0, content.size * limits.DELTA_RATIO_MAX
    while at < end:
        rows, page = await list_page(
            calls,
            base,
            field(pb.LIST_CHUNKS_REQUEST_AVERAGE_BYTES, average),
            field(pb.LIST_CHUNKS_REQUEST_START, at),
            field(pb.LIST_CHUNKS_REQUEST_STRIDE_BYTES, stride),
        )
        # A page without a window, as of an empty base, would repeat forever.
        if page.integer(pb.LIST_CHUNKS_RESPONSE_NEXT_START) < at + stride or not local.isdisjoint(rows):
            return False
        at, end = (
            page.integer(pb.LIST_CHUNKS_RESPONSE_NEXT_START),
            min(end, page.integer(pb.LIST_CHUNKS_RESPONSE_SIZE_BYTES)),
        )
    return True
