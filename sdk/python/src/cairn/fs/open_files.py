"""The file objects of the file system."""

import io
import os
import sys
import tempfile
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, BinaryIO, cast

from fsspec.spec import AbstractBufferedFile

from ..limits import KEPT_READ_BYTES_MAX, KEPT_READS_MAX, PART_BYTES, READ_AHEAD_BYTES_MAX
from .infos import Info


class FileReader(AbstractBufferedFile):
    """
    Keeps reading the version that it opened.

    It reads ahead as much as it has read since the last jump, so a scan needs few requests and a seek wastes nothing.
    It keeps the blocks of its last small reads, because readers of formats such as HDF5 return to them.

    DuckDB calls `seek` and then `read` from several threads without a lock. A read therefore starts at the offset that
    its own thread has just sought, if there is one.
    """

    def __init__(self, fs: Any, info: Info, options: dict[str, Any]) -> None:
        self._details = info
        self._options = options
        self._window = b""
        self._window_start = self._run_start = 0
        self._kept: deque[tuple[int, bytes]] = deque(maxlen=KEPT_READS_MAX)
        self._lock = threading.Lock()
        # The cache type `background` fetches in a thread of its own, for which `read` waits with `_lock`.
        self._window_lock = threading.Lock()
        self._sought: dict[int, int] = {}
        super().__init__(fs, info["name"], "rb", size=info["size"], **options)

    def seek(self, loc: int, whence: int = os.SEEK_SET) -> int:
        with self._lock:
            offset: int = super().seek(loc, whence)
            if whence == os.SEEK_SET:
                self._sought[threading.get_ident()] = offset
            else:
                self._sought.clear()
            return offset

    def read(self, length: int = -1) -> bytes:
        with self._lock:
            offset = self._sought.pop(threading.get_ident(), None)
            if offset is None:
                # The threads take turns at one position, so this read uses up the seeks of the others.
                self._sought.clear()
            else:
                super().seek(offset)
            return cast(bytes, super().read(length))

    def _fetch_range(self, start: int, end: int) -> bytes:
        end = min(end, self.size)
        with self._window_lock:
            if not 0 <= start - self._window_start <= len(self._window):
                self._window = b""
                self._window_start = self._run_start = start
            while end > (window_end := self._window_start + len(self._window)):
                ahead = min(READ_AHEAD_BYTES_MAX, start - self._run_start)
                at, blocks = self._blocks_from(window_end, end + ahead)
                self._window = self._window[start - self._window_start :] + blocks[window_end - at :]
                self._window_start = start
            return self._window[start - self._window_start : end - self._window_start]

    def _blocks_from(self, start: int, end: int) -> tuple[int, bytes]:
        """Returns blocks that include `start`, and their offset. Kept blocks may end before `end`."""
        for kept in self._kept:
            if 0 <= start - kept[0] < len(kept[1]):
                self._kept.remove(kept)
                self._kept.appendleft(kept)
                return kept
        fetched: tuple[int, bytes] = self.fs._read_blocks(self._details, start, end)
        if len(fetched[1]) <= KEPT_READ_BYTES_MAX:
            self._kept.appendleft(fetched)
        return fetched

    def __reduce__(self) -> tuple[object, ...]:
        return FileReader, (self.fs, self._details, self._options), {"loc": self.loc}


class FileWriter(AbstractBufferedFile):
    """
    Spools the content, and stores it when it is closed.

    It stores nothing after an exception in its `with` block, or if it is closed during an exception that was raised
    after it was opened. The wrappers of `fsspec.open` and pandas only close it, without passing on the exception.
    """

    def __init__(self, fs: Any, path: str, store: Callable[[BinaryIO], None], autocommit: bool) -> None:
        self._store = store
        self._failure: BaseException | None = None
        self._earlier_exceptions = _active_exceptions()
        self._spool = tempfile.SpooledTemporaryFile(PART_BYTES)  # noqa: SIM115
        super().__init__(fs, path, "wb", autocommit=autocommit)

    def _upload_chunk(self, final: bool = False) -> None:
        if not self._spool.closed:
            try:
                self._write_spool(self.buffer.getvalue())
            except BaseException as error:
                # A wrapper closes the file without passing on the exception.
                self.discard()
                self._failure = error
                raise
        if final and self.autocommit:
            self.commit()

    def _write_spool(self, data: bytes) -> None:
        try:
            self._spool.write(data)
            self._spool.flush()
        except OSError as error:
            advice = f"the content is kept in {tempfile.gettempdir()} until it is stored: set TMPDIR to a larger disk"
            raise OSError(error.errno, f"{self.path}: {error.strerror}; {advice}") from error

    def commit(self) -> None:
        if self._failure is not None:
            raise self._failure
        if not self._spool.closed:
            with self._spool as spool:
                spool.seek(0)
                self._store(cast(BinaryIO, spool))

    def discard(self) -> None:
        self._failure = None
        # Closing repeats a write that has failed.
        with suppress(OSError):
            self._spool.close()

    def close(self) -> None:
        error = sys.exception()
        has_failed = not self.closed and id(error) not in self._earlier_exceptions
        self._earlier_exceptions.clear()
        if has_failed and error is not None and not isinstance(error, StopIteration | StopAsyncIteration):
            self.discard()
            # A caller that is handling the exception would otherwise take the file for stored.
            error.add_note(f"{self.path} was not stored, because it was closed during this exception")
            raise error
        super().close()

    def __exit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        if kind is not None:
            self.discard()
        self.close()


def _active_exceptions() -> dict[int, BaseException]:
    """Returns the exceptions that the enclosing `except` and `finally` blocks handle, by identity."""
    found: dict[int, BaseException] = {}
    error = sys.exception()
    while error is not None and id(error) not in found:
        found[id(error)] = error
        error = error.__context__
    return found


class CompressedWriter(io.BufferedIOBase):
    """Unlike the compressor itself, it notifies its `FileWriter` of an exception, and closes it."""

    def __init__(self, file: FileWriter, compress: Callable[..., BinaryIO]) -> None:
        self._file = file
        self._compressor = compress(file, mode="w")

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return self._compressor.write(data)

    def tell(self) -> int:
        return self._compressor.tell()

    def discard(self) -> None:
        self._file.discard()

    def close(self) -> None:
        if not self.closed:
            super().close()
            with self._file:
                self._compressor.close()

    def __exit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        if kind is not None:
            self.discard()
        self.close()


class TextWriter(io.TextIOWrapper):
    """Notifies the `FileWriter` or `CompressedWriter` below it of an exception."""

    def __exit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        if kind is not None:
            cast(FileWriter, self.buffer).discard()
        self.close()
