"""
The directory that a checkout writes to.

Each path is opened one name at a time without following links, so no write leaves the directory. A file is written
under a temporary name, and gets its own only when it is complete.
"""

from __future__ import annotations

import os
import secrets
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import BinaryIO, Literal

from ..formats.tree_entry import TreeEntry
from .scan import read_entry


@dataclass(frozen=True)
class Destination:
    root: Path
    force: bool
    """Allows replacing whatever is in the way, except a directory that is not empty."""

    def compare(self, entry: TreeEntry) -> Literal["current", "write", "conflict"]:
        """Changes nothing."""
        try:
            with self._parent(entry, create=False) as (parent, name):
                found = read_entry(entry.path, name, dir_fd=parent, times=entry.modified_at_ms is not None)
                # `set_time` corrects a file in place, unless it has other names, which may be outside the directory.
                if found is not None and os.lstat(name, dir_fd=parent).st_nlink == 1:
                    found = replace(found, modified_at_ms=entry.modified_at_ms)
        except FileNotFoundError:
            return "write"
        except NotADirectoryError:
            found = None
        if found == entry:
            return "current"
        is_occupied = found is not None and found.kind == "directory" and os.listdir(self.root / entry.path)
        return "write" if self.force and not is_occupied else "conflict"

    def write(self, entry: TreeEntry, content: bytes = b"") -> None:
        if entry.digest is not None:
            with self.create_file(entry) as file:
                file.write(content)
            return
        with self._parent(entry, create=True) as (parent, name):
            if entry.target is None:
                self._make_directory(parent, name)
            elif not self.force:
                os.symlink(entry.target, name, dir_fd=parent)
            else:
                with self._staged(parent, name) as temporary:
                    os.symlink(entry.target, temporary, dir_fd=parent)

    @contextmanager
    def create_file(self, entry: TreeEntry) -> Iterator[BinaryIO]:
        """The file appears if the block ends without an exception."""
        mode = (0o777 if entry.executable else 0o666) & (0o555 if entry.readonly else 0o777)
        with self._parent(entry, create=True) as (parent, name), self._staged(parent, name) as temporary:
            descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode, dir_fd=parent)
            with open(descriptor, "wb") as file:
                yield file
                if _type_of(parent, name) is not None:
                    # A power failure must not replace the old content with an incomplete file.
                    file.flush()
                    os.fsync(descriptor)

    def set_time(self, entry: TreeEntry) -> None:
        if entry.modified_at_ms is not None:
            time = entry.modified_at_ms * 10**6
            with self._parent(entry, create=False) as (parent, name):
                if os.lstat(name, dir_fd=parent).st_nlink == 1:
                    os.utime(name, ns=(time, time), dir_fd=parent, follow_symlinks=False)

    @contextmanager
    def _staged(self, parent: int, name: str) -> Iterator[str]:
        temporary = f".cairn-{secrets.token_hex(8)}"
        try:
            yield temporary
            existing = _type_of(parent, name)
            if existing is not None and not self.force:
                raise FileExistsError(f"{name!r} was created during the checkout")
            if existing == stat.S_IFDIR:
                os.rmdir(name, dir_fd=parent)
            os.replace(temporary, name, src_dir_fd=parent, dst_dir_fd=parent)
        except BaseException:
            with suppress(FileNotFoundError):
                os.unlink(temporary, dir_fd=parent)
            raise

    @contextmanager
    def _parent(self, entry: TreeEntry, *, create: bool) -> Iterator[tuple[int, str]]:
        *directories, last = entry.path.split("/")
        current = os.open(self.root, os.O_RDONLY | os.O_DIRECTORY)
        try:
            for name in directories:
                if create:
                    self._make_directory(current, name)
                outer, current = current, os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=current)
                os.close(outer)
            yield current, last
        finally:
            os.close(current)

    def _make_directory(self, parent: int, name: str) -> None:
        existing = _type_of(parent, name)
        if existing != stat.S_IFDIR:
            if existing is not None and self.force:
                os.unlink(name, dir_fd=parent)
            os.mkdir(name, dir_fd=parent)


def _type_of(parent: int, name: str) -> int | None:
    try:
        return stat.S_IFMT(os.lstat(name, dir_fd=parent).st_mode)
    except FileNotFoundError:
        return None
