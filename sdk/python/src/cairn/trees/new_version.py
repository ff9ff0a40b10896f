"""Stores the next version of a name."""

import logging
import socket
from dataclasses import dataclass

from ..arguments import check_count, check_text, wrong_argument
from ..calls import Calls
from ..errors import error_of_name, with_reason
from ..formats import pb
from ..formats.digest import Digest, is_digest
from ..formats.protobuf import field
from ..limits import TREE_MESSAGE_BYTES_MAX
from ..rpc import unary
from .directory_base import NO_BASE, DirectoryBase
from .names import NamedTree, decode_named_tree
from .omissions import Omissions, encode_omissions


@dataclass(frozen=True)
class NewVersion(NamedTree):
    """A caller that may not read the name gets no removals, and after a change of one path no digest or counts."""

    removed: int | None = None
    """The entries that the version before had, and this one lacks."""
    removed_paths: tuple[str, ...] = ()
    """The first 1,000 of them."""


class Naming:
    """The validated arguments of a call that sets a name. An empty `path` stands for the whole tree."""

    def __init__(
        self,
        name: str,
        path: str,
        message: str,
        expected_version: int | None,
        max_removed: int | None,
        replace: bool = False,
    ) -> None:
        if "@" in check_text(name, "name") or is_digest(name):
            raise wrong_argument("name", "must not contain '@' or look like a digest")
        if len(check_text(message, "message").encode()) > TREE_MESSAGE_BYTES_MAX:
            raise wrong_argument("message", f"must be at most {TREE_MESSAGE_BYTES_MAX} bytes")
        self.name, self.path, self.message, self.replace = name, path, message, replace
        self.expected_version = None if expected_version is None else check_count(expected_version, "expected_version")
        self.max_removed = None if max_removed is None else check_count(max_removed, "max_removed")


def guards_of(naming: Naming, found: DirectoryBase) -> tuple[DirectoryBase, bytes]:
    """The directory's base if it is of this name and folder, and the fields that protect what it has not seen."""
    is_of_name = found.header.name == naming.name
    base = found if is_of_name and found.header.folder == naming.path else NO_BASE
    guards = field(pb.EDIT_NAMED_TREE_REQUEST_REPLACE, naming.replace)
    guards += field(pb.EDIT_NAMED_TREE_REQUEST_BASE_VERSION, base.header.version)
    if not is_of_name or not found.header.is_checkout or naming.replace:
        return base, guards
    # A directory that is no copy of the folder has the digest of an absent one, and so may only create it.
    if (expected := base.digest()) is None:
        remedy = "repeat it, or pass replace=True to discard what the directory lacks"
        message = f"the directory's checkout of {naming.name} is unfinished: {remedy}"
        raise with_reason(error_of_name("failed_precondition", message), "unseen_changes")
    return base, guards + field(pb.EDIT_NAMED_TREE_REQUEST_EXPECTED_DIGEST, expected)


async def replace_path(calls: Calls, naming: Naming, root: Digest, omissions: Omissions, guards: bytes) -> NewVersion:
    """Takes the path from the stored tree `root`. The omissions are relative to the path."""
    return await _edit(
        calls,
        naming,
        guards,
        field(pb.EDIT_NAMED_TREE_REQUEST_SOURCE_TREE, root.hash),
        field(pb.EDIT_NAMED_TREE_REQUEST_SOURCE_PATH, naming.path),
        field(pb.EDIT_NAMED_TREE_REQUEST_OMISSIONS, encode_omissions(omissions)),
    )


async def remove_path(calls: Calls, naming: Naming) -> NewVersion:
    return await _edit(calls, naming, field(pb.EDIT_NAMED_TREE_REQUEST_REMOVE, True))


async def _edit(calls: Calls, naming: Naming, *change: bytes) -> NewVersion:
    response = await unary(
        calls,
        "TreeService/EditNamedTree",
        field(pb.EDIT_NAMED_TREE_REQUEST_NAME, naming.name),
        field(pb.EDIT_NAMED_TREE_REQUEST_PATH, naming.path),
        field(pb.EDIT_NAMED_TREE_REQUEST_HOST, socket.gethostname()),
        field(pb.EDIT_NAMED_TREE_REQUEST_EXPECTED_VERSION, naming.expected_version),
        field(pb.EDIT_NAMED_TREE_REQUEST_MESSAGE, naming.message),
        field(pb.EDIT_NAMED_TREE_REQUEST_MAX_REMOVED, naming.max_removed),
        *change,
    )
    named = decode_named_tree(response.message(pb.EDIT_NAMED_TREE_RESPONSE_TREE))
    if naming.message not in ("", named.message) and not response.integer(pb.EDIT_NAMED_TREE_RESPONSE_IS_ADDED):
        logging.getLogger(__name__).warning("%s: the message is not stored, because the tree is unchanged", named.name)
    return NewVersion(
        **vars(named),
        removed=response.integer(pb.EDIT_NAMED_TREE_RESPONSE_REMOVED_COUNT),
        removed_paths=tuple(response.texts(pb.EDIT_NAMED_TREE_RESPONSE_REMOVED_PATHS)),
    )
