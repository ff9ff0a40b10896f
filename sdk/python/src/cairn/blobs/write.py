"""Stores blobs: small ones in batches, and large ones whole or as deltas."""

import os
import tempfile
from collections.abc import AsyncGenerator, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import BinaryIO, cast

from blake3 import blake3

from ..batching import in_batches
from ..calls import Calls, data_of
from ..content import BytesPart, Content, FilePart, Part, body_of_part, open_path, pieces_of, whole_part
from ..errors import FileAlreadyExists, InvalidParameter, PermissionDenied, StorageError
from ..formats import pb
from ..formats.digest import Digest, encode_digest
from ..formats.protobuf import field
from ..limits import DELTAS_MAX, PART_BYTES, RESUMABLE_BLOB_BYTES_MIN, TRANSFERS_MAX
from ..rpc import unary
from .delta import assemble, try_delta
from .lookup import find_missing, is_small
from .plan import Step
from .resume import resume_upload


async def digest_of(content: Part) -> Digest:
    hasher = blake3()
    async for piece in content.pieces(0, content.size):
        hasher.update(piece)
    return Digest(hasher.digest(), content.size)


async def put_blob(calls: Calls, content: Content | os.PathLike[str], base: bytes | None) -> Digest:
    async with _rereadable(calls, content) as part:
        digest = await digest_of(part)
        if is_small(digest):
            await _write_batch(calls, {digest: b"".join([piece async for piece in part.pieces(0, part.size)])}, False)
        elif await _to_send(calls, [digest]):
            await _write(calls, part, digest, (await _own_bases(calls, [digest])).get(digest, base), False)
        return digest


async def put_missing(
    calls: Calls,
    sources: Mapping[Digest, bytes | memoryview | os.PathLike[str]],
    bases: Mapping[Digest, bytes],
    *,
    collectable: bool = False,
) -> None:
    """Stores the blobs that the server lacks. `bases` has the hashes of similar stored blobs."""
    missing = await _to_send(calls, sources, collectable=collectable)
    large = [digest for digest in missing if not is_small(digest)]
    deltas = {digest: bases[digest] for digest in large if digest in bases}
    if not collectable:
        deltas |= await _own_bases(calls, large)

    async def send_alone(digest: Digest) -> None:
        async with _rereadable(calls, sources[digest]) as part:
            await _write(calls, part, digest, deltas.get(digest), collectable)

    async def send(batch: list[Digest]) -> None:
        if len(batch) == 1 and not is_small(batch[0]):
            return await send_alone(batch[0])
        blobs = await calls.wire.offload(lambda: {digest: _load(sources[digest], digest) for digest in batch})
        await _write_batch(calls, blobs, collectable)

    whole = sorted((digest for digest in missing if digest not in deltas), key=lambda digest: -digest.size)
    await calls.map(send, list(in_batches(whole, lambda digest: digest.size)), TRANSFERS_MAX)
    await calls.map(send_alone, list(deltas), DELTAS_MAX)


async def _to_send(calls: Calls, digests: Collection[Digest], *, collectable: bool = False) -> list[Digest]:
    """The blobs that the server lacks. A caller that may only write cannot ask, so it sends everything."""
    try:
        return await find_missing(calls, digests, collectable=collectable)
    except PermissionDenied:
        return list(digests)


async def _own_bases(calls: Calls, digests: list[Digest]) -> dict[Digest, bytes]:
    """A blob that a named tree already has is its own base, so that the server copies all of it."""
    absent = set(await _to_send(calls, digests, collectable=True))
    return {digest: digest.hash for digest in digests if digest not in absent}


def _load(source: bytes | memoryview | os.PathLike[str], digest: Digest) -> bytes:
    if not isinstance(source, os.PathLike):
        return bytes(source)
    with open_path(source) as file:
        data = file.read(digest.size)
    if Digest.of(data) != digest:
        raise InvalidParameter(f"{os.fspath(source)!r} changed during the upload")
    return data


