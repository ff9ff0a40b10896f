"""
Retries a large upload from the offset that the server has reached. Only the server that received the bytes has them, so
an attempt stays with its server for as long as it makes progress.
"""

from collections.abc import Awaitable, Callable

from ..calls import Calls, has_lost_server
from ..errors import CairnError, InvalidParameter, Timeout
from ..formats import pb
from ..formats.digest import Digest, encode_digest
from ..formats.protobuf import field
from ..rpc import unary


async def resume_upload(
    calls: Calls, digest: Digest, collectable: bool, send: Callable[[Calls, int], Awaitable[None]]
) -> None:
    """`send` uploads the blob from an offset."""
    is_first, furthest = True, 0

    async def get_offset(server: Calls) -> int:
        nonlocal furthest
        try:
            request = (
                field(pb.GET_UPLOAD_OFFSET_REQUEST_DIGEST, encode_digest(digest)),
                field(pb.GET_UPLOAD_OFFSET_REQUEST_AS_PART, collectable),
            )
            response = await unary(server, "BlobService/GetUploadOffset", *request)
            offset = min(response.integer(pb.GET_UPLOAD_OFFSET_RESPONSE_OFFSET), digest.size)
        except CairnError as error:
            if has_lost_server(error):
                raise
            # The upload starts again, and reports the problem if it lasts.
            return 0
        furthest = max(furthest, offset)
        return offset

    async def attempt(address: str) -> None:
        nonlocal is_first
        server = calls.once_at(address)
        start = 0 if is_first else await get_offset(server)
        is_first = False
        while True:
            try:
                return await send(server, start)
            except InvalidParameter:
                if start == 0:
                    raise
                # The server has lost the earlier bytes, or they were wrong.
                start = 0
            except CairnError as error:
                if not has_lost_server(error) or isinstance(error, Timeout) or calls.config.retry_count == 0:
                    raise
                before = furthest
                start = await get_offset(server)
                if start <= before:
                    raise

    await calls.retry(attempt, progress=lambda: furthest)
