"""Describes local files as the entries of a tree. Links are recorded, not followed."""

import os
import re
import stat
from collections.abc import Callable
from pathlib import Path

from blake3 import blake3

from ..errors import InvalidParameter
from ..formats.digest import Digest
from ..formats.tree_entry import TreeEntry
from ..limits import PIECE_BYTES, TREE_TIME_MS_MAX, TREE_TIME_MS_MIN
from .check_ignore import check_ignore
from .ignore_file import LocalIgnoreFiles, is_state_directory
from .omissions import Omissions
from .patterns import Patterns

_UNFINISHED = re.compile(r"\.cairn-[0-9a-f]{32}\.part\Z")
"""The temporary files of interrupted downloads."""


def scan(
    root: Path,
    exclude: Callable[[str], bool] | None,
    ignore: Patterns,
    times: bool,
    local: LocalIgnoreFiles,
    above: Callable[[str, bool], bool | None] | None,
) -> tuple[list[TreeEntry], Omissions]:
    """Returns the entries sorted by path, and what was left out. `above` decides where no pattern matches."""
    check_ignore(ignore, root, (), "sent")
    local.refuse_excluded_directory()

    def is_ignored(path: str, is_directory: bool) -> bool:
        decision = ignore.decide(path, is_directory)
        if decision is None:
            decision = local.decide(path, is_directory)
        return bool(above(path, is_directory) if decision is None and above else decision)

    entries, excluded = [], []
    pending = [""]
    while pending:
        prefix = pending.pop()
        paths = []
        for child in list(os.scandir(root / prefix)):
            path, is_directory = prefix + child.name, child.is_dir(follow_symlinks=False)
            if is_state_directory(path, is_directory):
                continue
            if exclude is not None and exclude(path):
                excluded.append(path)
            elif not _UNFINISHED.search(path) and not is_ignored(path, is_directory):
                paths.append(path)
        if prefix and not paths:
            entries.append(TreeEntry(prefix[:-1]))
        for path in paths:
            entry = read_entry(path, os.path.join(root, path), times=times)
            if entry is None:
                raise InvalidParameter(f"a tree cannot contain {path!r}: it is not a file, link or directory")
            if entry.kind == "directory":
                pending.append(f"{path}/")
            else:
                entries.append(entry)
    return sorted(entries, key=lambda entry: entry.path), Omissions(ignore.lines, tuple(excluded))


def read_entry(path: str, location: str, *, dir_fd: int | None = None, times: bool = False) -> TreeEntry | None:
    """Describes what is at `location` as the entry `path`. Returns None for a device, pipe or socket."""
    status = os.lstat(location, dir_fd=dir_fd)
    mode = status.st_mode
    if stat.S_ISLNK(mode):
        return TreeEntry(path, target=os.readlink(location, dir_fd=dir_fd))
    if not stat.S_ISREG(mode):
        return TreeEntry(path) if stat.S_ISDIR(mode) else None
    hasher, size = blake3(), 0
    with open(os.open(location, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=dir_fd), "rb", 0) as file:
        while piece := file.read(min(PIECE_BYTES, status.st_size - size)):
            hasher.update(piece)
            size += len(piece)
    time = min(TREE_TIME_MS_MAX, max(TREE_TIME_MS_MIN, status.st_mtime_ns // 10**6)) if times else None
    executable, readonly = bool(mode & stat.S_IXUSR), not mode & stat.S_IWUSR
    return TreeEntry(path, Digest(hasher.digest(), size), None, executable, readonly, time)
