"""Named trees (tree_service.proto)."""

from collections.abc import AsyncGenerator
from dataclasses import dataclass
from datetime import UTC, datetime

from ..arguments import check_text
from ..calls import Calls
from ..formats import pb
from ..formats.digest import Digest, hash_of, is_digest
from ..formats.protobuf import Message, field
from ..limits import LIST_PAGE
from ..rpc import Listing, paged, unary
from .omissions import NO_OMISSIONS, Omissions, decode_omissions

_TREES = Listing(
    "TreeService/ListNamedTrees",
    pb.LIST_NAMED_TREES_REQUEST_PAGE_TOKEN,
    pb.LIST_NAMED_TREES_RESPONSE_TREES,
    pb.LIST_NAMED_TREES_RESPONSE_NEXT_PAGE_TOKEN,
)
_VERSIONS = Listing(
    "TreeService/ListTreeVersions",
    pb.LIST_TREE_VERSIONS_REQUEST_PAGE_TOKEN,
    pb.LIST_TREE_VERSIONS_RESPONSE_TREES,
    pb.LIST_TREE_VERSIONS_RESPONSE_NEXT_PAGE_TOKEN,
)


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
    message: str = ""
    """Why the version exists."""
    at_or_before: bool = False
    """In the history of a path: the version before was removed, and may have made the change. `message` is empty."""


async def get_named_tree(calls: Calls, name: object) -> NamedTree:
    request = field(pb.GET_NAMED_TREE_REQUEST_NAME, check_text(name, "tree"))
    return decode_named_tree(
        (await unary(calls, "TreeService/GetNamedTree", request)).message(pb.GET_NAMED_TREE_RESPONSE_TREE)
    )


async def root_of(calls: Calls, tree: Digest | str) -> bytes:
    return (await resolve_tree(calls, tree))[0]


async def resolve_tree(calls: Calls, tree: Digest | str) -> tuple[bytes, Omissions]:
    """Returns the hash of the root, and for a name what its version left out."""
    if is_digest(tree):
        return hash_of(tree), NO_OMISSIONS
    named = await get_named_tree(calls, tree)
    return hash_of(named.tree), named.omissions


async def iter_trees(calls: Calls) -> AsyncGenerator[NamedTree]:
    async for item in paged(calls, _TREES, field(pb.LIST_NAMED_TREES_REQUEST_PAGE_SIZE, LIST_PAGE)):
        yield decode_named_tree(item)


async def iter_tree_versions(calls: Calls, name: str) -> AsyncGenerator[NamedTree]:
    async for item in paged(
        calls,
        _VERSIONS,
        field(pb.LIST_TREE_VERSIONS_REQUEST_NAME, name),
        field(pb.LIST_TREE_VERSIONS_REQUEST_PAGE_SIZE, LIST_PAGE),
    ):
        yield decode_named_tree(item)


def decode_named_tree(item: Message) -> NamedTree:
    tree = f"blake3:{item.data(pb.NAMED_TREE_TREE).hex()}"
    stored_at = datetime.fromtimestamp(item.integer(pb.NAMED_TREE_STORED_AT_MS) / 1000, UTC)
    omissions = decode_omissions(item.message(pb.NAMED_TREE_OMISSIONS))
    return NamedTree(
        item.text(pb.NAMED_TREE_NAME),
        item.integer(pb.NAMED_TREE_VERSION),
        tree,
        stored_at,
        item.integer(pb.NAMED_TREE_ITEM_COUNT),
        item.integer(pb.NAMED_TREE_FILE_BYTES),
        omissions,
        item.text(pb.NAMED_TREE_MESSAGE),
    )
