"""What a sync left out of a named version (`TreeOmissions` in tree_service.proto)."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from ..formats import pb
from ..formats.protobuf import Message, field
from ..limits import TREE_OMISSION_OVERHEAD_BYTES, TREE_OMISSIONS_BYTES_MAX
from .patterns import Patterns


@dataclass(frozen=True)
class Omissions:
    patterns: tuple[str, ...] = ()
    """Exclude patterns, as in a .gitignore file."""
    paths: tuple[str, ...] = ()
    """Further paths that were left out, with everything below them."""
    incomplete: bool = False
    """The sync could not store an entry that it did not exclude, or could not store it intact."""
    unread_paths: tuple[str, ...] = ()
    """Those of `paths` that the sync could not read, and that the tree lacks. An empty one stands for further ones."""


NO_OMISSIONS = Omissions()


def encode_omissions(omissions: Omissions) -> bytes:
    """Drops the paths, and then the patterns, that exceed the limit of a version."""
    fields, size = [], 0
    for number, texts in ((pb.TREE_OMISSIONS_PATTERNS, omissions.patterns), (pb.TREE_OMISSIONS_PATHS, omissions.paths)):
        for text in texts:
            data = _replace_invalid(text).encode()
            size += len(data) + TREE_OMISSION_OVERHEAD_BYTES
            if size <= TREE_OMISSIONS_BYTES_MAX:
                fields.append(field(number, data))
    return b"".join(fields) + field(pb.TREE_OMISSIONS_INCOMPLETE, omissions.incomplete)


def decode_omissions(message: Message) -> Omissions:
    return Omissions(
        tuple(message.texts(pb.TREE_OMISSIONS_PATTERNS)),
        tuple(message.texts(pb.TREE_OMISSIONS_PATHS)),
        bool(message.integer(pb.TREE_OMISSIONS_INCOMPLETE)),
        tuple(message.texts(pb.TREE_OMISSIONS_UNREAD_PATHS)),
    )


def matcher_of(omissions: Omissions, folder: str = "") -> Callable[[str, bool], bool]:
    """The function takes a path that is relative to the folder, and whether it is a directory."""
    patterns = Patterns(omissions.patterns)
    prefixes = tuple(f"{_replace_invalid(path)}/" for path in omissions.paths)

    def match(path: str, is_directory: bool) -> bool:
        path = f"{folder}/{path}" if folder else path
        return f"{_replace_invalid(path)}/".startswith(prefixes) or patterns.match(path, is_directory)

    return match


def may_be_skipped(omissions: Omissions, path: str) -> bool:
    """Whether a path that the tree lacks may have existed. An empty path stands for those that did not fit."""
    if not omissions.incomplete:
        return False
    if "" in omissions.paths or matcher_of(Omissions(paths=omissions.paths))(path, False):
        return True
    # A client before 0.11.0 leaves no such mark. It has probably dropped paths if the longest would not fit again.
    texts = (*omissions.patterns, *omissions.paths, max(omissions.paths, key=len, default=""))
    return sum(len(text.encode()) + TREE_OMISSION_OVERHEAD_BYTES for text in texts) > TREE_OMISSIONS_BYTES_MAX


def unread_within(omissions: Omissions, folder: str) -> list[str]:
    """The unread paths that a read of the whole folder would omit."""
    top = f"{folder}/"
    return [
        path
        for path in omissions.unread_paths
        if not path or not folder or f"{path}/".startswith(top) or top.startswith(f"{path}/")
    ]


def describe_unread(path: str) -> str:
    return repr(path) if path else "more paths than it can list"


def _replace_invalid(path: str) -> str:
    """A run of bytes that are not UTF-8 becomes one U+FFFD, because decoders differ in how many they write."""
    return re.sub(r"[\udc80-\udcff\ufffd]+", "\ufffd", path)
