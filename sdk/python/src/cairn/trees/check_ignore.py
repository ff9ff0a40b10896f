"""Finds the patterns of a checkout that were meant as paths, such as `work/results/` for a checkout into `work`."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from ..arguments import wrong_argument
from ..formats.tree_entry import TreeEntry
from .patterns import Patterns


def check_ignore(ignore: Patterns, directory: Path, tree: Sequence[TreeEntry]) -> None:
    """Refuses a pattern that matches nothing, but is the path of an unprotected entry of the directory."""
    root = os.path.realpath(directory)
    for line in ignore.lines:
        literals, intended = _read_as_path(line, root)
        own = Patterns([line])
        if not (literals or intended.lines) or any(own.match(*entry) for entry in _local_entries(root, ignore)):
            continue
        if any(own.match(entry.path, entry.kind == "directory") for entry in tree):
            continue
        for path, is_directory in _local_entries(root, ignore):
            if (path in literals or intended.match(path, is_directory)) and not ignore.match(path, is_directory):
                raise wrong_argument(
                    "ignore",
                    f"pattern {line!r} matches nothing, so it would not protect {path!r}. "
                    "Patterns are relative to the target directory, as in a .gitignore",
                )


def _read_as_path(line: str, root: str) -> tuple[list[str], Patterns]:
    """The existing entries that the line names literally, and what it would match from the working directory."""
    slash = "/" if line.endswith("/") else ""
    parent, name = os.path.split(os.path.abspath(line))
    from_top = os.path.relpath(f"{root}/{line}", root)
    from_shell = os.path.relpath(os.path.join(os.path.realpath(parent), name), root)
    inside = [path for path in (from_top, from_shell) if path.split("/")[0] not in (".", "..")]
    literals = [path for path in inside if os.path.exists(f"{root}/{path}{slash}")]
    return literals, Patterns(f"/{path}{slash}" for path in inside if path != from_top and "/" in line)


def _local_entries(root: str, ignore: Patterns) -> Iterator[tuple[str, bool]]:
    """Yields paths, and whether they are directories. Does not enter those that are ignored or unreadable."""
    parents = [""]
    while parents:
        parent = parents.pop()
        with suppress(OSError), os.scandir(f"{root}/{parent}") as entries:
            for entry in entries:
                path, is_directory = parent + entry.name, entry.is_dir(follow_symlinks=False)
                yield path, is_directory
                if is_directory and not ignore.match(path, True):
                    parents.append(f"{path}/")
