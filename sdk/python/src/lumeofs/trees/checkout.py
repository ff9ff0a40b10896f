"""Writes a tree to a directory. The whole tree is validated, and compared with the directory, before the first write."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from ..blobs.lookup import is_small
from ..blobs.read import read_blobs, stream_blob
from ..calls import Calls
from ..errors import FileAlreadyExists
from ..formats.tree_entry import TreeEntry
from .destination import Destination


async def write_tree(calls: Calls, entries: Sequence[TreeEntry], destination: Destination) -> list[str]:
    """Returns the paths that it wrote."""
    offload = calls.wire.offload
    wanted = await offload(lambda: _plan(entries, destination))
    await offload(lambda: destination.root.mkdir(parents=True, exist_ok=True))
    small = read_blobs(calls, [entry.digest for entry in wanted if entry.digest and is_small(entry.digest)])
    try:
        for entry in wanted:
            if entry.digest is None or is_small(entry.digest):
                await offload(partial(destination.write, entry, await small.__anext__() if entry.digest else b""))
                continue
            pieces = stream_blob(calls, entry.digest)
            try:
                with destination.create_file(entry) as file:
                    async for piece in pieces:
                        await offload(partial(file.write, piece))
            finally:
                await pieces.aclose()
    finally:
        await small.aclose()
    await offload(lambda: list(map(destination.set_time, entries)))
    return [entry.path for entry in wanted]


def _plan(entries: Sequence[TreeEntry], destination: Destination) -> list[TreeEntry]:
    wanted = []
    for entry in entries:
        state = destination.compare(entry)
        if state == "conflict":
            remedy = "remove that directory" if destination.force else "pass force=True to replace it"
            message = f"something else is in the place of {entry.path!r}, so nothing was written: {remedy}"
            raise FileAlreadyExists(message, None, {"path": entry.path})
        if state == "write":
            wanted.append(entry)
    return wanted
