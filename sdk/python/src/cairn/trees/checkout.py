"""
Writes a tree to a directory, as docs/reference/checkout.md defines it.

The whole tree is validated, and compared with the directory, before the first write. Nothing is deleted before the last.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from ..batching import in_batches
from ..blobs.node_cache import NodeCache
from ..blobs.read import read_blobs, stream_blob
from ..calls import Calls
from ..errors import referenced_content
from ..formats.digest import Digest, is_digest
from ..formats.tree_entry import TreeEntry
from ..limits import BATCH_ITEM_BYTES_MAX, TRANSFERS_MAX
from .check_ignore import check_ignore
from .checkout_plan import CheckoutOptions, CheckoutPlan
from .destination import Destination, Write
from .names import resolve_tree
from .omissions import NO_OMISSIONS, Omissions
from .reader import TreeReader


async def check_out(
    calls: Calls, tree: Digest | str, previous: Digest | str | None, directory: Path, options: CheckoutOptions
) -> list[str]:
    """Returns the paths that it wrote."""
    offload = calls.wire.offload
    entries, omissions = await _read_tree(calls, tree)
    earlier, earlier_omissions = ([], NO_OMISSIONS) if previous is None else await _read_tree(calls, previous)
    if omissions.incomplete:
        logging.getLogger(__name__).warning("%s is incomplete: its sync could not store every entry", tree)
    if options.delete or options.force:
        await offload(lambda: check_ignore(options.ignore, directory, entries))
    destination = Destination(directory, options.force)
    plan = CheckoutPlan(destination, options, earlier, (omissions, earlier_omissions))
    await offload(lambda: plan.compare(entries))
    await offload(lambda: directory.mkdir(parents=True, exist_ok=True))
    try:
        with referenced_content():
            await _write_all(calls, plan.writes, destination)
        await offload(plan.finish)
    except BaseException:
        for temporary in plan.staged.values():
            with suppress(OSError):
                destination.remove_all(temporary)
        raise
    return [write.entry.path for write in plan.writes]


async def _read_tree(calls: Calls, tree: Digest | str) -> tuple[list[TreeEntry], Omissions]:
    root, omissions = await resolve_tree(calls, tree)
    reader = TreeReader(NodeCache(calls), root, is_named=not is_digest(tree))
    return [entry async for entry in reader.entries()], omissions


async def _write_all(calls: Calls, writes: Sequence[Write], destination: Destination) -> None:
    offload = calls.wire.offload

    async def stream(write: Write, digest: Digest) -> None:
        pieces = stream_blob(calls, digest)
        try:
            with destination.create_file(write) as file:
                async for piece in pieces:
                    await offload(partial(file.write, piece))
        finally:
            await pieces.aclose()

    async def write_batch(batch: list[Write]) -> None:
        digests = [write.entry.digest for write in batch]
        if digests[0] and digests[0].size > BATCH_ITEM_BYTES_MAX:
            return await stream(batch[0], digests[0])
        contents = read_blobs(calls, filter(None, digests))
        try:
            for write, digest in zip(batch, digests):
                await offload(partial(destination.write, write, await contents.__anext__() if digest else b""))
        finally:
            await contents.aclose()

    # In this order, no large file interrupts a batch.
    ordered = sorted(writes, key=lambda write: _size_of(write) <= BATCH_ITEM_BYTES_MAX)
    await calls.map(write_batch, list(in_batches(ordered, _size_of)), TRANSFERS_MAX)


def _size_of(write: Write) -> int:
    return 0 if write.entry.digest is None else write.entry.digest.size
