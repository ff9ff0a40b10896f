"""Verified reads of whole blobs, ranges and batches."""

from collections.abc import AsyncGenerator, Iterable
from functools import partial

from blake3 import blake3

from ..batching import in_batches
from ..calls import Calls, has_lost_server
from ..download import wanted_range
from ..errors import CairnError
from ..formats import pb
from ..formats.digest import Digest, encode_digest, hash_of, mismatch
from ..formats.protobuf import field
from ..formats.slices import SliceDecoder
from ..limits import SLICE_STEP_BYTES, STANDSTILLS_MAX
from ..rpc import unary
from ..wire import Answer


async def stream_blob(calls: Calls, digest: Digest | str) -> AsyncGenerator[bytes]:
    """Resumes after an interruption. The last piece is withheld until the hash of the whole blob is verified."""
    blob = hash_of(digest)
    size = digest.size if isinstance(digest, Digest) else None
    hasher, held = blake3(), b""
    at = standstills = 0
    while True:
        response = await calls.call("GET", f"/blobs/{blob.hex()}", headers={"range": f"bytes={at}-"} if at else {})
        try:
            async for piece in wanted_range(response, at, None):
                at, standstills = at + len(piece), 0
                if size is not None and at > size:
                    raise mismatch(blob)
                hasher.update(piece)
                if held:
                    yield held
                held = piece
            break
        except CairnError as error:
            standstills += 1
            if not has_lost_server(error) or standstills == STANDSTILLS_MAX:
                raise
        finally:
            await response.close()
    if hasher.digest() != blob or size not in (None, at):
        raise mismatch(blob)
    if held:
        yield held


async def read_blob(
    calls: Calls, digest: Digest | str, start: int = 0, end: int | None = None, *, verifies_range: bool = True
) -> bytes:
    """The range is clipped to the blob. It takes one request, and resumes after an interruption."""
    if start == 0 and (end is None or (isinstance(digest, Digest) and end >= digest.size)):
        return b"".join([piece async for piece in stream_blob(calls, digest)])
    blob, pieces, standstills = hash_of(digest), [], 0
    while end is None or start < end:
        headers = {"range": f"bytes={start}-{'' if end is None else end - 1}"}
        if verifies_range:
            headers["accept"] = "application/vnd.cairn.slice"
        response = await calls.call("GET", f"/blobs/{blob.hex()}", headers=headers)
        decoder = SliceDecoder(blob, start, end)
        try:
            async for piece in (
                _proven(calls, response, decoder) if verifies_range else wanted_range(response, start, end)
            ):
                pieces.append(piece)
                start, standstills = start + len(piece), 0
            break
        except CairnError as error:
            standstills += 1
            if not has_lost_server(error) or standstills == STANDSTILLS_MAX:
                raise
        finally:
            await response.close()
    return b"".join(pieces)


async def _proven(calls: Calls, response: Answer, decoder: SliceDecoder) -> AsyncGenerator[bytes]:
    step = bytearray()
    async for piece in response.pieces():
        step += piece
        if len(step) >= SLICE_STEP_BYTES:
            yield await calls.wire.offload(partial(decoder.decode, bytes(step)))
            step.clear()
    yield await calls.wire.offload(partial(decoder.decode, bytes(step)))
    decoder.finish()


async def read_blobs(calls: Calls, digests: Iterable[Digest]) -> AsyncGenerator[bytes]:
    """Yields the blobs in order."""
    for batch in in_batches(digests, lambda digest: digest.size):
        received = {}
        if len(batch) > 1:
            response = await unary(
                calls, "BlobService/BatchRead", *(field(pb.BATCH_READ_REQUEST_DIGESTS, encode_digest(d)) for d in batch)
            )
            received = {
                d: item.data(pb.BATCH_READ_RESPONSE_ITEM_DATA)
                for d, item in zip(batch, response.messages(pb.BATCH_READ_RESPONSE_ITEMS))
                if not item.message(pb.BATCH_READ_RESPONSE_ITEM_STATUS).has(pb.ITEM_STATUS_CODE)
            }
        for digest in batch:
            if digest not in received:
                # A request of its own retries a failed item, or raises its exact error.
                yield await read_blob(calls, digest)
            elif Digest.of(received[digest]) == digest:
                yield received[digest]
            else:
                raise mismatch(digest.hash)
