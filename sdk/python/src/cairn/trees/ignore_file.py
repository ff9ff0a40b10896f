"""The file `.cairnignore` at the top of a directory or a tree. One that cannot be read fails the sync."""

import re
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from ..blobs.node_cache import NodeCache
from ..blobs.read import read_blob
from ..calls import Calls
from ..errors import FileNotFound, InvalidParameter, PermissionDenied, error_of_name, referenced_content
from ..limits import IGNORE_FILE_BYTES_MAX
from .names import root_of
from .patterns import Patterns
from .reader import TreeReader

_FILE_NAME = ".cairnignore"


def read_own(directory: Path) -> list[str]:
    path = directory / _FILE_NAME
    try:
        status = path.stat()
    except FileNotFoundError:
        return []
    if not stat.S_ISREG(status.st_mode):
        raise InvalidParameter(f"{str(path)!r} is not a file")
    _refuse_large(repr(str(path)), status.st_size)
    lines = _lines_of(repr(str(path)), path.read_bytes())
    # A pattern such as `.*` must not keep the file from the team.
    return [*lines, f"!/{_FILE_NAME}"] if Patterns(lines).match(_FILE_NAME, False) else lines


async def read_stored(calls: Calls, name: str, folder: str) -> Callable[[str, bool], bool] | None:
    """What the file of the name's latest version excludes below a folder. A caller that may only write gets None."""
    try:
        root = await root_of(calls, name)
    except FileNotFound, PermissionDenied:
        return None
    entry = await TreeReader(NodeCache(calls), root, is_named=True).find(_FILE_NAME)
    if entry is None or entry.digest is None:
        return None
    shown = f"the {_FILE_NAME} of {name}"
    _refuse_large(shown, entry.digest.size)
    with referenced_content():
        patterns = Patterns(_lines_of(shown, await read_blob(calls, entry.digest, 0, None)))
    if patterns.match(folder, True):
        raise error_of_name("failed_precondition", f"{shown} excludes {folder!r}")
    return lambda path, is_directory: patterns.match(f"{folder}/{path}", is_directory)


def _refuse_large(shown: str, size: int) -> None:
    if size > IGNORE_FILE_BYTES_MAX:
        raise error_of_name("too_large", f"{shown} has more than {IGNORE_FILE_BYTES_MAX} bytes")


def _lines_of(shown: str, data: bytes) -> list[str]:
    with suppress(UnicodeDecodeError):
        if b"\0" not in data:
            return re.split(r"[\r\n]", data.decode())
    raise InvalidParameter(f"{shown} is not UTF-8 text: save it as UTF-8")
