"""
Maps paths below `files/` to the names of files.

A name is any text, but a listing shows only those that form a hierarchy of paths. So the file system creates no others.
"""

import time
from bisect import bisect_left, insort
from collections.abc import Sequence
from contextlib import suppress
from threading import Lock

from ..calls import Calls
from ..errors import PermissionDenied
from ..limits import BURST_SECONDS, BURST_WRITES_MAX, BURST_WRITES_MIN, CURSOR_PAGE, LISTED_PER_WANTED_MAX
from ..named_files import find_file, first_file, iter_files
from ..per_process import PerProcess
from .listings import common_prefix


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


class NameChecker:
    """
    Checks that new files fit into the hierarchy. Concurrent writers can still collide.

    A burst of single writes, such as the chunks of an array, shares one listing of their folder. That listing can only
    accept a name: a refusal always rests on new requests.
    """

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._burst = PerProcess(lambda: _Burst(calls))

    async def check(self, names: Sequence[str]) -> None:
        """Raises an `OSError` for a name that does not fit."""
        burst = self._burst.get()
        if len(names) > 1:
            burst.end()
        elif known := await burst.known_names(names[0]):
            try:
                await _check(known, names[0])
                insort(known.accepted, names[0])
                return
            except OSError:
                burst.end()
        await _check_anew(self._calls, names)


class _Burst:
    """Single writes in quick succession. Its threads wait for one listing, so it serves only the blocking client."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._lock = Lock()
        self._ends_at = float("-inf")
        self._count = 0
        self._folder = ""
        self._known: _KnownNames | None = None

    def end(self) -> None:
        self._ends_at = float("-inf")

    async def known_names(self, name: str) -> _KnownNames | None:
        """Counts a write. None while the writes are too few to be worth a listing."""
        with self._lock:
            if time.monotonic() > self._ends_at or self._count == BURST_WRITES_MAX:
                self._ends_at, self._count, self._folder, self._known = time.monotonic() + BURST_SECONDS, 0, name, None
            self._count += 1
            shared = common_prefix(self._folder, name)
            folder = shared[: shared.rfind("/") + 1]
            if self._count > BURST_WRITES_MIN and (self._known is None or folder != self._folder):
                known = _KnownNames(self._calls)
                await known.preload(folder, CURSOR_PAGE)
                self._known = known
            self._folder = folder
            return self._known


async def _check_anew(calls: Calls, names: Sequence[str]) -> None:
    known = _KnownNames(calls)
    if len(names) > 1:
        await known.preload(common_prefix(*names), max(CURSOR_PAGE, len(names) * LISTED_PER_WANTED_MAX))
    for name in sorted(names):
        await _check(known, name)
        known.accepted.append(name)


async def _check(known: _KnownNames, name: str) -> None:
    if not name:
        raise IsADirectoryError("files is a directory")
    first = await known.first(name)
    if first == name:
        return
    if ".." in name.split("/"):
        raise OSError(f"files/{name}: the path of a new file must not contain '..'")
    if first and await known.first(f"{name}/"):
        raise IsADirectoryError(f"files/{name} is a directory")
    parent = name
    # The ancestors of an existing directory need no check.
    while (parent := parent.rpartition("/")[0]) and not first.startswith(f"{parent}/"):
        first = await known.first(parent)
        if first == parent:
            raise NotADirectoryError(f"files/{parent} is a file")


class _KnownNames:
    """The names that the caller may read, and those that it is about to store."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._listed_prefix: str | None = None
        self._listed: list[str] = []
        self._requested: dict[str, str] = {}
        self.accepted: list[str] = []
        """Sorted."""

    async def preload(self, prefix: str, count_max: int) -> None:
        """Lists the names with a prefix, unless they are too many."""
        with suppress(PermissionDenied):
            async for file in iter_files(self._calls, prefix, CURSOR_PAGE):
                self._listed.append(file["file_name"])
                if len(self._listed) == count_max:
                    return
            self._listed_prefix = prefix

    async def first(self, prefix: str) -> str:
        """Empty if no name has this prefix."""
        accepted = _first_of(self.accepted, prefix)
        return min(filter(None, [accepted, await self._first_stored(prefix)]), default="")

    async def _first_stored(self, prefix: str) -> str:
        if self._listed_prefix is not None and prefix.startswith(self._listed_prefix):
            return _first_of(self._listed, prefix)
        if prefix not in self._requested:
            file = None
            with suppress(PermissionDenied):
                file = await first_file(self._calls, prefix)
            self._requested[prefix] = file["file_name"] if file else ""
        return self._requested[prefix]


def _first_of(names: list[str], prefix: str) -> str:
    index = bisect_left(names, prefix)
    return names[index] if index < len(names) and names[index].startswith(prefix) else ""
