"""Verifies a slice: a range of a blob with its Merkle proof."""

from .digest import Digest, mismatch
from .subtree_hashes import GROUP_BYTES, hash_groups, hash_parents

_HEAD_BYTES, _PARENT_BYTES = 8, 64


class SliceDecoder:
    """Decodes a non-empty range, clipped to the blob. A clipped range includes the last group, which proves the size."""

    def __init__(self, blob: bytes, start: int, end: int | None) -> None:
        self._blob, self._start, self._end = blob, start, end
        self._rest = b""
        self._size: int | None = None
        # The subtrees to come, in reverse order: the index of the first group, the number of groups, and the hash.
        self._pending: list[tuple[int, int, bytes]] = []

    def decode(self, encoded: bytes) -> bytes:
        """Takes the next bytes of the slice, and returns those of the range that they prove."""
        self._rest += encoded
        if self._size is None:
            if len(self._rest) < _HEAD_BYTES:
                return b""
            self._size, self._rest = int.from_bytes(self._rest[:_HEAD_BYTES], "little"), self._rest[_HEAD_BYTES:]
            self._pending = [(0, _group_count(self._size), self._blob)]
        data = self._take_nodes(self._size)
        if self._rest and not self._pending:
            raise mismatch(self._blob)
        return data

    def finish(self) -> None:
        """Raises an error if the slice is incomplete."""
        if self._size is None or self._pending:
            raise mismatch(self._blob)

    def _take_nodes(self, size: int) -> bytes:
        end, group_count = self._end or max(size, self._start + 1), _group_count(size)
        first, last = (min(at // GROUP_BYTES, group_count - 1) for at in (self._start, end - 1))
        parents, parent_hashes, groups, group_hashes = bytearray(), bytearray(), bytearray(), bytearray()
        taken = offset = 0
        while self._pending:
            index, count, expected = self._pending[-1]
            length = _PARENT_BYTES if count > 1 else min(GROUP_BYTES, size - index * GROUP_BYTES)
            node = self._rest[taken : taken + length]
            if len(node) < length:
                break
            self._pending.pop()
            taken += length
            if count == group_count:
                self._check(hash_parents(node, is_root=True) if count > 1 else Digest.of(node).hash, expected)
            elif count > 1:
                parents += node
                parent_hashes += expected
            if count == 1:
                offset = index * GROUP_BYTES - len(groups)
                groups += node
                group_hashes += expected
                continue
            left = 1 << (count - 1).bit_length() - 1
            if index + left <= last:
                self._pending.append((index + left, count - left, node[32:]))
            if index + left > first:
                self._pending.append((index, left, node[:32]))

        data, self._rest = bytes(groups), self._rest[taken:]
        if group_count > 1:
            self._check(hash_parents(bytes(parents)) + hash_groups(data, offset), bytes(parent_hashes + group_hashes))
        return data[max(0, self._start - offset) : end - offset]

    def _check(self, computed: bytes, expected: bytes) -> None:
        if computed != expected:
            raise mismatch(self._blob)


def _group_count(size: int) -> int:
    return max(1, -(-size // GROUP_BYTES))
