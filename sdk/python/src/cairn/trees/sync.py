"""
Stores a directory as a tree.

The blobs of a named tree are collectable, and a hold protects them until the name does. The server names only complete
trees, so a lost hold costs another round, and never data.
"""

import errno
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from ..blobs.lookup import is_cache, is_small, with_sizes
from ..blobs.node_cache import NodeCache
from ..blobs.write import put_missing
from ..calls import Calls
from ..errors import CairnError, FileNotFound, PermissionDenied, StorageError, error_of_name
from ..formats import pb
from ..formats.digest import Digest, hash_of
from ..formats.protobuf import field
from ..formats.tree_entry import TreeEntry
from ..formats.tree_nodes import build_tree
from ..limits import SYNC_ROUNDS_MAX
from ..rpc import hold, unary
from ..server_release import require_current_server
from .directory_base import NO_BASE, DirectoryBase, Header, State, find_base
from .ignore_file import LocalIgnoreFiles
from .names import root_of
from .new_version import Naming, NewVersion, guards_of, replace_path
from .omissions import Omissions
from .patterns import Patterns
from .reader import TreeReader
from .record_directory import real_path, save_omissions
from .replaced_version import find_replaced
from .scan import scan


@dataclass(frozen=True, eq=False, repr=False)
class SyncResult(Digest):
    """The digest of a synced tree. It equals the plain `Digest`."""

    named: NewVersion | None = None
    """The name's latest version after the sync, with what it has removed."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Digest) and (self.hash, self.size) == (other.hash, other.size)

    __hash__ = Digest.__hash__


async def store_tree(
    calls: Calls,
    directory: Path,
    naming: Naming | None,
    *,
    like: Digest | str | None,
    exclude: Callable[[str], bool] | None,
    ignore: Patterns,
    times: bool,
) -> SyncResult:
    found, base, guards = NO_BASE, NO_BASE, b""
    if naming:
        await require_current_server(calls)
        found = await calls.wire.offload(lambda: find_base(real_path(directory)))
        base, guards = await calls.wire.offload(lambda: guards_of(naming, found))
    latest = await find_replaced(calls, naming.name, naming.path) if naming else None
    local = await calls.wire.offload(lambda: LocalIgnoreFiles(directory))
    above = latest.decide_above if latest and latest.above else None
    entries, omissions = await calls.wire.offload(lambda: scan(directory, exclude, ignore, times, local, above))
    sources: dict[Digest, bytes | Path] = {entry.digest: directory / entry.path for entry in entries if entry.digest}
    folder, own_entries = naming.path if naming else "", entries
    if folder:
        # At their places in the whole tree, links may lead out of the folder.
        entries = [replace(entry, path=f"{folder}/{entry.path}") for entry in entries] or [TreeEntry(folder)]
    root, nodes = await calls.wire.offload(lambda: build_tree(entries))
    sources.update(nodes)
    earlier = await latest.entries() if latest and hash_of(latest.named.tree) != root.hash else None
    if latest and earlier is not None:
        await latest.refuse_exposed(calls, earlier, entries, local, ignore)
    large = {entry.path: entry.digest for entry in entries if entry.digest and not is_small(entry.digest)}
    if like:
        earlier = await _read_like(calls, like, folder, needs_entries=bool(large))
    bases = {large[each.path]: each.digest.hash for each in earlier or () if each.digest and each.path in large}
    # The root goes last, so that an interrupted sync leaves no incomplete tree.
    stages = (sources, {root: sources.pop(root)})
    if naming is None:
        for stage in stages:
            await put_missing(calls, stage, bases)
        # A caller that may only write cannot check a tree.
        with suppress(PermissionDenied):
            await _refuse_evicted(calls, root)
        await calls.wire.offload(lambda: _record(directory, base, None, own_entries, omissions))
        return SyncResult(root.hash, root.size)
    rounds = 0
    while True:
        async with hold(calls):
            for stage in stages:
                await put_missing(calls, stage, bases, collectable=True)
            try:
                named = await replace_path(calls, naming, root, omissions, guards)
                break
            except CairnError as error:
                rounds += 1
                # GC has taken a blob, perhaps the root. A refusal by a guard has a reason.
                is_incomplete = error.status == 404 or (error.status == 412 and error.reason is None)
                if not is_incomplete or rounds == SYNC_ROUNDS_MAX:
                    raise
    # The server withholds the root, as zeros, from a caller that may not read it.
    tree = hash_of(named.tree).hex() if any(hash_of(named.tree)) else None
    header = Header(named.name, named.version, tree, folder, tree is not None, base.header.is_checkout, is_synced=True)
    recorded = None if found.outlasts_sync_to(naming.name) else header
    await calls.wire.offload(lambda: _record(directory, base, recorded, own_entries, omissions))
    # A caller that may only write learns nothing of the whole tree, and keeps the digest of its own part.
    if folder and named.entry_count:
        root = (await with_sizes(calls, [named.tree]))[0] or root
    return SyncResult(root.hash, root.size, named)


def _record(
    directory: Path, base: DirectoryBase, header: Header | None, entries: list[TreeEntry], omissions: Omissions
) -> None:
    """The tree is stored, so a failure is only a warning. A directory that cannot be written simply has no record."""

    @contextmanager
    def warning(message: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if base is not NO_BASE or error.errno not in (errno.EACCES, errno.EPERM, errno.EROFS):
                logging.getLogger(__name__).warning("%s: %s", message, error)

    if header and not base.is_recorded(header):
        with warning("cannot record the version as the directory's base, so its next sync may be refused"):
            base.save_next(real_path(directory), header, map(State, entries))
    with warning("cannot save what this sync left out, so exclude it from a checkout too"):
        save_omissions(real_path(directory), omissions)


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


async def _read_like(calls: Calls, like: Digest | str, folder: str, *, needs_entries: bool) -> list[TreeEntry]:
    """The bases for deltas. If they cannot be read, whole files are sent."""
    with suppress(FileNotFound, PermissionDenied, StorageError):
        reader = TreeReader(NodeCache(calls), await root_of(calls, like))
        if needs_entries:
            return [entry async for entry in reader.entries(folder)]
    return []
