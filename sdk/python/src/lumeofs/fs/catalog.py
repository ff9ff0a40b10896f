"""Maps `files/NAME` and `trees/TREE/PATH` to fsspec's info dicts, and reads the immutable content that one names."""

from __future__ import annotations

from datetime import datetime, timezone
from typing import Any
from urllib.parse import unquote

from ..blobs.node_cache import NodeCache
from ..blobs.read import read_blob
from ..calls import Calls, path_of
from ..errors import FileNotFound, StorageError, referenced_content
from ..formats.digest import Digest, hash_of, is_digest
from ..formats.tree_entry import TreeEntry
from ..manifest import children_of
from ..named_files import find_file, first_file, iter_folder
from ..shapes import FileEntry
from ..trees.names import get_named_tree, iter_trees
from ..trees.reader import TreeReader

Info = dict[str, Any]


class _TreeNotFound(FileNotFoundError):
    """The tree of a path does not exist."""


class Catalog:
    """Only nodes are cached. Names are looked up each time, so no listing is stale."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._nodes = NodeCache(calls)

    async def info(self, path: str, version: int | None = None) -> Info:
        top, _, rest = path.partition("/")
        if path in ("", "files", "trees"):
            return _directory(path)
        if top == "trees":
            if version is not None:
                raise ValueError(f"{path}: give the version of a tree in the path, as in trees/NAME@{version}")
            _, entry, stored_at = await self._resolve(path)
            return _tree_info(path, entry, stored_at)
        if top == "files":
            if file := await find_file(self._calls, rest):
                return _file_info(file) if version is None else await self._version(file["file_id"], version)
            if await first_file(self._calls, f"{rest}/"):
                return _directory(path)
        raise FileNotFoundError(path)

    async def children(self, path: str) -> list[Info]:
        """A file is listed as itself."""
        top, _, rest = path.partition("/")
        if path == "":
            return [_directory("files"), _directory("trees")]
        if path == "trees":
            names = [tree.name.replace("%", "%25").replace("/", "%2F") async for tree in iter_trees(self._calls)]
            return [_directory(f"trees/{name}") for name in names]
        if top == "trees":
            return await self._list_tree(path)
        if top != "files":
            raise FileNotFoundError(path)
        listed = [
            _directory(f"files/{entry['folder_name'][:-1]}") if "folder_name" in entry else _file_info(entry)
            async for entry in iter_folder(self._calls, f"{rest}/" if rest else "")
        ]
        if not listed and rest and (info := await self.info(path))["type"] == "file":
            return [info]
        # A file's name is any text. One such as `a/../b` would make a recursive download leave its directory.
        return [info for info in listed if info["name"].rpartition("/")[2] not in ("", ".", "..")]

    async def content(self, path: str, version: int | None = None) -> Info:
        """Returns the info of a file with its `digest` or `manifest`, for `read`."""
        try:
            info = await self.info(path, version)
        except _TreeNotFound as error:
            # The tree may have been pruned while an array was open. zarr would read a missing file as zeros.
            raise OSError(str(error)) from error.__cause__
        if info["type"] != "file":
            raise IsADirectoryError(path)
        if "file_id" in info and version is None:
            return await self._version(info["file_id"], None) | {"name": info["name"]}
        return info

    async def _version(self, file_id: str, version: int | None) -> Info:
        details = await self._calls.data("GET", path_of("files", file_id, "info", version=version))
        return _file_info(details) | {"manifest": details["manifest"], "content_type": details["content_type"]}

    async def read(self, info: Info, start: int, end: int) -> bytes:
        end = min(end, info["size"])
        if start >= end:
            return b""
        with referenced_content():
            if "digest" in info:
                data = await read_blob(self._calls, Digest(hash_of(info["digest"]), info["size"]), start, end)
            else:
                data = await self._read_chunks(hash_of(info["manifest"]), None, start, end)
        if len(data) != end - start:
            raise StorageError("the content is shorter than its recorded size")
        return data

    async def _read_chunks(self, node: bytes, wanted_level: int | None, start: int, end: int) -> bytes:
        level, children = children_of(await self._nodes.get(node), wanted_level)
        pieces = []
        for child, size in children:
            if start < size and end > 0:
                if level == 0:
                    pieces.append(await read_blob(self._calls, Digest(child, size), max(0, start), min(end, size)))
                else:
                    pieces.append(await self._read_chunks(child, level - 1, start, end))
            start, end = start - size, end - size
        return b"".join(pieces)

    async def _resolve(self, path: str) -> tuple[TreeReader, TreeEntry, datetime]:
        tree, _, inner = path.removeprefix("trees/").partition("/")
        tree, stored_at = unquote(tree), datetime.fromtimestamp(0, timezone.utc)
        root, is_named = tree, not is_digest(tree)
        try:
            if is_named:
                named = await get_named_tree(self._calls, tree)
                root, stored_at = named.tree, named.stored_at
            reader = TreeReader(self._nodes, hash_of(root), is_named=is_named)
            entry = await reader.resolve(inner)
        except FileNotFound as error:
            advice = " (write a slash in a tree's name as %2F)" if is_named and inner and "@" not in tree else ""
            raise _TreeNotFound(f"{path}: {error}{advice}") from error
        if entry is None:
            raise FileNotFoundError(path)
        return reader, entry, stored_at

    async def _list_tree(self, path: str) -> list[Info]:
        reader, directory, stored_at = await self._resolve(path)
        if directory.kind == "file":
            return [_tree_info(path, directory, stored_at)]
        listed = []
        async for entry in reader.children(directory.path):
            name = f"{path}/{entry.path.rpartition('/')[2]}"
            if entry.target is None:
                listed.append(_tree_info(name, entry, stored_at))
            # Links to directories can form cycles, which a recursive listing would follow.
            elif (target := await reader.resolve(entry.path)) and target.kind == "file":
                listed.append(_tree_info(name, target, stored_at))
        return listed


def _directory(path: str) -> Info:
    return {"name": path, "type": "directory", "size": 0}


def _file_info(file: FileEntry) -> Info:
    return {
        "name": f"files/{file['file_name']}",
        "type": "file",
        "size": file["file_size"],
        "mtime": datetime.fromisoformat(file["modified_at"].replace("Z", "+00:00")).timestamp(),
        "file_id": file["file_id"],
        "version": file["version"],
    }


def _tree_info(path: str, entry: TreeEntry, stored_at: datetime) -> Info:
    if entry.digest is None:
        return _directory(path)
    mtime = stored_at.timestamp() if entry.modified_at_ms is None else entry.modified_at_ms / 1000
    return {"name": path, "type": "file", "size": entry.digest.size, "mtime": mtime, "digest": str(entry.digest)}
