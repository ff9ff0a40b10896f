"""Stores the next version of a name."""

import logging
import socket
from dataclasses import dataclass

from ..arguments import check_count, check_text, wrong_argument
from ..calls import Calls
from ..errors import CairnError, old_server
from ..formats import pb
from ..formats.digest import Digest, is_digest
from ..formats.protobuf import Message, field
from ..limits import TREE_MESSAGE_BYTES_MAX
from ..rpc import unary
from .names import NamedTree, decode_named_tree
from .omissions import Omissions, encode_omissions


@dataclass(frozen=True)
class NewVersion(NamedTree):
    """A caller that may not read the name gets no removals, and after a change of one path no digest or counts."""

    removed: int | None = None
    """The entries that the version before had, and this one lacks. None if the server could not compare them."""
    removed_paths: tuple[str, ...] = ()
    """The first 1,000 of them."""


class Naming:
    """The validated arguments of a call that sets a name. An empty `path` stands for the whole tree."""

    def __init__(
        self, name: str, path: str, message: str, expected_version: int | None, max_removed: int | None
    ) -> None:
        if "@" in check_text(name, "name") or is_digest(name):
            raise wrong_argument("name", "must not contain '@' or look like a digest")
        if len(check_text(message, "message").encode()) > TREE_MESSAGE_BYTES_MAX:
            raise wrong_argument("message", f"must be at most {TREE_MESSAGE_BYTES_MAX} bytes")
        self.name, self.path, self.message = name, path, message
        self.expected_version = None if expected_version is None else check_count(expected_version, "expected_version")
        self.max_removed = None if max_removed is None else check_count(max_removed, "max_removed")


async def replace_path(calls: Calls, naming: Naming, root: Digest, omissions: Omissions) -> NewVersion:
    """Takes the path from the stored tree `root`. The omissions are relative to the path."""
    omitted = encode_omissions(omissions)
    try:
        return await _edit(
            calls,
            naming,
            field(pb.EDIT_NAMED_TREE_REQUEST_SOURCE_TREE, root.hash),
            field(pb.EDIT_NAMED_TREE_REQUEST_SOURCE_PATH, naming.path),
            field(pb.EDIT_NAMED_TREE_REQUEST_OMISSIONS, omitted),
        )
    except CairnError as error:
        # Only an edit counts the removals. A whole tree needs neither a new server nor a readable version before it.
        is_uncounted = error.error_code in ("unimplemented", "not_found", "corrupt", "storage")
        if naming.path or naming.max_removed is not None or not is_uncounted:
            raise
    response = await unary(
        calls,
        "TreeService/SetNamedTree",
        field(pb.SET_NAMED_TREE_REQUEST_NAME, naming.name),
        field(pb.SET_NAMED_TREE_REQUEST_TREE, root.hash),
        field(pb.SET_NAMED_TREE_REQUEST_HOST, socket.gethostname()),
        field(pb.SET_NAMED_TREE_REQUEST_EXPECTED_VERSION, naming.expected_version),
        field(pb.SET_NAMED_TREE_REQUEST_OMISSIONS, omitted),
        field(pb.SET_NAMED_TREE_REQUEST_MESSAGE, naming.message),
    )
    return NewVersion(**vars(_stored(response.message(pb.SET_NAMED_TREE_RESPONSE_TREE), naming, is_added=False)))


async def remove_path(calls: Calls, naming: Naming) -> NewVersion:
    return await _edit(calls, naming, field(pb.EDIT_NAMED_TREE_REQUEST_REMOVE, True))


async def _edit(calls: Calls, naming: Naming, *change: bytes) -> NewVersion:
    try:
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
    except CairnError as error:
        if error.error_code == "unimplemented":
            raise old_server("editing a tree or limiting removals: upgrade it to 0.11.0") from error
        raise
    is_added = bool(response.integer(pb.EDIT_NAMED_TREE_RESPONSE_IS_ADDED))
    return NewVersion(
        **vars(_stored(response.message(pb.EDIT_NAMED_TREE_RESPONSE_TREE), naming, is_added)),
        removed=response.integer(pb.EDIT_NAMED_TREE_RESPONSE_REMOVED_COUNT),
        removed_paths=tuple(response.texts(pb.EDIT_NAMED_TREE_RESPONSE_REMOVED_PATHS)),
    )


def _stored(item: Message, naming: Naming, is_added: bool) -> NamedTree:
    named = decode_named_tree(item)
    if naming.message not in ("", named.message) and not is_added:
        logging.getLogger(__name__).warning(
            "%s: the message is not stored, because the tree is unchanged or the server is older than 0.11.0",
            named.name,
        )
    return named
