"""Writes the files of one `get`, and reports their progress."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from threading import Lock
from typing import Any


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
        """Yields the function that writes. An exception empties the file, whose bytes may be unverified."""
        os.makedirs(os.path.dirname(target) or ".", exist_ok=True)
        with self._progress(source, target) as progress, open(target, "wb") as file:

            def write(piece: bytes) -> None:
                file.write(piece)
                with self._lock:
                    progress.relative_update(len(piece))

            with self._lock:
                progress.set_size(size)
            try:
                yield write
            except BaseException:
                with suppress(OSError):
                    file.truncate(0)
                raise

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
