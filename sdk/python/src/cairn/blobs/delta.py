"""
Uploads content as ranges of a stored base plus new bytes (delta_service.proto).

The server verifies the digest of the result, so neither a wrong chunk list nor changing content can store wrong bytes.
"""

from __future__ import annotations

import struct
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass
from functools import partial

from .. import limits
from ..calls import Calls
from ..content import Part
from ..errors import CairnError, StorageError
from ..formats.chunks import Chunker
from ..formats.digest import Digest, encode_digest
from ..formats.protobuf import Message, field
from ..rpc import send_stream, unary

_CHUNK_ROW = struct.Struct("<I16s")


@dataclass
class Step:
    """The next bytes of the content: copied from the base, or sent if `base_start` is None."""

    length: int
    base_start: int | None = None


async def try_delta(calls: Calls, content: Part, digest: Digest, base: bytes, target: bytes) -> Message | None:
    """Returns None if the caller must upload everything, which either succeeds or raises the real error."""
    try:
        steps = await _plan(calls, content, base)
        if all(step.base_start is None for step in steps):
            return None
        return await assemble(calls, content, digest, base, target, steps)
    except CairnError:
        return None


async def assemble(
    calls: Calls, content: Part, digest: Digest, base: bytes, target: bytes, steps: Sequence[Step], offset: int = 0
) -> Message:
    """
    `base` is an encoded StoredContent, and `target` has the header's further fields. The steps start at `offset` of the
    content. Returns the call's result.
    """

    async def messages() -> AsyncGenerator[bytes, None]:
        yield field(1, field(1, encode_digest(digest)) + field(2, base) + target)
        end = offset
        for step in steps:
            start, end = end, end + step.length
            if step.base_start is not None:
                yield field(2, field(1, step.length) + field(2, step.base_start))
                continue
            for at in range(start, end, limits.DELTA_DATA_BYTES_MAX):
                stop = min(end, at + limits.DELTA_DATA_BYTES_MAX)
                data = b"".join([piece async for piece in content.pieces(at, stop)])
                yield field(2, field(1, len(data))) + field(3, data)

    copied = sum(step.length for step in steps if step.base_start is not None)
    response = await send_stream(calls, "DeltaService/Assemble", messages, copied / limits.COPY_BYTES_PER_SECOND_MIN)
    if not response.has(1):
        raise StorageError("the server did not confirm the upload")
    return response.message(1)


async def _plan(calls: Calls, content: Part, base: bytes) -> list[Step]:
    average = limits.DELTA_CHUNK_BYTES_MIN
    while average < limits.DELTA_CHUNK_BYTES_MAX and content.size > average * limits.DELTA_CHUNKS_MAX:
        average *= 2
    offsets, base_size = await _stored_chunks(calls, base, average, content.size * limits.DELTA_RATIO_MAX)
    budget = base_size * limits.DELTA_COPY_FACTOR_MAX
    steps: list[Step] = []
    async for chunk in _local_chunks(calls, content, average):
        offset = offsets.get((chunk.size, chunk.hash[:16])) if chunk.size <= budget else None
        if offset is not None:
            budget -= chunk.size
        if steps and _continues(steps[-1], offset):
            steps[-1].length += chunk.size
        else:
            steps.append(Step(chunk.size, offset))
    return steps


def _continues(step: Step, offset: int | None) -> bool:
    if step.base_start is None:
        return offset is None
    return offset == step.base_start + step.length and step.length < limits.DELTA_COPY_BYTES_MAX


async def _local_chunks(calls: Calls, content: Part, average: int) -> AsyncGenerator[Digest, None]:
    chunker = Chunker(average)
    async for piece in content.pieces(0, content.size):
        for chunk in await calls.wire.offload(partial(chunker.feed, piece)):
            yield chunk
    for chunk in chunker.finish():
        yield chunk


async def _stored_chunks(calls: Calls, base: bytes, average: int, end: int) -> tuple[dict[tuple[int, bytes], int], int]:
    """Returns the chunks' offsets by their lengths and short hashes, and how many bytes they cover."""
    offsets: dict[tuple[int, bytes], int] = {}
    at = 0
    while at < end:
        page = await unary(calls, "DeltaService/ListChunks", field(1, base), field(2, average), field(3, at))
        rows, end = page.data(1), min(end, page.integer(2))
        if not rows or len(rows) % _CHUNK_ROW.size:
            break
        for length, short_hash in _CHUNK_ROW.iter_unpack(rows):
            offsets.setdefault((length, short_hash), at)
            at += length
            if length < average // 4:
                # Only the last chunk is this short. Stopping bounds the list, whatever the server sends.
                return offsets, at
    return offsets, at
