"""
Uploads content as ranges of a stored base plus new bytes (delta_service.proto).

The server verifies the digest of the result, so neither a wrong chunk list nor changing content can store wrong bytes.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import suppress

from .. import limits
from ..calls import Calls
from ..content import Part
from ..errors import CairnError, InvalidParameter, StorageError
from ..formats import pb
from ..formats.digest import Digest, encode_digest
from ..formats.protobuf import Message, field
from ..rpc import send_stream
from .chunk_lists import looks_unrelated
from .plan import Plan, Step, list_stored, plan_delta, plan_from_stored, saved_bytes


async def try_delta(calls: Calls, content: Part, digest: Digest, base: bytes, target: bytes) -> Message | None:
    """Returns None if the caller must upload everything, which either succeeds or raises the real error."""
    for _ in range(limits.DAMAGED_BASE_ATTEMPTS_MAX):
        try:
            if await looks_unrelated(calls, content, base):
                break
            plan = await _plan_blob(calls, content, base)
            fields = target + field(pb.ASSEMBLE_REQUEST_HEADER_SHARED_BYTES, plan.shared_bytes())
            return await assemble(calls, content, digest, base, fields, plan.steps) if plan.has_copies() else None
        except CairnError as error:
            # The server's next list leaves out a chunk that it has found damaged.
            if error.error_code != "corrupt":
                break
    return None


async def _plan_blob(calls: Calls, content: Part, base: bytes) -> Plan:
    if content.size >= limits.EDITED_BLOB_BYTES_MIN:
        # The base may be stored whole.
        with suppress(InvalidParameter, StorageError):
            stored, chunking = await list_stored(calls, base, is_blob=True)
            return (await plan_from_stored(calls, content, base, stored, chunking))[0]
    return await plan_delta(calls, content, base)


async def assemble(
    calls: Calls,
    content: Part,
    digest: Digest | None,
    base: bytes | None,
    target: bytes,
    steps: Sequence[Step],
    offset: int = 0,
    check: Callable[[], Awaitable[None]] | None = None,
    is_repeatable: bool = True,
    on_reached: Callable[[int], None] = lambda _: None,
) -> Message:
    """
    `base` is an encoded StoredContent, or None if the steps name stored chunks. `target` has the header's further fields.
    The steps start at `offset` of the content. `check` runs before the last message, so the server stores nothing if it
    raises. `on_reached` gets the end of each message with data. Returns the call's result.
    """

    async def check_if_last(end: int) -> None:
        if check is not None and end == content.size:
            await check()

    async def messages() -> AsyncGenerator[bytes]:
        yield field(
            pb.ASSEMBLE_REQUEST_HEADER,
            field(pb.ASSEMBLE_REQUEST_HEADER_DIGEST, None if digest is None else encode_digest(digest))
            + field(pb.ASSEMBLE_REQUEST_HEADER_BASE, base)
            + target,
        )
        end = offset
        for step in steps:
            start, end = end, end + step.length
            if not step.is_sent:
                await check_if_last(end)
                copy = field(pb.ASSEMBLE_REQUEST_STEP_BASE_START, step.base_start)
                copy += field(pb.ASSEMBLE_REQUEST_STEP_REUSES_CHUNKS, step.reuses_chunks or None)
                chunks = b"".join(
                    field(pb.ASSEMBLE_REQUEST_STEP_CHUNKS, encode_digest(chunk)) for chunk, _ in step.chunks
                )
                chunks += field(
                    pb.ASSEMBLE_REQUEST_STEP_CHUNK_SHA256S, b"".join(sha256 for _, sha256 in step.chunks) or None
                )
                yield field(
                    pb.ASSEMBLE_REQUEST_STEPS, field(pb.ASSEMBLE_REQUEST_STEP_LENGTH, step.length) + copy + chunks
                )
                continue
            for at in range(start, end, limits.DELTA_DATA_BYTES_MAX):
                stop = min(end, at + limits.DELTA_DATA_BYTES_MAX)
                data = b"".join([piece async for piece in content.pieces(at, stop)])
                await check_if_last(stop)
                literal = field(pb.ASSEMBLE_REQUEST_STEP_LENGTH, len(data))
                yield field(pb.ASSEMBLE_REQUEST_STEPS, literal) + field(pb.ASSEMBLE_REQUEST_DATA, data)
                on_reached(stop)

    copy_seconds = saved_bytes(steps) / limits.COPY_BYTES_PER_SECOND_MIN
    response = await send_stream(calls, "DeltaService/Assemble", messages, copy_seconds, is_repeatable)
    if not response.has(pb.ASSEMBLE_RESPONSE_RESULT):
        raise StorageError("the server did not confirm the upload")
    return response.message(pb.ASSEMBLE_RESPONSE_RESULT)
