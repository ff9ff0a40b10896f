"""
Verifies a whole-file download against the BLAKE3 hash of each chunk, which the file's manifest lists.

The ETag identifies the manifest, whose nodes are immutable blobs (docs/reference/formats.md). The server inlines a
small manifest on request; otherwise each node (512 chunks) costs one request.
"""

import base64
import re
import struct
from collections.abc import AsyncGenerator, AsyncIterable
from dataclasses import dataclass

from blake3 import blake3

from .calls import Calls, has_lost_server, text_of
from .errors import CairnError, StorageError, lost_content
from .limits import HELD_BACK_BYTES_MAX, MANIFEST_LEVEL_MAX, STANDSTILLS_MAX

WANTS_MANIFEST = {"cairn-want-manifest": "1"}

_HEAD = struct.Struct("<4sBBH16x")
_CHUNK = struct.Struct("<32s32sQ")
_CHILD = struct.Struct("<32sQ8x")


@dataclass(frozen=True)
class Manifest:
    root: str
    """The hash of its root node, in hex."""
    inline: str | None = None
    """The root node in base64, if the response had it."""


def manifest_named_by(tag: str | None, inline: str | None = None) -> Manifest | None:
    """Parses an ETag or a digest. Proxies may weaken, extend or drop the ETag."""
    found = re.search(r"blake3:([0-9a-f]{64})", tag or "")
    return None if found is None else Manifest(found[1], inline)


def foreign_content(content_type: str) -> StorageError:
    return StorageError(f"the response is {content_type}, not stored content: does a proxy require a login?")


async def checked(calls: Calls, manifest: Manifest, pieces: AsyncIterable[bytes]) -> AsyncGenerator[bytes]:
    """
    Yields only verified bytes, and raises `StorageError` at the first mismatching chunk.

    For a chunk above `HELD_BACK_BYTES_MAX`, only the tail is withheld until the check.
    """
    source = aiter(pieces)
    rest = b""
    at = 0
    async for checksum, size in _chunks(calls, await _root(calls, manifest), None):
        hasher = blake3()
        end = at + size
        while at < end:
            held: list[bytes] = []
            held_end = min(end, at + HELD_BACK_BYTES_MAX)
            while at < held_end:
                try:
                    rest = rest or await anext(source)
                except StopAsyncIteration:
                    raise StorageError(f"the download ended early, after {at} bytes") from None
                piece, rest = rest[: held_end - at], rest[held_end - at :]
                hasher.update(piece)
                held.append(piece)
                at += len(piece)
            if at == end and hasher.digest() != checksum:
                raise StorageError(f"bytes {end - size} to {end - 1} of the file do not match their checksum")
            for piece in held:
                yield piece
    async for piece in source:
        rest += piece
        if rest:
            break
    if rest:
        raise StorageError(f"the file has {at} bytes, and the server sent more")


async def _root(calls: Calls, manifest: Manifest) -> bytes:
    if manifest.inline is None:
        return await _node(calls, manifest.root)
    try:
        return base64.b64decode(manifest.inline)
    except ValueError as error:
        raise _damaged() from error


def children_of(node: bytes, wanted_level: int | None) -> tuple[int, list[tuple[bytes, int]]]:
    """Returns a node's level, and the BLAKE3 hash and content size of each of its chunks or children."""
    level, rows = _rows_of(node, wanted_level)
    return level, [(row[0], row[-1]) for row in (_CHUNK if level == 0 else _CHILD).iter_unpack(rows)]


def _rows_of(node: bytes, wanted_level: int | None) -> tuple[int, bytes]:
    if len(node) < _HEAD.size:
        raise _damaged()
    magic, version, level, count = _HEAD.unpack_from(node)
    rows = node[_HEAD.size :]
    is_in_place = level <= MANIFEST_LEVEL_MAX if wanted_level is None else level == wanted_level and count > 0
    row = _CHUNK if level == 0 else _CHILD
    if (magic, version) != (b"CMAN", 1) or not is_in_place or len(rows) != count * row.size:
        raise _damaged()
    return level, rows


async def _chunks(calls: Calls, node: bytes, wanted_level: int | None) -> AsyncGenerator[tuple[bytes, int]]:
    """Yields the hash and size of each chunk below a node. `wanted_level` is None for the root."""
    level, rows = _rows_of(node, wanted_level)
    if level == 0:
        for checksum, _, size in _CHUNK.iter_unpack(rows):
            if size == 0:
                raise _damaged()
            yield checksum, size
        return
    for child, _ in _CHILD.iter_unpack(rows):
        async for chunk in _chunks(calls, await _node(calls, child.hex()), level - 1):
            yield chunk


async def _node(calls: Calls, hex_hash: str) -> bytes:
    failures = 0
    while True:
        try:
            response = await calls.call("GET", f"/blobs/{hex_hash}", serves_download=True)
        except CairnError as error:
            if error.status != 404:
                raise
            reason = "was the file deleted, or does a proxy not forward /blobs?"
            raise lost_content(f"the file's manifest blake3:{hex_hash} is missing: {reason}") from error
        try:
            return await text_of(response)
        except CairnError as error:
            failures += 1
            if not has_lost_server(error) or failures == STANDSTILLS_MAX:
                raise


_PROXY_HINT = "any proxy must forward /blobs"


def _damaged() -> StorageError:
    return StorageError(f"the server sent a damaged manifest, so the download cannot be verified; {_PROXY_HINT}")
