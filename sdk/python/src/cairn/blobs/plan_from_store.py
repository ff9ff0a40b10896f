"""
Plans the upload of a file that has no base, from the chunks that the server has stored for any other content.

A sample comes first, so that unrelated content costs two small calls and no pass over the file.
"""

from __future__ import annotations

import math

from .. import limits
from ..calls import Calls
from ..content import Part
from ..errors import StorageError
from ..formats.chunks import Chunking
from ..formats.digest import Digest
from ..rpc import unary
from .lookup import find_missing
from .plan import Step, chunking_of, hash_chunks


async def server_chunking(calls: Calls) -> Chunking:
    """Raises if the server is too old to take stored chunks, or refuses the caller."""
    chunking = chunking_of(await unary(calls, "DeltaService/ListChunks"))
    if chunking is None:
        raise StorageError("the server's chunks allow no delta")
    return chunking


async def has_sampled_chunks(calls: Calls, content: Part, chunking: Chunking) -> bool:
    """A window spans several chunks, because its first cuts differ from those of a pass that began earlier."""
    window = limits.SAMPLE_WINDOW_CHUNKS * chunking.chunk_bytes
    count = max(2, math.isqrt(content.size // limits.STORE_SAMPLE_UNIT_BYTES))
    spacing = window * max(1, content.size // count // window)
    chunks: set[Digest] = set()
    for start in range(0, content.size - window + 1, spacing)[:count]:
        await hash_chunks(calls, content.pieces(start, start + window), chunking, lambda _, chunk: chunks.add(chunk))
    return len(chunks) - len(await find_missing(calls, chunks, collectable=True)) >= limits.SAMPLE_MATCHES_MIN


async def plan_from_store(calls: Calls, content: Part, chunking: Chunking) -> tuple[list[Step], Digest]:
    """Also returns the content's size, with the hash of its chunks' hashes."""
    chunks: list[Digest] = []
    digest = await hash_chunks(calls, content.pieces(0, content.size), chunking, lambda _, chunk: chunks.append(chunk))
    missing = set(await find_missing(calls, chunks, collectable=True))
    steps: list[Step] = []
    for chunk in chunks:
        if chunk in missing:
            steps.append(Step(chunk.size))
            continue
        if not steps or not _has_room(steps[-1]):
            steps.append(Step(0))
        steps[-1].length += chunk.size
        steps[-1].chunks.append(chunk)
    return steps, digest


def _has_room(step: Step) -> bool:
    return 0 < len(step.chunks) < limits.STEP_CHUNKS_MAX and step.length < limits.DELTA_COPY_BYTES_MAX
