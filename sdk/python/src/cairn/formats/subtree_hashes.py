"""
The inner hashes of a BLAKE3 tree (section 2 of the BLAKE3 paper), which the blake3 package does not expose.

Many inputs are hashed together. Each word of the state is a vector with one element per input: a NumPy array if that is
installed and faster, and otherwise one long integer with 64 bits per element.
"""

import struct
from array import array
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from ..limits import NUMPY_INPUTS_MIN

_CHUNK_BYTES = 1024
_GROUP_LEVELS = 4
GROUP_BYTES = _CHUNK_BYTES << _GROUP_LEVELS

_IV = (0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19)
_PERMUTATION = (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)
_COLUMNS = ((0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15))
_DIAGONALS = ((0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14))
_CHUNK_START, _CHUNK_END, _PARENT, _ROOT = 1, 2, 4, 8


def hash_parents(parents: bytes, *, is_root: bool = False) -> bytes:
    """Returns 32 bytes for each parent of 64 bytes."""
    return _hash_all(parents, 64, [0] * (len(parents) // 64), _PARENT, _ROOT if is_root else 0)


def hash_groups(data: bytes, offset: int) -> bytes:
    """Returns 32 bytes for each of the consecutive chunk groups that start at this offset of their blob."""
    first = offset // _CHUNK_BYTES
    count, rest = divmod(len(data), _CHUNK_BYTES)
    counters = list(range(first, first + count))
    hashes = _hash_all(data[: len(data) - rest], _CHUNK_BYTES, counters, _CHUNK_START, _CHUNK_END)
    if rest > 0:
        hashes += _hash_all(data[-rest:] + bytes(-rest % 64), rest, [first + count], _CHUNK_START, _CHUNK_END)
    for _ in range(_GROUP_LEVELS):
        paired = len(hashes) // 64 * 64
        hashes = hash_parents(hashes[:paired]) + hashes[paired:]
    return hashes


class _IntegerVectors:
    def __init__(self, count: int) -> None:
        self._count = count

    def load(self, rows: bytes) -> list[Any]:
        """Takes one row of little-endian words per input, and returns one vector per column."""
        words, padded = array("I", rows), array("I", bytes(8 * self._count))
        width = len(words) // self._count
        vectors = []
        for column in range(width):
            padded[::2] = words[column::width]
            vectors.append(int.from_bytes(padded.tobytes(), "little"))
        return vectors

    def store(self, vectors: list[Any]) -> bytes:
        words = array("I", bytes(4 * len(vectors) * self._count))
        for column, vector in enumerate(vectors):
            words[column :: len(vectors)] = array("I", vector.to_bytes(8 * self._count, "little"))[::2]
        return words.tobytes()


class _NumpyVectors:
    def __init__(self, count: int) -> None:
        self._count = count
        self._numpy = import_module("numpy")

    def load(self, rows: bytes) -> list[Any]:
        return list(self._numpy.frombuffer(rows, "<u4").reshape(self._count, -1).T.copy())

    def store(self, vectors: list[Any]) -> bytes:
        return bytes(self._numpy.stack(vectors, axis=1).astype("<u4").tobytes())


def _hash_all(rows: bytes, size: int, counters: list[int], first_flags: int, last_flags: int) -> bytes:
    """Hashes one input of `size` bytes per counter. Each is padded to whole blocks."""
    count = len(counters)
    if count == 0:
        return b""
    vectors = _NumpyVectors(count) if count >= NUMPY_INPUTS_MIN and find_spec("numpy") else _IntegerVectors(count)
    one, mask, *iv = vectors.load(struct.pack("<10I", 1, 0xFFFFFFFF, *_IV) * count)
    counter = vectors.load(struct.pack(f"<{count}Q", *counters))
    words = vectors.load(rows)
    value = iv
    for at in range(0, size, 64):
        flags = (first_flags if at == 0 else 0) | (last_flags if at + 64 >= size else 0)
        state = [*value, *iv[:4], *counter, one * min(64, size - at), one * flags]
        value = _compress(state, words[at // 4 : at // 4 + 16], mask)
    return vectors.store(value)


def _compress(state: list[Any], block: list[Any], mask: Any) -> list[Any]:
    for _ in range(7):
        words = iter(block)
        for i, j, k, m in _COLUMNS + _DIAGONALS:
            a, b, c, d = state[i], state[j], state[k], state[m]
            for d_bits, b_bits in ((16, 12), (8, 7)):
                a = (a + b + next(words)) & mask
                d = d ^ a
                d = (d >> d_bits | d << 32 - d_bits) & mask
                c = (c + d) & mask
                b = b ^ c
                b = (b >> b_bits | b << 32 - b_bits) & mask
            state[i], state[j], state[k], state[m] = a, b, c, d
        block = [block[index] for index in _PERMUTATION]
    return [state[index] ^ state[index + 8] for index in range(8)]
