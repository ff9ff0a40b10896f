"""Writes the files of one `get`, and reports their progress."""

import os
import shutil
import tempfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from threading import Lock
from typing import Any, BinaryIO

from ..limits import PIECE_BYTES


class LocalFiles:
    """Threads may share it. They call the fsspec callback one at a time."""

    def __init__(self, callback: Any, *, counts_files: bool) -> None:
        """A callback that counts files has a branch for the bytes of each."""
        self._callback = callback
        self._counts_files = counts_files
        self._lock = Lock()

    def make_directory(self, source: str, target: str) -> None:
        with self._progress(source, target):
            os.makedirs(target, exist_ok=True)

    @contextmanager
    def create(self, source: str, target: str, size: int) -> Iterator[Callable[[bytes], None]]:
        """Yields the function that writes. See `replacing`."""
        with self._progress(source, target) as progress, replacing(target) as file:

            def write(piece: bytes) -> None:
                file.write(piece)
                with self._lock:
                    progress.relative_update(len(piece))

            with self._lock:
                progress.set_size(size)
            yield write

    @contextmanager
    def _progress(self, source: str, target: str) -> Iterator[Any]:
        if not self._counts_files:
            yield self._callback
            return
        stack = ExitStack()
        with self._lock:
            self._callback.relative_update(1)
            branch = stack.enter_context(self._callback.branched(source, target))
        try:
            yield branch
        finally:
            with self._lock:
                stack.close()


@contextmanager
def replacing(target: str) -> Iterator[BinaryIO]:
    """Yields a file for the new content, which may be unverified. A failed download leaves the target as it was.

    An existing file keeps its inode, and so its owner, its hard links, its mounts and the readers that have it open.
    """
    os.makedirs(os.path.dirname(target) or ".", exist_ok=True)
    old = None
    # This also refuses a directory or a read-only file, before any transfer.
    with suppress(FileNotFoundError), open(os.open(target, os.O_WRONLY), "wb") as existing:
        old = os.fstat(existing.fileno())
    real = os.path.realpath(target)
    if old is None:
        writing = _renamed(real)
    elif old.st_size == 0:
        writing = _in_place(target)
    else:
        writing = _copied(target, os.path.dirname(real))
    with writing as file:
        yield file


@contextmanager
def _copied(target: str, directory: str) -> Iterator[BinaryIO]:
    # The system's temporary directory may be small, or in memory.
    with tempfile.TemporaryFile(dir=directory if os.access(directory, os.W_OK) else None) as staged:
        yield staged
        staged.flush()
        with open(os.open(target, os.O_WRONLY), "wb") as file:
            _check_space(file.fileno(), os.fstat(staged.fileno()).st_size)
            # A copy that is interrupted then leaves a short file, and no mix of two versions.
            file.truncate(0)
            staged.seek(0)
            shutil.copyfileobj(staged, file, PIECE_BYTES)


def _check_space(descriptor: int, new_size: int) -> None:
    """Grows the file and shrinks it again, so that a full disk fails before any old byte is lost."""
    old_size = os.fstat(descriptor).st_size
    # One byte less, so that the file never has its final size without its final content.
    end = new_size - 1
    if end <= old_size:
        return
    try:
        os.posix_fallocate(descriptor, old_size, end - old_size)
    except AttributeError, OSError:
        # macOS and some file systems allocate only by writing. A full disk fails here too.
        at = old_size
        while at < end:
            at += os.pwrite(descriptor, bytes(min(PIECE_BYTES, end - at)), at)
    finally:
        os.ftruncate(descriptor, old_size)


@contextmanager
def _in_place(target: str) -> Iterator[BinaryIO]:
    try:
        with open(target, "wb") as file:
            yield file
    except BaseException:
        with suppress(OSError):
            os.truncate(target, 0)
        raise


@contextmanager
def _renamed(target: str) -> Iterator[BinaryIO]:
    temporary = os.path.join(os.path.dirname(target), f".cairn-{uuid.uuid4().hex}.part")
    try:
        with open(temporary, "xb") as file:
            yield file
        os.replace(temporary, target)
    except BaseException:
        with suppress(OSError):
            os.unlink(temporary)
        raise
