"""
Plans the upload of a file that has no base, from the chunks that the server has stored for any other content.

A sample comes first, so that unrelated content costs two small calls and no pass over the file.
"""

import hashlib
import math

from .. import limits
from ..calls import Calls
from ..content import Part
from ..formats.chunks import Chunking
from ..formats.digest import Digest
from .lookup import find_missing
from .plan import Step, hash_chunks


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
    chunks: list[tuple[Digest, bytes]] = []

    def add(data: memoryview, chunk: Digest) -> None:
        # Empty space is a run of equal chunks, and SHA-256 is the slowest step.
        chunks.append(chunks[-1] if chunks and chunks[-1][0] == chunk else (chunk, hashlib.sha256(data).digest()))

    digest = await hash_chunks(calls, content.pieces(0, content.size), chunking, add)
    missing = set(await find_missing(calls, [chunk for chunk, _ in chunks], collectable=True))
    steps: list[Step] = []
    for chunk, sha256 in chunks:
        if chunk in missing:
            steps.append(Step(chunk.size))
            continue
        if not steps or not _has_room(steps[-1]):
            steps.append(Step(0))
        steps[-1].length += chunk.size
        steps[-1].chunks.append((chunk, sha256))
    return steps, digest


def _has_room(step: Step) -> bool:
    return 0 < len(step.chunks) < limits.STEP_CHUNKS_MAX and step.length < limits.DELTA_COPY_BYTES_MAX
