"""Reads a tree from its verified nodes, and loads only those that can contain the requested paths."""

from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import nullcontext
from functools import lru_cache

from ..blobs.node_cache import NodeCache
from ..errors import InvalidParameter, referenced_content
from ..formats.digest import Digest
from ..formats.tree_entry import EntryCheck, TreeEntry
from ..formats.tree_nodes import Child, child_of, decode_node, not_a_tree
from ..limits import LINKS_FOLLOWED_MAX, NODES_DECODED_MAX, TREE_ENTRIES_MAX, TREE_HEIGHT_MAX


class TreeReader:
    """An invalid tree raises `InvalidParameter`. A missing node is lost content, except for a root without a name."""

    def __init__(self, nodes: NodeCache, root: bytes, *, is_named: bool = False) -> None:
        self._nodes = nodes
        self._root = root
        self._is_named = is_named

    async def entries(self, directory: str = "") -> AsyncGenerator[TreeEntry]:
        """Yields all files, links and empty directories below a directory, sorted by path."""
        rules = EntryCheck()
        async for entry in self._walk(None, None, 1, f"{directory}/" if directory else ""):
            rules.check(entry)
            yield entry

    async def children(self, directory: str) -> AsyncGenerator[TreeEntry]:
        """Yields what is directly in a directory, including the directories that are not empty."""
        start = prefix = f"{directory}/" if directory else ""
        while entries := await self._seek(start):
            for entry in entries:
                if not entry.path.startswith(prefix):
                    return
                if entry.path >= start:
                    name, slash, _ = entry.path[len(prefix) :].partition("/")
                    yield TreeEntry(prefix + name) if slash else entry
                    # "0" follows "/", so this skips the rest of a subdirectory.
                    start = prefix + name + ("0" if slash else "\0")

    async def find(self, path: str) -> TreeEntry | None:
        """Follows no links."""
        entries = await self._seek(path)
        if entries and entries[0].path == path:
            return entries[0]
        below = await self._seek(f"{path}/")
        return TreeEntry(path) if path == "" or (below and below[0].path.startswith(f"{path}/")) else None

    async def resolve(self, path: str, on_missing: Callable[[str], None] = lambda _: None) -> TreeEntry | None:
        """Returns the file or directory that a path leads to, through any links. `on_missing` gets an absent target."""
        found = await self.find(path)
        if found is not None and found.target is None:
            return found
        current, names, links = TreeEntry(""), path.split("/"), 0
        while names:
            name = names.pop(0)
            if name == "..":
                current = TreeEntry(current.path.rpartition("/")[0])
            elif name not in ("", "."):
                found = await self.find(f"{current.path}/{name}".lstrip("/"))
                if found is None:
                    on_missing("/".join([current.path, name, *names]).lstrip("/"))
                if found is None or links > LINKS_FOLLOWED_MAX:
                    return None
                if found.target is None:
                    current = found
                else:
                    names, links = found.target.split("/") + names, links + 1
        return current

    async def differs(self, other: TreeReader | None, path: str) -> bool:
        """Whether the other tree, or an empty one, differs at or below the path. Skips the nodes that they share."""
        mine = await self._rows_at(path)
        theirs = await other._rows_at(path) if other else []
        while mine or theirs:
            left, right = (rows[-1][0] if rows else None for rows in (mine, theirs))
            if left == right:
                del mine[-1], theirs[-1]
            elif isinstance(left, Child) and not (isinstance(right, Child) and right.entry_count > left.entry_count):
                mine += await self._rows_at(path, left, *mine.pop()[1:])
            elif isinstance(right, Child) and other:
                theirs += await other._rows_at(path, right, *theirs.pop()[1:])
            else:
                return True
        return False

    async def _rows_at(
        self, path: str, child: Child | None = None, end: str | None = None, depth: int = 1
    ) -> list[tuple[TreeEntry | Child, str | None, int]]:
        """Returns the rows of a node that may be at or below the path, each with its bound and depth."""
        rows = await self._load(child, end, depth)
        found: list[tuple[TreeEntry | Child, str | None, int]] = [
            (row, None, depth) for row in rows if isinstance(row, TreeEntry) and f"{row.path}/".startswith(f"{path}/")
        ]
        for each, bound in _with_bounds(rows, path, end):
            if each.path <= path or (each.path < f"{path}0" and (bound is None or bound > f"{path}/")):
                found.append((each, bound, depth + 1))
        return found

    async def _seek(
        self, start: str, child: Child | None = None, end: str | None = None, depth: int = 1
    ) -> list[TreeEntry]:
        """Returns the entries from `start` to the end of the first leaf that has any."""
        rows = await self._load(child, end, depth)
        for each, bound in _with_bounds(rows, start, end):
            if entries := await self._seek(start, each, bound, depth + 1):
                return entries
        return [row for row in rows if isinstance(row, TreeEntry) and row.path >= start]

    async def _walk(self, child: Child | None, end: str | None, depth: int, prefix: str) -> AsyncGenerator[TreeEntry]:
        rows = await self._load(child, end, depth)
        if not prefix and sum(row.entry_count for row in rows if isinstance(row, Child)) > TREE_ENTRIES_MAX:
            raise InvalidParameter(f"the tree has more than {TREE_ENTRIES_MAX} entries")
        wanted = [pair for pair in _with_bounds(rows, prefix, end) if pair[0].path[: len(prefix)] <= prefix]
        with referenced_content():
            await self._nodes.prefetch([each.node for each, _ in wanted])
        for each, bound in wanted:
            async for entry in self._walk(each, bound, depth + 1, prefix):
                yield entry
        for row in rows:
            if isinstance(row, TreeEntry) and row.path.startswith(prefix):
                yield row

    async def _load(self, child: Child | None, end: str | None, depth: int) -> Sequence[TreeEntry | Child]:
        """Loads the root or a child, all of whose paths must sort before `end`."""
        with referenced_content() if child is not None or self._is_named else nullcontext():
            encoded = await self._nodes.get(self._root if child is None else child.node.hash)
        rows = _checked_rows(encoded, child)
        if depth > TREE_HEIGHT_MAX or (end is not None and rows[-1].path >= end):
            raise not_a_tree()
        return rows


@lru_cache(NODES_DECODED_MAX)
def _checked_rows(encoded: bytes, child: Child | None) -> Sequence[TreeEntry | Child]:
    """Each lookup starts at the root, so neighboring paths need the same nodes."""
    rows = decode_node(encoded)
    if child is not None and (not rows or child_of(Digest(child.node.hash, len(encoded)), rows) != child):
        raise not_a_tree()
    rules = EntryCheck()
    for row in rows:
        rules.check(row if isinstance(row, TreeEntry) else TreeEntry(row.path))
    return rows


def _with_bounds(rows: Sequence[TreeEntry | Child], start: str, end: str | None) -> list[tuple[Child, str | None]]:
    """Returns the children that may have paths from `start` on, each with the path before which it ends."""
    children = [row for row in rows if isinstance(row, Child)]
    bounds = [*(child.path for child in children[1:]), end]
    return [(child, bound) for child, bound in zip(children, bounds) if bound is None or bound > start]
