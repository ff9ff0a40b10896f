"""Which versions of a named tree have changed a path."""

from collections.abc import AsyncGenerator
from dataclasses import replace

from ..blobs.node_cache import NodeCache
from ..calls import Calls
from ..formats.digest import hash_of
from .names import NamedTree, iter_tree_versions
from .reader import TreeReader


async def iter_changing_versions(calls: Calls, name: str, path: str) -> AsyncGenerator[NamedTree]:
    """Yields those that differ from the next older one at or below the path, and the oldest if it has the path."""
    nodes = NodeCache(calls)

    def read(version: NamedTree) -> TreeReader:
        return TreeReader(nodes, hash_of(version.tree), is_named=True)

    newer = None
    async for older in iter_tree_versions(calls, name):
        if newer and await read(newer).differs(read(older), path):
            yield _change_since(older.version, newer)
        newer = older
    if newer and await read(newer).differs(None, path):
        yield _change_since(0, newer)


def _change_since(older: int, newer: NamedTree) -> NamedTree:
    return newer if newer.version == older + 1 else replace(newer, at_or_before=True, message="")
