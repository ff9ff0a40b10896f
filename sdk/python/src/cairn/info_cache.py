"""An LRU cache of file details. Callers must revalidate an entry with the server by its ETag."""

from collections import OrderedDict
from threading import Lock

from .shapes import FileInfo


class InfoCache:
    """Thread-safe."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._entries: OrderedDict[str, tuple[str, FileInfo]] = OrderedDict()
        self._lock = Lock()

    def get(self, file_id: str) -> tuple[str, FileInfo] | None:
        with self._lock:
            entry = self._entries.get(file_id)
            if entry is not None:
                self._entries.move_to_end(file_id)
            return entry

    def put(self, file_id: str, tag: str, info: FileInfo) -> None:
        with self._lock:
            self._entries[file_id] = (tag, info)
            self._entries.move_to_end(file_id)
            while len(self._entries) > self._size:
                self._entries.popitem(last=False)
