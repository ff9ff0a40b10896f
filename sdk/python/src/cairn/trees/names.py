"""Named trees (tree_service.proto)."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from dataclasses import dataclass
from datetime import datetime, timezone

from ..arguments import check_text
from ..calls import Calls
from ..formats.digest import Digest, hash_of, is_digest
from ..formats.protobuf import Message, field
from ..limits import LIST_PAGE
from ..rpc import paged, unary
from .omissions import NO_OMISSIONS, Omissions, decode_omissions


@dataclass(frozen=True)
class NamedTree:
    """One version of a name. `tree` is the digest of its root, as text."""

    name: str
    version: int
    tree: str
    stored_at: datetime
    entry_count: int
    file_bytes: int
    omissions: Omissions = NO_OMISSIONS


async def get_named_tree(calls: Calls, name: object) -> NamedTree:
    return _decode((await unary(calls, "TreeService/GetNamedTree", field(1, check_text(name, "tree")))).message(1))


async def root_of(calls: Calls, tree: Digest | str) -> bytes:
    return (await resolve_tree(calls, tree))[0]


async def resolve_tree(calls: Calls, tree: Digest | str) -> tuple[bytes, Omissions]:
    """Returns the hash of the root, and for a name what its version left out."""
    if is_digest(tree):
        return hash_of(tree), NO_OMISSIONS
    named = await get_named_tree(calls, tree)
    return hash_of(named.tree), named.omissions


async def iter_trees(calls: Calls) -> AsyncGenerator[NamedTree, None]:
    async for item in paged(calls, "TreeService/ListNamedTrees", 2, field(1, LIST_PAGE)):
        yield _decode(item)


async def iter_tree_versions(calls: Calls, name: str) -> AsyncGenerator[NamedTree, None]:
    async for item in paged(calls, "TreeService/ListTreeVersions", 3, field(1, name), field(2, LIST_PAGE)):
        yield _decode(item)


def _decode(item: Message) -> NamedTree:
    tree, stored_at = f"blake3:{item.data(3).hex()}", datetime.fromtimestamp(item.integer(4) / 1000, timezone.utc)
    omissions = decode_omissions(item.message(8))
    return NamedTree(item.text(1), item.integer(2), tree, stored_at, item.integer(6), item.integer(7), omissions)
