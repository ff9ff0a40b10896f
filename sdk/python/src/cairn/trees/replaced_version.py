"""The version that a named sync replaces. What it has excluded stays out, which the server checks again at the commit."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from posixpath import basename, join

from ..blobs.node_cache import NodeCache
from ..calls import Calls
from ..errors import CairnError, FileNotFound, InvalidParameter, PermissionDenied, StorageError
from ..formats.digest import hash_of
from ..formats.tree_entry import TreeEntry
from .ignore_file import IGNORE_FILE_NAME, LocalIgnoreFiles, decide_by_files, exclusion_error, find_above, read_stored
from .names import NamedTree, get_named_tree
from .patterns import Patterns, with_parents
from .reader import TreeReader


@dataclass(frozen=True)
class ReplacedVersion:
    named: NamedTree
    reader: TreeReader
    folder: str
    """What the sync replaces. Empty for the whole tree."""
    above: dict[str, Patterns]
    """The version's ignore files above the folder."""

    def decide_above(self, path: str, is_directory: bool) -> bool | None:
        """The path is relative to the folder."""
        return decide_by_files(self.above.get, join(self.folder, path), is_directory)

    async def entries(self) -> list[TreeEntry] | None:
        """Those below the folder. None for a damaged version, which a sync must be able to replace."""
        with suppress(FileNotFound, InvalidParameter, StorageError):
            return [entry async for entry in self.reader.entries(self.folder)]
        return None

    async def refuse_exposed(
        self,
        calls: Calls,
        earlier: Sequence[TreeEntry],
        entries: Sequence[TreeEntry],
        local: LocalIgnoreFiles,
        given: Patterns,
    ) -> None:
        """Fails if the entries add a path that the version excludes. All paths are those of the whole tree."""
        older = self.above | await read_stored(calls, earlier, is_lenient=True)
        recorded = Patterns(self.named.omissions.patterns)
        if not older and not recorded.lines:
            return
        top = f"{self.folder}/" if self.folder else ""

        def newer(folder: str) -> Patterns | None:
            # Deleting a line withdraws it. A directory that lacks the whole file has probably never had it.
            own = local.in_folder(folder[len(top) :]) if f"{folder}/".startswith(top) else None
            return own or older.get(folder)

        def refuse(path: str, is_directory: bool) -> None:
            own = path[len(top) :]
            if basename(path) == IGNORE_FILE_NAME or (own and given.decide(own, is_directory) is not None):
                return
            before, now = decide_by_files(older.get, path, is_directory), decide_by_files(newer, path, is_directory)
            # Where an ignore file has excluded the entry, it alone decides, even if a pattern has repeated its line.
            if not (now if before else recorded.decide(path, is_directory) and (now is not False or before is False)):
                return
            if not own:
                raise _folder_error(self.named.name, self.folder)
            raise exclusion_error(
                f"{own!r} was excluded from {self.named.name}@{self.named.version}: "
                f"add it to {IGNORE_FILE_NAME}, or publish it with {'!/' + own!r} in ignore="
            )

        def refuse_added() -> None:
            old = {entry.path for entry in earlier}
            for entry in entries:
                if entry.path not in old:
                    with_parents(refuse, entry.path, entry.kind == "directory")

        await calls.wire.offload(refuse_added)


async def find_replaced(calls: Calls, name: str, folder: str) -> ReplacedVersion | None:
    """None for a new name, and for a caller that may only write. Fails if the version's files exclude the folder."""
    try:
        named = await get_named_tree(calls, name)
    except FileNotFound, PermissionDenied:
        return None
    reader = TreeReader(NodeCache(calls), hash_of(named.tree), is_named=True)
    above = await read_stored(calls, await find_above(reader, folder))
    if with_parents(lambda *entry: decide_by_files(above.get, *entry), folder, True):
        raise _folder_error(name, folder)
    return ReplacedVersion(named, reader, folder, above)


def _folder_error(name: str, folder: str) -> CairnError:
    remedy = "choose another folder, or withdraw the pattern in a sync of the whole"
    return exclusion_error(f"{name} excludes {folder!r}: {remedy}")
