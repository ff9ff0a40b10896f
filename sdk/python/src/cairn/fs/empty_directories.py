"""
The directories that `mkdir` has made, which exist even without a file.

The server has only the names of files, but DuckDB lists a directory between making it and writing to it.
"""

from ..limits import EMPTY_DIRECTORIES_MAX


class EmptyDirectories:
    """Takes paths below `files/`. Threads share it without a lock, since each step is one operation on a set."""

    def __init__(self) -> None:
        self._paths: set[str] = set()

    def __contains__(self, path: str) -> bool:
        return path in self._paths

    def add(self, path: str) -> None:
        if len(self._paths) >= EMPTY_DIRECTORIES_MAX:
            self._paths.clear()
        while path.startswith("files/"):
            self._paths.add(path)
            path = path.rpartition("/")[0]

    def remove(self, path: str) -> int:
        """Removes a directory and those below it, and returns their number."""
        removed = [each for each in self._paths.copy() if f"{each}/".startswith(f"{path}/")]
        self._paths.difference_update(removed)
        return len(removed)
