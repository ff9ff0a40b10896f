"""Maps `files/NAME` and `trees/TREE/PATH` to fsspec's info dicts."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import UTC, datetime
from urllib.parse import unquote

from ..arguments import check_text
from ..blobs.node_cache import NodeCache
from ..calls import path_of
from ..errors import CairnError, FileNotFound, InvalidParameter, PermissionDenied
from ..formats.digest import hash_of, is_digest
from ..formats.tree_entry import TreeEntry
from ..limits import FILE_IDS_CACHED_MAX, FILE_VERSIONS_CACHED_MAX
from ..named_files import first_file, iter_folder
from ..trees.names import NamedTree, get_named_tree, iter_trees
from ..trees.omissions import NO_OMISSIONS, Omissions, describe_unread, may_be_skipped, unread_within
from ..trees.reader import TreeReader
from .empty_directories import EmptyDirectories
from .infos import Info, directory_info, file_info, is_segment, tree_info
from .listings import find_neighbors, list_folders


@dataclass
class _Memo:
    """The results of lookups, by path or by the name of a tree."""

    infos: dict[str, Info] = field(default_factory=dict)
    children: dict[str, list[Info]] = field(default_factory=dict)
    trees: dict[str, NamedTree] = field(default_factory=dict)

    def add_children(self, path: str, children: list[Info]) -> None:
        self.children[path] = children
        for info in children:
            # A file precedes, and so hides, a folder of the same name.
            self.infos.setdefault(info["name"], info)
        folders = {info["name"] for info in children if info["type"] == "directory"}
        self.children.update({info["name"]: [info] for info in children if info["name"] not in folders})


class _Unavailable(FileNotFoundError):
    """The path may have had content: its tree does not exist, or the sync could not store it."""


class Catalog:
    """Each operation looks its names up again, so no listing is stale."""

    def __init__(self, nodes: NodeCache) -> None:
        self.empty_directories = EmptyDirectories()
        self._calls = nodes.calls
        self._nodes = nodes
        self._file_ids: dict[str, str] = {}
        self._contents: dict[tuple[object, ...], Info] = {}
        self._current_memo: ContextVar[_Memo] = ContextVar("memo")

    @contextmanager
    def memoized(self) -> Iterator[None]:
        """Surrounds an operation that changes nothing. Its lookups are not repeated; other threads are unaffected."""
        with self._current_memo.set(self._memo()):
            yield

    def _memo(self) -> _Memo:
        return self._current_memo.get(None) or _Memo()

    async def preload_folders(self, path: str, depth_max: int | None) -> None:
        """Memoizes what a walk will list. A refusal is left for the walk to report."""
        memo = self._memo()
        if path.partition("/")[0] == "files" and path not in memo.children and (depth_max is None or depth_max > 1):
            with suppress(InvalidParameter, PermissionDenied):
                for folder, children in (await list_folders(self._calls, path, depth_max)).items():
                    memo.add_children(folder, children)

    async def preload_files(self, paths: Sequence[str]) -> None:
        """Memoizes the files that listings find cheaply. A failure is left for each lookup to report."""
        infos = self._memo().infos
        with suppress(CairnError):
            unknown = (check_text(path, "path") for path in paths if path.startswith("files/") and path not in infos)
            found = await find_neighbors(self._calls, (path.removeprefix("files/") for path in unknown))
            infos.update({info["name"]: info for info in found})

    async def info(self, path: str, version: int | None = None) -> Info:
        if version is not None and path.startswith("trees/"):
            raise ValueError(f"{path}: give the version of a tree in the path, as in trees/NAME@{version}")
        infos = self._memo().infos
        info = infos[path] = infos.get(path) or await self._look_up(path)
        return await self._version(info["file_id"], version) if version is not None and "file_id" in info else info

    async def _look_up(self, path: str) -> Info:
        top, _, rest = path.partition("/")
        if path in ("", "files", "trees"):
            return directory_info(path)
        if top == "trees":
            _, entry, stored_at, _ = await self._resolve(path)
            return tree_info(path, entry, stored_at)
        # An exact match sorts before every other name with this prefix.
        if top == "files" and (first := await first_file(self._calls, check_text(rest, "file_name"))):
            if first["file_name"] == rest:
                if len(self._file_ids) >= FILE_IDS_CACHED_MAX:
                    self._file_ids.clear()
                self._file_ids[path] = first["file_id"]
                return file_info(first)
            if first["file_name"].startswith(f"{rest}/") or await first_file(self._calls, f"{rest}/"):
                return directory_info(path)
        if path in self.empty_directories:
            return directory_info(path)
        raise FileNotFoundError(path)

    async def children(self, path: str) -> list[Info]:
        """A file is listed as itself."""
        memo = self._memo()
        if path not in memo.children:
            memo.add_children(path, await self._list(path))
        return memo.children[path]

    async def _list(self, path: str) -> list[Info]:
        top, _, rest = path.partition("/")
        if path == "":
            return [directory_info("files"), directory_info("trees")]
        if path == "trees":
            names = [tree.name.replace("%", "%25").replace("/", "%2F") async for tree in iter_trees(self._calls)]
            return [directory_info(f"trees/{name}") for name in names]
        if top == "trees":
            return await self._list_tree(path)
        if top != "files":
            raise FileNotFoundError(path)
        listed = [
            directory_info(f"files/{entry['folder_name'][:-1]}") if "folder_name" in entry else file_info(entry)
            async for entry in iter_folder(self._calls, f"{rest}/" if rest else "")
        ]
        if not listed and rest and (info := await self.info(path))["type"] == "file":
            return [info]
        return [info for info in listed if is_segment(info["name"].rpartition("/")[2])]

    async def source(self, path: str, version: int | None) -> Info:
        """Like `info`, for a path that is about to be read."""
        try:
            return await self.info(path, version)
        except _Unavailable as error:
            # zarr would read a missing file as zeros.
            raise OSError(str(error)) from error.__cause__

    async def content(self, info: Info) -> Info:
        """Returns the info of a file with its `digest` or `manifest`. A version stored meanwhile replaces the listed one."""
        if info["type"] != "file":
            raise IsADirectoryError(info["name"])
        if "digest" in info or "manifest" in info:
            return info
        content = self._contents.get(_version_key(info)) or await self._version(info["file_id"], None)
        return content | {"name": info["name"]}

    async def content_at(self, path: str, version: int | None) -> Info:
        """Libraries check a path before they open it. The id from that check saves a lookup, if it still has the name."""
        if file_id := self._file_ids.pop(path, None):
            with suppress(FileNotFound, PermissionDenied):
                if (info := await self._version(file_id, version))["name"] == path:
                    return info
        return await self.content(await self.source(path, version))

    async def _version(self, file_id: str, version: int | None) -> Info:
        details = await self._calls.data("GET", path_of("files", file_id, "info", version=version))
        info = file_info(details) | {"manifest": details["manifest"], "content_type": details["content_type"]}
        if len(self._contents) >= FILE_VERSIONS_CACHED_MAX:
            self._contents.clear()
        self._contents[_version_key(info)] = dict(info)
        return info

    async def _resolve(self, path: str) -> tuple[TreeReader, TreeEntry, datetime, Omissions]:
        tree, _, inner = path.removeprefix("trees/").partition("/")
        # Over HTTP, a name follows an @.
        tree, stored_at = unquote(tree).removeprefix("@"), datetime.fromtimestamp(0, UTC)
        root, is_named, omissions = tree, not is_digest(tree), NO_OMISSIONS

        def refuse_skipped(missing: str) -> None:
            if may_be_skipped(omissions, missing):
                raise _Unavailable(f"{path}: this incomplete version lacks it: read a complete version, or sync again")

        try:
            if is_named:
                trees = self._memo().trees
                named = trees[tree] = trees.get(tree) or await get_named_tree(self._calls, tree)
                root, stored_at, omissions = named.tree, named.stored_at, named.omissions
            reader = TreeReader(self._nodes, hash_of(root), is_named=is_named)
            entry = await reader.resolve(inner, refuse_skipped)
        except FileNotFound as error:
            advice = " (write a slash in a tree's name as %2F)" if is_named and inner and "@" not in tree else ""
            raise _Unavailable(f"{path}: {error}{advice}") from error
        if entry is None:
            raise FileNotFoundError(path)
        return reader, entry, stored_at, omissions

    async def _list_tree(self, path: str) -> list[Info]:
        reader, directory, stored_at, omissions = await self._resolve(path)
        if directory.kind == "file":
            return [tree_info(path, directory, stored_at)]

        def refuse_unread(within: str) -> None:
            for unread in unread_within(omissions, within):
                raise OSError(f"{path}: this version lacks {describe_unread(unread)}: read a complete version")

        refuse_unread(directory.path)
        listed = []
        async for entry in reader.children(directory.path):
            name = f"{path}/{entry.path.rpartition('/')[2]}"
            if entry.target is None:
                listed.append(tree_info(name, entry, stored_at))
            # Links to directories can form cycles, which a recursive listing would follow.
            elif (target := await reader.resolve(entry.path, refuse_unread)) and target.kind == "file":
                listed.append(tree_info(name, target, stored_at))
        return listed


def _version_key(info: Info) -> tuple[object, ...]:
    """A version never changes. Its time distinguishes it from one that got its number after a restore of the server."""
    return info["file_id"], info["version"], info["mtime"], info["size"]
