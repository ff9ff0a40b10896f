"""The base that a checkout relies on, and the one that it leaves."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import groupby
from pathlib import Path

from ..calls import Calls
from ..errors import AuthenticationFailed, FileNotFound, PermissionDenied
from ..formats.digest import hash_of
from ..formats.tree_entry import TreeEntry
from .directory_base import NO_BASE, DirectoryBase, Header, State, find_base
from .names import get_named_tree
from .record_directory import real_path


async def find_checkout_base(calls: Calls, directory: Path, header: Header) -> DirectoryBase:
    """The base that a checkout of `header` may rely on. Only the states of other names and folders have a source."""
    base = await calls.wire.offload(lambda: find_base(real_path(directory)))
    old = base.header
    # The base of a working copy holds for a subfolder only if the checkout gives it that same folder.
    if base.outer and old.source != header.source:
        return NO_BASE
    if old.is_synced and old.tree != header.tree and await _has_lost(calls, old):
        return replace(base, header=old._replace(is_exact=False), states=())
    usual, own = old.source, header.source
    states = [State(entry, is_absent, source or usual) for entry, is_absent, source in base.states]
    return replace(base, states=[state._replace(source=None) if state.source == own else state for state in states])


async def _has_lost(calls: Calls, base: Header) -> bool:
    """Whether the name has lost the version other than by a prune of old ones. The directory may have the only copy."""
    try:
        same = await get_named_tree(calls, f"{base.name}@{base.version}")
        return base.tree not in (None, hash_of(same.tree).hex())
    except (FileNotFound, PermissionDenied, AuthenticationFailed) as error:
        if error.reason == "tree_deleted":
            return True
    with suppress(FileNotFound, PermissionDenied, AuthenticationFailed):
        return (await get_named_tree(calls, base.name)).version < base.version
    return True


def next_states(
    base: DirectoryBase, entries: Iterable[TreeEntry], is_left: Callable[[str, bool], bool], *, is_finished: bool
) -> Iterator[State]:
    """A path that `is_left` keeps its states. Until the checkout has finished, any other has its old ones and its new one."""
    before = {path: list(states) for path, states in groupby(base.states, lambda state: state.entry.path)}
    after = {entry.path: State(entry) for entry in entries}
    for path in after | before:
        absent = State(TreeEntry(path), is_absent=True)
        old, new = before.get(path, []), after.get(path, absent)
        if is_left(path, (after.get(path) or old[0]).entry.kind == "directory"):
            yield from old
            continue
        if not is_finished:
            yield from (state for state in old or [absent] if not _is_same(state, new))
        if not (is_finished and new.is_absent):
            yield new


def _is_same(state: State, other: State) -> bool:
    time = other.entry.modified_at_ms
    return state.is_absent == other.is_absent and replace(state.entry, modified_at_ms=time) == other.entry
