"""
The directory `.cairn` at the top of a working copy (docs/reference/formats.md), and its list of what the last sync left out.

Its files are replaced atomically. Every directory in this module is a real path.
"""

import json
import os
import re
import secrets
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from ..errors import error_of_name
from .omissions import NO_OMISSIONS, Omissions

STATE_DIRECTORY_NAME = ".cairn"
"""It marks the top of a working copy. Nothing publishes it, whatever the patterns say."""
_NESTED_NAME = "nested"
"""It marks a record that a sync has created inside another working copy, whose ignore files still apply."""
_IN_RECORD = re.compile(r"(^|/)\.cairn(/|\Z)", re.IGNORECASE)


def temporary_name() -> str:
    return f".cairn-{secrets.token_hex(16)}.part"


def real_path(directory: Path) -> Path:
    return Path(os.path.realpath(directory))


def is_in_record(path: str) -> bool:
    """Also in another case, which some disks ignore."""
    return _IN_RECORD.search(path) is not None


def recorded_directories(directory: Path) -> Iterator[Path]:
    """The directory and its ancestors that have a record, nearest first."""
    return filter(_has_record, (directory, *directory.parents))


def working_copy_top(directory: Path) -> Path:
    """The directory up to which the ignore files of parents apply."""
    tops = (top for top in recorded_directories(directory) if not (top / STATE_DIRECTORY_NAME / _NESTED_NAME).exists())
    return next(tops, directory)


def write_record_file(directory: Path, name: str, lines: Iterable[object], *, is_sync: bool) -> None:
    """Writes lines of JSON, and creates the record if it is absent."""
    record = directory / STATE_DIRECTORY_NAME
    if not _has_record(directory):
        is_nested = is_sync and working_copy_top(directory) != directory
        record.mkdir()
        if is_nested:
            (record / _NESTED_NAME).touch()
        (record / ".gitignore").write_bytes(b"*\n")
        # Whoever may change the directory must be able to replace its record. Some file systems have no modes.
        with suppress(OSError):
            record.chmod(directory.stat().st_mode & 0o2777 | 0o700)
    temporary = record / temporary_name()
    try:
        with open(temporary, "x", encoding="ascii") as file:
            file.writelines(f"{json.dumps(line, separators=(',', ':'))}\n" for line in lines)
        temporary.replace(record / name)
    finally:
        temporary.unlink(missing_ok=True)


def save_omissions(directory: Path, omissions: Omissions) -> None:
    file = directory / STATE_DIRECTORY_NAME / "omissions"
    paths = [os.fsencode(path).decode(errors="replace") for path in omissions.paths]
    saved = {"patterns": list(omissions.patterns), "paths": paths}
    with suppress(OSError, ValueError):
        if json.loads(file.read_bytes()) == saved:
            return
    if omissions.patterns or paths:
        write_record_file(directory, file.name, [saved], is_sync=True)
    elif file.exists():
        file.unlink()


def read_saved_omissions(directory: Path) -> Omissions:
    """Empty if there was no sync."""
    file = directory / STATE_DIRECTORY_NAME / "omissions"
    try:
        match json.loads(file.read_bytes()):
            case {"patterns": [*patterns], "paths": [*paths]} if all(
                isinstance(each, str) for each in patterns + paths
            ):
                return Omissions(tuple(patterns), tuple(paths))
        raise ValueError("it needs two lists of strings")
    except FileNotFoundError, NotADirectoryError:
        return NO_OMISSIONS
    except (OSError, ValueError) as error:
        message = (
            f"cannot read what the last sync left out from {str(file)!r}: sync again, or pass delete_excluded=True"
        )
        raise error_of_name("failed_precondition", message) from error


def _has_record(directory: Path) -> bool:
    return (directory / STATE_DIRECTORY_NAME).is_dir(follow_symlinks=False)
