"""Digests, which identify blobs."""

import re
from dataclasses import dataclass

from blake3 import blake3

from ..arguments import check_bytes, check_count, wrong_argument
from ..errors import StorageError
from . import pb
from .protobuf import Message, field


@dataclass(frozen=True, repr=False)
class Digest:
    """The BLAKE3 hash and the size of a blob. `str` gives `blake3:` and 64 hex digits."""

    hash: bytes
    size: int

    def __post_init__(self) -> None:
        if not isinstance(self.hash, bytes) or len(self.hash) != 32:
            raise wrong_argument("hash", "must be 32 bytes")
        check_count(self.size, "size")

    @classmethod
    def of(cls, content: bytes | bytearray | memoryview) -> Digest:
        view = check_bytes(content, "content")
        return cls(blake3(view).digest(), len(view))

    def __str__(self) -> str:
        return f"blake3:{self.hash.hex()}"

    def __repr__(self) -> str:
        return f"<Digest {self}, {self.size} bytes>"


def is_digest(value: object) -> bool:
    if isinstance(value, str):
        # A size needs the prefix, since the text would otherwise be a valid name for a tree.
        return re.fullmatch(r"[0-9a-fA-F]{64}|blake3:[0-9a-fA-F]{64}( [0-9]+)?", value) is not None
    return isinstance(value, Digest)


def hash_of(digest: Digest | str) -> bytes:
    if not is_digest(digest):
        raise wrong_argument("digest", f"must be a Digest or blake3:<64 hex digits>, not {digest!r}")
    return digest.hash if isinstance(digest, Digest) else bytes.fromhex(digest.removeprefix("blake3:")[:64])


def encode_digest(digest: Digest) -> bytes:
    return field(pb.DIGEST_SIZE_BYTES, digest.size or None) + field(pb.DIGEST_BLAKE3, digest.hash)


def decode_digest(message: Message) -> Digest:
    if len(message.data(pb.DIGEST_BLAKE3)) != 32:
        raise StorageError("the data contains an invalid digest")
    return Digest(message.data(pb.DIGEST_BLAKE3), message.integer(pb.DIGEST_SIZE_BYTES))


def mismatch(blob: bytes) -> StorageError:
    return StorageError(f"the received data does not match blake3:{blob.hex()}")
