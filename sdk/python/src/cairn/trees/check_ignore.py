"""Finds the patterns that were meant as paths, such as `work/results/` for the directory `work`."""

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Literal

from ..arguments import wrong_argument
from ..formats.tree_entry import TreeEntry
from .patterns import Patterns


def check_ignore(
    ignore: Patterns, directory: Path, tree: Sequence[TreeEntry], local: Literal["kept", "sent", "destroyed"]
) -> None:
    """Refuses a pattern that matches nothing, but is the path of an entry that the call would send, write or delete.

    `local` says what may become of the directory's entries. A checkout passes its tree.
    """
    root = os.path.realpath(directory)
    for line in ignore.lines:
        if local == "sent" and _leaves_nothing(line, ignore, root):
            continue
        literals, intended = _read_as_path(line, root)
        if local == "sent" and line.endswith("/"):
            # A shell completes a link to a directory with a slash. A sync sends nothing from behind a link.
            literals = [path for path in literals if not os.path.islink(f"{root}/{path}")]
        own = Patterns([line])
        if not (literals or intended.lines) or any(own.match(*entry) for entry in _local_entries(root, ignore)):
            continue
        written = [(entry.path, entry.kind == "directory") for entry in tree]
        if any(own.match(*entry) for entry in written):
            continue
        for path, is_directory in chain(() if local == "kept" else _local_entries(root, ignore), written):
            if (path in literals or intended.match(path, is_directory)) and not ignore.match(path, is_directory):
                raise wrong_argument(
                    "ignore",
                    f"pattern {line!r} matches nothing, so it would not exclude {path!r}. "
                    "Patterns are relative to the directory, as in a .gitignore",
                )


def _read_as_path(line: str, root: str) -> tuple[list[str], Patterns]:
    """The existing entries that the line names literally, and what it would match from the working directory."""
    slash = "/" if line.endswith("/") else ""
    from_top, from_shell = os.path.relpath(f"{root}/{line}", root), _from_shell(line, root)
    inside = [path for path in (from_top, from_shell) if path.split("/")[0] not in (".", "..")]
    literals = [path for path in inside if os.path.exists(f"{root}/{path}{slash}")]
    # A pattern with "../" never matches, also if it leads back into the directory.
    shifted = [path for path in inside if "../" in line or (path != from_top and "/" in line)]
    return literals, Patterns(f"/{path}{slash}" for path in shifted)


def _leaves_nothing(line: str, ignore: Patterns, root: str) -> bool:
    """No caller means to send nothing: `dist/*` comes from the .gitignore above `dist`, perhaps with `!dist/.gitkeep`.

    Any other exception may be the list of what to send.
    """
    path = _from_shell(line, root)
    if path not in ("*", "**", "**/*") or not line.endswith("*"):
        return False
    exception = f"!{line.removesuffix(path)}"
    return not any(each.startswith(exception) and not each.startswith(f"{exception}.") for each in ignore.lines)


def _from_shell(line: str, root: str) -> str:
    """The path that a shell would take the line for, relative to the root."""
    parent, name = os.path.split(os.path.abspath(os.path.expanduser(line)))
    return os.path.relpath(os.path.join(os.path.realpath(parent), name), root)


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
