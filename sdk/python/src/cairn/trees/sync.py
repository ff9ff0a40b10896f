"""
Stores a directory as a tree.

The blobs of a named tree are collectable, and a hold protects them until the name does. The server names only complete
trees, so a lost hold costs another round, and never data.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from ..blobs.lookup import is_cache, is_small
from ..blobs.node_cache import NodeCache
from ..blobs.write import put_missing
from ..calls import Calls
from ..errors import CairnError, FileNotFound, PermissionDenied, StorageError, error_of_name
from ..formats import pb
from ..formats.digest import Digest
from ..formats.protobuf import field
from ..formats.tree_entry import TreeEntry
from ..formats.tree_nodes import build_tree
from ..limits import SYNC_ROUNDS_MAX
from ..rpc import hold, unary
from .names import root_of
from .omissions import Omissions, encode_omissions
from .reader import TreeReader


async def store_tree(
    calls: Calls,
    directory: Path,
    entries: Sequence[TreeEntry],
    omissions: Omissions,
    name: str | None,
    like: Digest | str | None,
) -> Digest:
    root, nodes = await calls.wire.offload(lambda: build_tree(entries))
    sources: dict[Digest, bytes | Path] = {entry.digest: directory / entry.path for entry in entries if entry.digest}
    sources.update(nodes)
    earlier = like or name
    bases = {} if earlier is None else await _find_bases(calls, entries, earlier)
    # The root goes last, so that an interrupted sync leaves no incomplete tree.
    stages = (sources, {root: sources.pop(root)})
    if name is None:
        for stage in stages:
            await put_missing(calls, stage, bases)
        # A caller that may only write cannot check a tree.
        with suppress(PermissionDenied):
            await _refuse_evicted(calls, root)
        return root
    request = (
        field(pb.SET_NAMED_TREE_REQUEST_NAME, name)
        + field(pb.SET_NAMED_TREE_REQUEST_TREE, root.hash)
        + field(pb.SET_NAMED_TREE_REQUEST_HOST, socket.gethostname())
    )
    request += field(pb.SET_NAMED_TREE_REQUEST_OMISSIONS, encode_omissions(omissions))
    rounds = 0
    while True:
        async with hold(calls):
            for stage in stages:
                await put_missing(calls, stage, bases, collectable=True)
            try:
                await unary(calls, "TreeService/SetNamedTree", request)
                return root
            except CairnError as error:
                rounds += 1
                if error.status not in (404, 412) or rounds == SYNC_ROUNDS_MAX:
                    raise


async def _refuse_evicted(calls: Calls, root: Digest) -> None:
    """A cache may evict the first files of a tree to admit the last."""
    if not await is_cache(calls):
        return
    request = field(pb.CHECK_TREE_REQUEST_TREE, root.hash), field(pb.CHECK_TREE_REQUEST_AS_PARTS, True)
    with suppress(FileNotFound):
        if (await unary(calls, "TreeService/CheckTree", *request)).integer(pb.CHECK_TREE_RESPONSE_COMPLETE):
            return
    message = "the cache evicted part of the tree during the sync: enlarge the cache, or sync less"
    raise error_of_name("no_space", message)


async def _find_bases(calls: Calls, entries: Sequence[TreeEntry], earlier: Digest | str) -> dict[Digest, bytes]:
    """Pairs each large file with the file at the same path of an earlier tree, as far as that can be read."""
    large = {entry.path: entry.digest for entry in entries if entry.digest and not is_small(entry.digest)}
    bases = {}
    with suppress(FileNotFound, PermissionDenied, StorageError):
        reader = TreeReader(NodeCache(calls), await root_of(calls, earlier))
        if large:
            async for entry in reader.entries():
                if entry.digest and entry.path in large:
                    bases[large[entry.path]] = entry.digest.hash
    return bases
