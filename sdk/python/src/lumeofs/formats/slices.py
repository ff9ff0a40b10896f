"""Verifies a slice: a range of a blob with its Merkle proof."""

from __future__ import annotations

import io

from .digest import Digest, mismatch
from .subtree_hashes import GROUP_BYTES, hash_groups, hash_parents


def decode_slice(encoded: bytes, blob: bytes, start: int, end: int) -> bytes:
    """Returns a non-empty range, clipped to the blob. A clipped range includes the last group, which proves the size."""
    source = io.BytesIO(encoded)

    def take(count: int) -> bytes:
        taken = source.read(count)
        if len(taken) < count:
            raise mismatch(blob)
        return taken

    size = int.from_bytes(take(8), "little")
    group_count = max(1, -(-size // GROUP_BYTES))
    first, last = (min(at // GROUP_BYTES, group_count - 1) for at in (start, end - 1))
    parents, parent_hashes, groups, group_hashes = bytearray(), bytearray(), bytearray(), bytearray()
    pending = [(0, group_count, blob)]
    while pending:
        index, count, expected = pending.pop()
        if index > last or index + count <= first:
            continue
        if count == 1:
            groups += take(min(GROUP_BYTES, size - index * GROUP_BYTES))
            group_hashes += expected
            continue
        parent = take(64)
        parents += parent
        parent_hashes += expected
        left = 1 << (count - 1).bit_length() - 1
        pending += [(index + left, count - left, parent[32:]), (index, left, parent[:32])]

    data, offset = bytes(groups), first * GROUP_BYTES
    if len(data) == size:
        is_valid = Digest.of(data).hash == blob
    else:
        computed = hash_parents(bytes(parents[:64]), is_root=True) + hash_parents(bytes(parents[64:]))
        is_valid = computed == parent_hashes and hash_groups(data, offset) == group_hashes
    if not is_valid or source.read(1):
        raise mismatch(blob)
    return data[start - offset : end - offset]