@asynccontextmanager
async def _rereadable(calls: Calls, content: Content | os.PathLike[str]) -> AsyncGenerator[Part]:
    """A stream is spooled, because its digest is needed before its bytes."""
    if isinstance(content, os.PathLike):
        with open_path(content) as file:
            async with _rereadable(calls, file) as part:
                yield part
    elif (whole := whole_part(content, calls.wire)) is not None:
        yield whole
    else:
        with tempfile.SpooledTemporaryFile(PART_BYTES) as spool:
            async for piece in pieces_of(content, calls.wire):
                await calls.wire.offload(partial(spool.write, piece))
            spool.seek(0)
            yield FilePart(cast(BinaryIO, spool), calls.wire)


async def _write_batch(calls: Calls, blobs: Mapping[Digest, bytes], collectable: bool) -> None:
    items = (
        field(
            pb.BATCH_WRITE_REQUEST_ITEMS,
            field(pb.BATCH_WRITE_REQUEST_ITEM_DIGEST, encode_digest(digest))
            + field(pb.BATCH_WRITE_REQUEST_ITEM_DATA, data),
        )
        for digest, data in blobs.items()
    )
    response = await unary(calls, "BlobService/BatchWrite", *items, field(pb.BATCH_WRITE_REQUEST_AS_PARTS, collectable))
    stored = {
        digest
        for digest, item in zip(blobs, response.messages(pb.BATCH_WRITE_RESPONSE_ITEMS))
        if not item.message(pb.BATCH_WRITE_RESPONSE_ITEM_STATUS).has(pb.ITEM_STATUS_CODE)
    }
    for digest, data in blobs.items():
        if digest not in stored:
            # A request of its own retries a failed item, or raises its exact error.
            await _write(calls, BytesPart(data), digest, None, collectable)


async def _write(calls: Calls, content: Part, digest: Digest, base: bytes | None, collectable: bool) -> None:
    target = field(pb.ASSEMBLE_REQUEST_HEADER_AS_PART, collectable)
    if base is not None and await try_delta(calls, content, digest, field(pb.STORED_CONTENT_BLOB, base), target):
        return

    async def send(via: Calls, start: int) -> None:
        if collectable or calls.config.compression:
            # PUT stores only standalone blobs, and limits the compression ratio. The empty blob is always a valid base.
            empty, rest = field(pb.STORED_CONTENT_BLOB, Digest.of(b"").hash), [Step(digest.size - start)]
            with suppress(FileAlreadyExists):
                resumed = target + field(pb.ASSEMBLE_REQUEST_HEADER_RESUME_OFFSET, start)
                await assemble(via, content, digest, empty, resumed, rest, start)
        else:
            headers, body = {"cairn-resume-offset": str(start)}, body_of_part(content, start, digest.size)
            await via.exchange("PUT", f"/blobs/{digest.hash.hex()}", data_of, headers=headers, body=body)

    try:
        if digest.size < RESUMABLE_BLOB_BYTES_MIN:
            await send(calls, 0)
        else:
            await resume_upload(calls, digest, collectable, send)
    except PermissionDenied:
        await _write_in_parts(calls, content, digest, collectable)


async def _write_in_parts(calls: Calls, content: Part, digest: Digest, collectable: bool) -> None:
    """For a caller that may only write, since `Assemble` also needs the right to read."""
    at = 0
    while True:
        data = b"".join([piece async for piece in content.pieces(at, min(digest.size, at + PART_BYTES))])
        request = (
            field(pb.UPLOAD_PART_REQUEST_DIGEST, encode_digest(digest)),
            field(pb.UPLOAD_PART_REQUEST_COLLECTABLE, collectable),
            field(pb.UPLOAD_PART_REQUEST_OFFSET, at),
            field(pb.UPLOAD_PART_REQUEST_DATA, data),
        )
        response = await unary(calls, "BlobService/UploadPart", *request)
        before, at = at, response.integer(pb.UPLOAD_PART_RESPONSE_OFFSET)
        if at == digest.size:
            return
        if not before < at < digest.size:
            raise StorageError("the server did not confirm the upload")
