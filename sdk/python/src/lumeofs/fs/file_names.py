"""
Maps paths below `files/` to the names of files.

A name is any text, but a listing shows only those that form a hierarchy of paths. So the file system creates no others.
"""

from __future__ import annotations

from contextlib import suppress

from ..calls import Calls
from ..errors import PermissionDenied
from ..named_files import find_file, first_file


async def canonical_path(calls: Calls, path: str) -> str:
    """Drops empty and `.` segments, unless a file has exactly this name."""
    top, _, name = path.partition("/")
    normal = "/".join(segment for segment in path.split("/") if segment not in ("", "."))
    if top != "files" or normal == path:
        return path
    with suppress(PermissionDenied):
        if await find_file(calls, name):
            return path
    return normal


async def check_new_name(calls: Calls, name: str) -> None:
    """Raises an `OSError` if a new file would not fit into the hierarchy. Concurrent writers can still collide."""
    if not name:
        raise IsADirectoryError("files is a directory")
    first = await _first_name(calls, name)
    if first == name:
        return
    if ".." in name.split("/"):
        raise OSError(f"files/{name}: the path of a new file must not contain '..'")
    if first and await _first_name(calls, f"{name}/"):
        raise IsADirectoryError(f"files/{name} is a directory")
    parent = name
    # The ancestors of an existing directory need no check.
    while (parent := parent.rpartition("/")[0]) and not first.startswith(f"{parent}/"):
        first = await _first_name(calls, parent)
        if first == parent:
            raise NotADirectoryError(f"files/{parent} is a file")


async def _first_name(calls: Calls, prefix: str) -> str:
    """Empty if there is none that the caller may read."""
    with suppress(PermissionDenied):
        if file := await first_file(calls, prefix):
            return file["file_name"]
    return ""
