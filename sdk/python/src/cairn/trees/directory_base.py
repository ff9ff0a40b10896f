"""
The base of a working copy: what Cairn has last written to each path, or stored from it (docs/reference/formats.md).

Its states are only ever compared with what is on the disk, so a forged record reaches no file.
"""

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain
from pathlib import Path
from posixpath import join
from typing import Any, NamedTuple

from ..errors import InvalidParameter, error_of_name
from ..formats.digest import Digest
from ..formats.tree_entry import TreeEntry, check_path
from ..formats.tree_nodes import build_tree
from .record_directory import STATE_DIRECTORY_NAME, recorded_directories, write_record_file

_FORMAT = 1


class Header(NamedTuple):
    name: str | None = None
    version: int = 0
    tree: str | None = None
    folder: str = ""
    is_exact: bool = False
    is_checkout: bool = False
    is_synced: bool = False

    @property
    def source(self) -> str:
        return f"{self.name or ''}@{self.folder}"


_HEADER_KEYS = ("name", "version", "tree", "folder", "isExact", "isCheckout", "isSynced")


class State(NamedTuple):
    """What a path may have without a local change. While a checkout is unfinished, a path has several."""

    entry: TreeEntry
    is_absent: bool = False
    source: str | None = None
    """Set for an entry that another name or folder has left."""

    def at(self, path: str) -> State:
        return self._replace(entry=replace(self.entry, path=path))


@dataclass(frozen=True)
class DirectoryBase:
    header: Header
    states: Sequence[State] = ()
    outer: tuple[Path, DirectoryBase, str] | None = None
    """For a subfolder: the working copy's directory and base, and the subfolder's path in it."""

    def is_recorded(self, header: Header) -> bool:
        """Whether the record already says all that it would say with this header."""
        return header.is_exact and header._replace(is_synced=self.header.is_synced) == self.header

    def outlasts_sync_to(self, name: str) -> bool:
        """A checkout that is stored under another name, as for a safety copy, stays based on its own."""
        return self.header.is_checkout and self.header.name not in (None, name) and bool(self.states or not self.outer)

    def digest(self) -> bytes | None:
        """The root of the tree that has only these entries, in their folder. None while a checkout is unfinished."""
        header = self.header
        if header.is_exact and header.tree and not header.folder:
            return bytes.fromhex(header.tree)
        if not any(state.is_absent for state in self.states):
            with suppress(InvalidParameter):
                entries = [replace(entry, path=join(header.folder, entry.path)) for entry, *_ in self.states]
                return build_tree(entries)[0].hash
        return None

    def save_next(self, directory: Path, header: Header, states: Iterable[State]) -> None:
        """Writes the next base of a real path. For a subfolder, it replaces only that part of the working copy's base."""
        if self.outer:
            directory, outer, own = self.outer
            old = outer.header
            # The parts now have different versions, so only their digest tells what the whole has seen. The version of a
            # sync stays, because the name may lose it.
            header = old if old.is_synced and not header.is_synced else header
            header = header._replace(folder=old.folder, is_exact=False, is_checkout=True)
            # An empty directory has a state only while nothing is below it.
            others = (state for state in outer.states if not overlaps(state.entry.path, own))
            states = chain(
                others, [state.at(f"{own}/{state.entry.path}") for state in states] or [State(TreeEntry(own))]
            )
        values = (header.name, header.version or None, *header[2:])
        first = {"format": _FORMAT} | {key: value for key, value in zip(_HEADER_KEYS, values) if value is not None}
        lines = map(_encode_state, sorted(states, key=lambda state: state.entry.path))
        write_record_file(directory, "base", chain([first], lines), is_sync=header.is_synced)


NO_BASE = DirectoryBase(Header())


def overlaps(path: str, other: str) -> bool:
    """Whether one of the paths is at or below the other."""
    return f"{path}/".startswith(f"{other}/") or f"{other}/".startswith(f"{path}/")


def find_base(directory: Path) -> DirectoryBase:
    """The base of a real path, or its part of the nearest working copy around it."""
    for top in recorded_directories(directory):
        with suppress(FileNotFoundError):
            base = _read_base(top / STATE_DIRECTORY_NAME / "base")
            if top == directory:
                return base
            own = directory.relative_to(top).as_posix()
            below = [s.at(s.entry.path[len(own) + 1 :]) for s in base.states if s.entry.path.startswith(f"{own}/")]
            return DirectoryBase(base.header._replace(folder=join(base.header.folder, own)), below, (top, base, own))
    return NO_BASE


def _read_base(path: Path) -> DirectoryBase:
    with open(path, "rb") as file:
        try:
            first = json.loads(file.readline())
            if first["format"] != _FORMAT or not isinstance(first["folder"], str):
                raise ValueError("unknown format")
            header = Header(*(first.get(key, default) for key, default in zip(_HEADER_KEYS, Header())))
            return DirectoryBase(header, [_decode_state(json.loads(line)) for line in file])
        except (ValueError, KeyError, TypeError, InvalidParameter) as error:
            message = f"{str(path)!r} is damaged, or of a newer release: remove it, and check the directory out again"
            raise error_of_name("failed_precondition", message) from error


def _encode_state(state: State) -> dict[str, object]:
    entry = state.entry
    line = {
        "path": entry.path,
        "kind": "absent" if state.is_absent else entry.kind,
        "hash": entry.digest and entry.digest.hash.hex(),
        "size": entry.digest and entry.digest.size,
        "executable": entry.executable or None,
        "readonly": entry.readonly or None,
        "modifiedAt": entry.modified_at_ms,
        "target": entry.target,
        "source": state.source,
    }
    return {key: value for key, value in line.items() if value is not None}


def _decode_state(line: dict[str, Any]) -> State:
    path, kind = check_path(line["path"], "path"), line["kind"]
    digest = Digest(bytes.fromhex(line["hash"]), line["size"]) if kind == "file" else None
    mode = line.get("executable", False), line.get("readonly", False)
    entry = TreeEntry(path, digest, line.get("target"), *mode, line.get("modifiedAt"))
    if kind not in (entry.kind, "absent"):
        raise ValueError("unknown kind")
    return State(entry, kind == "absent", line.get("source"))
