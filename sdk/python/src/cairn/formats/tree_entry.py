"""The entries of a tree, and the rules that keep their paths and links inside it."""

from dataclasses import dataclass
from itertools import dropwhile
from typing import Literal

from ..arguments import check_text
from ..errors import InvalidParameter
from ..limits import TREE_NAME_BYTES_MAX, TREE_PATH_BYTES_MAX, TREE_TIME_MS_MAX, TREE_TIME_MS_MIN
from .digest import Digest


@dataclass(frozen=True)
class TreeEntry:
    """A file has a `digest`, a symbolic link has a `target`, and a directory has neither."""

    path: str
    digest: Digest | None = None
    target: str | None = None
    executable: bool = False
    readonly: bool = False
    modified_at_ms: int | None = None

    @property
    def kind(self) -> Literal["file", "symlink", "directory"]:
        if self.digest is not None:
            return "file"
        return "directory" if self.target is None else "symlink"


class EntryCheck:
    """Validates the entries of one tree, in order. Python orders text as its UTF-8 bytes are ordered."""

    def __init__(self) -> None:
        # The last path, after the earlier ones that are prefixes of it.
        self._prefixes: list[str] = []

    def check(self, entry: TreeEntry) -> None:
        path, prefixes = entry.path, self._prefixes
        names = path.split("/")
        if not _is_relative(path) or any(n in ("", ".", "..") or len(n.encode()) > TREE_NAME_BYTES_MAX for n in names):
            raise _refused(path, "the path is invalid")
        if leads_out(entry):
            raise _refused(path, f"the link to {entry.target!r} could lead out of the tree")
        if not TREE_TIME_MS_MIN <= (entry.modified_at_ms or 0) <= TREE_TIME_MS_MAX:
            raise _refused(path, "its time is out of range")
        if prefixes and prefixes[-1] >= path:
            raise _refused(path, "it is repeated or out of order")
        while prefixes and not path.startswith(prefixes[-1]):
            prefixes.pop()
        if any(path[len(prefix)] == "/" for prefix in prefixes):
            raise _refused(path, "it is below another entry")
        prefixes.append(path)


def leads_out(entry: TreeEntry) -> bool:
    """Whether the entry is a link that could lead out of the directory that its path is relative to."""
    return entry.target is not None and not _stays_inside(entry.target, entry.path.count("/"))


def check_path(path: str, parameter: str) -> str:
    """Validates an argument that names a file or folder of a tree."""
    EntryCheck().check(TreeEntry(check_text(path, parameter)))
    return path


def _is_relative(path: str) -> bool:
    return 0 < len(check_text(path, "path").encode()) <= TREE_PATH_BYTES_MAX and "\0" not in path and path[0] != "/"


def _stays_inside(target: str, depth: int) -> bool:
    names = [name for name in target.split("/") if name not in ("", ".")]
    descent = list(dropwhile(lambda name: name == "..", names))
    return _is_relative(target) and ".." not in descent and len(names) - len(descent) <= depth


def _refused(path: str, reason: str) -> InvalidParameter:
    return InvalidParameter(f"a tree cannot contain {path!r}: {reason}")
