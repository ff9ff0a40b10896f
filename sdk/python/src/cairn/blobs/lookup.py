"""Finds out which blobs the server has."""

from collections.abc import Iterable, Sequence
from itertools import batched

from ..calls import Calls
from ..errors import StorageError
from ..formats import pb
from ..formats.digest import Digest, decode_digest, encode_digest, hash_of
from ..formats.protobuf import field
from ..limits import DIGESTS_MAX, SMALL_BYTES_MAX
from ..rpc import unary


async def with_sizes(calls: Calls, digests: Sequence[Digest | str]) -> list[Digest | None]:
    """Looks up the sizes of digests that are given as text. None stands for such a blob that is missing."""
    hashes = [hash_of(digest) for digest in digests if not isinstance(digest, Digest)]
    found: dict[bytes, Digest] = {}
    for batch in batched(hashes, DIGESTS_MAX):
        response = await unary(calls, "BlobService/Stat", *(field(pb.STAT_REQUEST_HASHES, each) for each in batch))
        found |= {
            item.data(pb.STAT_RESPONSE_ITEM_HASH): Digest(
                item.data(pb.STAT_RESPONSE_ITEM_HASH), item.integer(pb.STAT_RESPONSE_ITEM_SIZE_BYTES)
            )
            for item in response.messages(pb.STAT_RESPONSE_ITEMS)
            if item.has(pb.STAT_RESPONSE_ITEM_SIZE_BYTES)
        }
    return [digest if isinstance(digest, Digest) else found.get(hash_of(digest)) for digest in digests]


async def find_missing(calls: Calls, digests: Iterable[Digest], *, collectable: bool = False) -> list[Digest]:
    """Collectable blobs count as present only with `collectable`."""
    unique = list(dict.fromkeys(digests))
    missing: list[Digest] = []
    for batch in batched(unique, DIGESTS_MAX):
        fields = (field(pb.FIND_MISSING_REQUEST_DIGESTS, encode_digest(digest)) for digest in batch)
        response = await unary(
            calls, "BlobService/FindMissing", *fields, field(pb.FIND_MISSING_REQUEST_AS_PARTS, collectable)
        )
        missing += map(decode_digest, response.messages(pb.FIND_MISSING_RESPONSE_MISSING))
    if not set(missing).issubset(unique):
        raise StorageError("the server reported a blob that was not requested")
    return missing


async def is_cache(calls: Calls) -> bool:
    """Whether the server evicts blobs. Only a cache reports when a lease ends."""
    return (await unary(calls, "RetentionService/ExtendLease")).integer(pb.EXTEND_LEASE_RESPONSE_KEPT_UNTIL_MS) != 0


def is_small(digest: Digest) -> bool:
    return digest.size <= SMALL_BYTES_MAX
