"""
The directory that a checkout writes to.

Each path is opened one name at a time without following links, so no write leaves the directory. A file is written
under a temporary name, and gets its own only when it is complete. Threads may write different entries concurrently.
"""

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from posixpath import join
from threading import Lock
from typing import BinaryIO, NamedTuple

from ..formats.tree_entry import TreeEntry
from .permissions import inherit_permissions, mode_of
from .record_directory import temporary_name
from .scan import read_entry


class Write(NamedTuple):
    entry: TreeEntry
    location: str
    """The entry's path, unless it is staged."""
    replaces: os.stat_result | None


@dataclass(frozen=True)
class Destination:
    root: Path
    force: bool
    """Allows replacing a file or link that has changed since it was compared."""
    _renaming: Lock = field(default_factory=Lock)
    """Makes a check and its rename one step. Two entries can be the same file where case is ignored."""

    def status(self, path: str) -> os.stat_result | None:
        with suppress(FileNotFoundError, NotADirectoryError), self._parent(path) as (parent, name):
            return _status(parent, name)
        return None

    def is_directory(self, path: str) -> bool:
        status = self.status(path)
        return status is not None and stat.S_ISDIR(status.st_mode)

    def is_same(self, path: str, other: str) -> bool:
        """Whether the disk takes both spellings for one entry."""
        if path == other:
            return True
        first, second = self.status(path), self.status(other)
        return first is not None and second is not None and os.path.samestat(first, second)

    def is_unchanged(self, path: str, before: os.stat_result) -> bool:
        return _stamp(self.status(path)) == _stamp(before)

    def read(self, path: str, *, times: bool = False) -> TreeEntry | None:
        with self._parent(path) as (parent, name):
            return read_entry(path, name, dir_fd=parent, times=times)

    def children(self, directory: str) -> set[str]:
        with self._parent(join(directory, "")) as (descriptor, _):
            return {join(directory, name) for name in os.listdir(descriptor)}

    def extras(self, directory: str, wanted: set[str]) -> list[str]:
        """The children that are not wanted. A case-insensitive file system may list a wanted one in another spelling."""
        listed = self.children(directory)
        respelled = {status.st_ino for status in map(self.status, wanted - listed) if status}
        return [
            path for path in sorted(listed - wanted) if (found := self.status(path)) and found.st_ino not in respelled
        ]

    def write(self, write: Write, content: bytes = b"") -> None:
        if write.entry.digest is not None:
            with self.create_file(write) as file:
                file.write(content)
        elif write.entry.target is not None:
            with self._temporary(write) as (parent, temporary):
                os.symlink(write.entry.target, temporary, dir_fd=parent)
        else:
            with self._parent(write.location, create=True) as (parent, name):
                _make_directory(parent, name)

    @contextmanager
    def create_file(self, write: Write) -> Iterator[BinaryIO]:
        """The file appears if the block ends without an exception."""
        mode = mode_of(write.entry) & (0o777 if write.replaces is None else 0o700)
        with self._temporary(write) as (parent, temporary):
            descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode, dir_fd=parent)
            with open(descriptor, "wb") as file:
                yield file
                if write.replaces is not None:
                    inherit_permissions(descriptor, write.entry, write.replaces)
                if write.replaces is not None or write.location != write.entry.path:
                    # A power failure must not replace the old content with an incomplete file.
                    file.flush()
                    os.fsync(descriptor)

    def set_time(self, entry: TreeEntry) -> None:
        if entry.modified_at_ms is not None:
            time = entry.modified_at_ms * 10**6
            with self._parent(entry.path) as (parent, name):
                if os.lstat(name, dir_fd=parent).st_nlink == 1:
                    os.utime(name, ns=(time, time), dir_fd=parent, follow_symlinks=False)

    def rename(self, path: str, new_name: str) -> None:
        with self._parent(path) as (parent, name):
            os.rename(name, new_name, src_dir_fd=parent, dst_dir_fd=parent)

    def remove(self, path: str) -> None:
        """Removes a file, a link or an empty directory."""
        with self._parent(path) as (parent, name):
            (os.rmdir if self.is_directory(path) else os.unlink)(name, dir_fd=parent)

    def remove_all(self, path: str) -> None:
        if self.is_directory(path):
            for child in self.children(path):
                self.remove_all(child)
        self.remove(path)

    @contextmanager
    def _temporary(self, write: Write) -> Iterator[tuple[int, str]]:
        temporary = temporary_name()
        with self._parent(write.location, create=True) as (parent, name):
            try:
                yield parent, temporary
                with self._renaming:
                    if not self.force and _stamp(_status(parent, name)) not in (None, _stamp(write.replaces)):
                        raise FileExistsError(f"{write.entry.path!r} was created or modified during the checkout")
                    os.replace(temporary, name, src_dir_fd=parent, dst_dir_fd=parent)
            except BaseException:
                with suppress(FileNotFoundError):
                    os.unlink(temporary, dir_fd=parent)
                raise

    @contextmanager
    def _parent(self, path: str, *, create: bool = False) -> Iterator[tuple[int, str]]:
        *directories, last = path.split("/")
        current = os.open(self.root, os.O_RDONLY | os.O_DIRECTORY)
        try:
            for name in directories:
                if create:
                    _make_directory(current, name)
                outer, current = current, os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=current)
                os.close(outer)
            yield current, last
        finally:
            os.close(current)


def _make_directory(parent: int, name: str) -> None:
    try:
        os.mkdir(name, dir_fd=parent)
    except OSError:
        status = _status(parent, name)
        if status is None or not stat.S_ISDIR(status.st_mode):
            raise


def _status(parent: int, name: str) -> os.stat_result | None:
    try:
        return os.lstat(name, dir_fd=parent)
    except FileNotFoundError:
        return None


def _stamp(status: os.stat_result | None) -> tuple[int, int, int] | None:
    return None if status is None else (status.st_ino, status.st_size, status.st_mtime_ns)
