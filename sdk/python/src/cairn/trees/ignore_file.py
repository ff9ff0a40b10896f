"""
The `.cairnignore` files of a directory or a tree. Each applies below its folder, and the deepest one that matches a path
decides, as in Git. Unlike in Git, they cannot exclude an ignore file: a checkout needs it to know what to preserve.
"""

import stat
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from posixpath import basename, dirname, join

from ..blobs.read import read_blob
from ..calls import Calls
from ..errors import CairnError, InvalidParameter, error_of_name, referenced_content, with_reason
from ..formats.digest import Digest
from ..formats.tree_entry import TreeEntry
from ..limits import IGNORE_FILE_BYTES_MAX
from .patterns import Patterns, with_parents
from .reader import TreeReader
from .record_directory import STATE_DIRECTORY_NAME, real_path, working_copy_top

IGNORE_FILE_NAME = ".cairnignore"

type IgnoreFiles = Callable[[str], Patterns | None]
"""Returns the patterns of a folder's file, if it has one. The top is the empty folder."""


def is_state_directory(path: str, is_directory: bool) -> bool:
    return is_directory and basename(path) == STATE_DIRECTORY_NAME


def decide_by_files(files: IgnoreFiles, path: str, is_directory: bool) -> bool | None:
    """Whether the files exclude the path itself. None if no pattern matches."""
    for folder in _folders_above(path):
        patterns = files(folder)
        if patterns is not None and (is_directory or basename(path) != IGNORE_FILE_NAME):
            decision = patterns.decide(path[len(folder) + 1 :] if folder else path, is_directory)
            if decision is not None:
                return decision
    return None


class LocalIgnoreFiles:
    """Those of a directory, and of its parents up to the top of the working copy. Each is read once, when it is needed."""

    def __init__(self, directory: Path) -> None:
        real = real_path(directory)
        self._top = working_copy_top(real)
        self._own = "/".join(real.relative_to(self._top).parts)
        self._files: dict[str, Patterns | None] = {}

    def decide(self, path: str, is_directory: bool) -> bool | None:
        """The path is relative to the directory."""
        return decide_by_files(self._read, join(self._own, path), is_directory)

    def in_folder(self, folder: str) -> Patterns | None:
        """The folder is relative to the directory."""
        return self._read(join(self._own, folder).rstrip("/"))

    def refuse_excluded_directory(self) -> None:
        def decide(path: str, is_directory: bool) -> bool | None:
            return is_state_directory(path, is_directory) or decide_by_files(self._read, path, is_directory)

        if with_parents(decide, self._own, True):
            raise exclusion_error(
                f"the working copy {str(self._top)!r} excludes {self._own!r}: change its {IGNORE_FILE_NAME}, "
                f"or make the directory a working copy of its own by creating {STATE_DIRECTORY_NAME}/ in it"
            )

    def _read(self, folder: str) -> Patterns | None:
        if folder not in self._files:
            self._files[folder] = _read_local(self._top / folder / IGNORE_FILE_NAME)
        return self._files[folder]


async def find_above(reader: TreeReader, folder: str) -> list[TreeEntry]:
    """The entries with the name of an ignore file in the folders above this one."""
    found = [await reader.find(join(above, IGNORE_FILE_NAME)) for above in _folders_above(folder)]
    return [entry for entry in found if entry is not None]


async def read_stored(calls: Calls, entries: Iterable[TreeEntry], *, is_lenient: bool = False) -> dict[str, Patterns]:
    """The files among the entries, by folder. If lenient, one that is lost or is no list of patterns counts as none."""
    files: dict[str, Patterns] = {}
    parsed: dict[Digest, Patterns] = {}
    for entry in entries:
        if entry.digest is None or basename(entry.path) != IGNORE_FILE_NAME:
            continue
        try:
            if entry.digest not in parsed:
                shown = f"the stored {entry.path!r}"
                _refuse_large(shown, entry.digest.size)
                with referenced_content():
                    parsed[entry.digest] = _parse(shown, await read_blob(calls, entry.digest, 0, None))
            files[dirname(entry.path)] = parsed[entry.digest]
        except CairnError as error:
            is_unusable = error.reason == "content_lost" or error.error_code in ("too_large", "invalid_argument")
            if not (is_lenient and is_unusable):
                raise
    return files


def exclusion_error(message: str) -> CairnError:
    return with_reason(error_of_name("failed_precondition", message), "excluded_entry")


def _folders_above(path: str) -> Iterator[str]:
    """From the deepest one up."""
    while path:
        path = path.rpartition("/")[0]
        yield path


def _read_local(path: Path) -> Patterns | None:
    """Follows a link, as to a .gitignore."""
    try:
        status = path.stat()
    except FileNotFoundError, NotADirectoryError:
        return None
    if not stat.S_ISREG(status.st_mode):
        raise InvalidParameter(f"{str(path)!r} is not a file")
    _refuse_large(repr(str(path)), status.st_size)
    return _parse(repr(str(path)), path.read_bytes())


def _refuse_large(shown: str, size: int) -> None:
    if size > IGNORE_FILE_BYTES_MAX:
        raise error_of_name("too_large", f"{shown} has more than {IGNORE_FILE_BYTES_MAX} bytes")


def _parse(shown: str, data: bytes) -> Patterns:
    with suppress(UnicodeDecodeError):
        if b"\0" not in data:
            # Only line feeds end a line, since a name may have a carriage return. Without any, carriage returns do.
            return Patterns(data.decode().split("\n" if b"\n" in data else "\r"))
    raise error_of_name("invalid_argument", f"{shown} is not UTF-8 text: save it as UTF-8")
