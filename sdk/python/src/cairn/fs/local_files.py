"""Writes the files of one `get`, and reports their progress."""

from __future__ import annotations

import os
import shutil
import tempfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from threading import Lock
from typing import Any, BinaryIO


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
    """Yields a file for the new content, which may be unverified. An exception leaves the target as it was."""
    os.makedirs(os.path.dirname(target) or ".", exist_ok=True)
    old = None
    # This also refuses a directory or a read-only file, before any transfer.
    with suppress(FileNotFoundError), open(os.open(target, os.O_WRONLY), "wb") as existing:
        old = os.fstat(existing.fileno())
    real = os.path.realpath(target)
    # The caller may hold an empty file open to read the result, as with `NamedTemporaryFile`.
    if old and old.st_size == 0:
        writing = _in_place(target)
    elif old and (old.st_nlink > 1 or not os.access(os.path.dirname(real), os.W_OK)):
        writing = _copied(target)
    else:
        writing = _renamed(real, old)
    with writing as file:
        yield file


@contextmanager
def _copied(target: str) -> Iterator[BinaryIO]:
    """For a file that a rename cannot replace, or would part from its hard links."""
    with tempfile.TemporaryFile() as staged:
        yield staged
        staged.seek(0)
        with _in_place(target) as file:
            shutil.copyfileobj(staged, file)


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
def _renamed(target: str, old: os.stat_result | None) -> Iterator[BinaryIO]:
    temporary = os.path.join(os.path.dirname(target), f".cairn-{uuid.uuid4().hex}.part")
    mode = old.st_mode & 0o777 if old else 0o666
    try:
        with open(temporary, "xb", opener=lambda path, flags: os.open(path, flags, mode)) as file:
            yield file
        if old:
            os.chmod(temporary, mode)
        os.replace(temporary, target)
    except BaseException:
        with suppress(OSError):
            os.unlink(temporary)
        raise
