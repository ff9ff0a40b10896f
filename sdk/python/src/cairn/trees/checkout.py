"""
Writes a tree to a directory, as docs/reference/checkout.md defines it.

The whole tree is validated, and compared with the directory, before the first write. Nothing is deleted before the last.
The base covers each change before that is made, so an interruption never turns one into a local edit.
"""

import logging
from collections.abc import Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial
from itertools import chain
from pathlib import Path
from posixpath import join

from ..batching import in_batches
from ..blobs.lookup import find_missing, is_cache
from ..blobs.node_cache import NodeCache
from ..blobs.read import read_blobs, stream_blob
from ..calls import Calls
from ..errors import CairnError, error_of_name, referenced_content, with_reason
from ..formats.digest import Digest, hash_of, is_digest
from ..formats.tree_entry import TreeEntry, leads_out
from ..limits import BATCH_ITEM_BYTES_MAX, TRANSFERS_MAX
from .check_ignore import check_ignore
from .checkout_base import find_checkout_base, next_states
from .checkout_plan import CheckoutOptions, CheckoutPlan
from .destination import Destination, Write
from .directory_base import NO_BASE, Header, State
from .ignore_file import find_above, read_stored
from .names import NamedTree, get_named_tree, resolve_tree
from .omissions import NO_OMISSIONS, Omissions, describe_unread, matcher_of, unread_within
from .read_hold import ReadHold
from .reader import TreeReader
from .record_directory import is_in_record, read_saved_omissions, real_path


class CheckoutResult(list[str]):
    """The paths that a checkout has written."""

    named: NamedTree | None = None
    """The version that it has fetched, unless the tree was given by its digest."""


async def check_out(
    calls: Calls, tree: Digest | str, previous: Digest | str | None, directory: Path, options: CheckoutOptions
) -> CheckoutResult:
    named = None if is_digest(tree) else await get_named_tree(calls, tree)
    root, omissions = (hash_of(named.tree), named.omissions) if named else (hash_of(tree), NO_OMISSIONS)
    name, version = (named.name, named.version) if named else (None, 0)
    header = Header(name, version, root.hex(), options.folder, is_exact=True, is_checkout=True)
    base = NO_BASE if options.export else await find_checkout_base(calls, directory, header)
    is_destructive = options.delete or options.force
    may_remove = is_destructive or previous is not None or (base.states and not base.is_recorded(header))
    hold = ReadHold(calls, root)
    async with hold:
        try:
            reader = _reader_of(calls, tree, root)
            entries, outward_links = await _read_folder(reader, options.folder)
            if options.folder and not entries:
                await _require_folder(reader, tree, options.folder)
            stored = None
            if may_remove and not options.delete_excluded:
                inside = (replace(entry, path=join(options.folder, entry.path)) for entry in entries)
                stored = await read_stored(calls, chain(await find_above(reader, options.folder), inside))
        except CairnError as error:
            if error.reason == "content_lost" and await _is_evictable(calls, tree):
                raise _evicted(tree) from error
            raise
        if not options.export and (found := next((each.path for each in entries if is_in_record(each.path)), None)):
            message = f"the tree has {found!r}, where a working copy keeps its record: check it out with export=True"
            raise error_of_name("failed_precondition", message)
        earlier, earlier_omissions = await _read_previous(calls, previous, options.folder)
        for path in outward_links:
            logging.getLogger(__name__).warning("did not create the link %r, which leads out of the folder", path)
        if omissions.incomplete:
            logging.getLogger(__name__).warning("%s is incomplete: its sync could not store every entry intact", tree)
        await calls.wire.offload(
            lambda: check_ignore(options.ignore, directory, entries, "destroyed" if is_destructive else "kept")
        )
        destination = Destination(directory, options.force)
        # The directory may have such a link from the sync that has stored it.
        preserved = [matcher_of(Omissions(paths=tuple({*outward_links} - {entry.path for entry in earlier})))]
        if not options.delete_excluded:
            saved = await calls.wire.offload(lambda: read_saved_omissions(directory))
            preserved += matcher_of(saved), matcher_of(earlier_omissions, options.folder)
        states = chain(base.states, map(State, earlier))
        plan = await calls.wire.offload(lambda: CheckoutPlan(destination, options, states, omissions, preserved))
        if stored is not None:
            await calls.wire.offload(lambda: plan.obey_ignore_files(stored, entries))
        await calls.wire.offload(lambda: plan.compare(entries))
        await hold.renew()
        if plan.writes and await _is_evictable(calls, tree) and await _lacks_content(calls, plan.writes):
            raise _evicted(tree)
        await calls.wire.offload(lambda: directory.mkdir(parents=True, exist_ok=True))
        left = Omissions(options.ignore.lines, (*outward_links, *plan.foreign))
        is_exact = left == NO_OMISSIONS

        def record(is_finished: bool) -> None:
            if not options.export and not (is_exact and base.is_recorded(header)):
                is_left = (lambda *_: False) if is_exact else matcher_of(left)
                following = next_states(base, entries, is_left, is_finished=is_finished)
                base.save_next(real_path(directory), header._replace(is_exact=is_exact and is_finished), following)

        await calls.wire.offload(lambda: record(is_finished=False))
        await _apply(calls, plan, destination, hold)
        await calls.wire.offload(lambda: record(is_finished=True))
    if named:
        _refuse_unread(named, options)
    result = CheckoutResult(write.entry.path for write in plan.writes)
    result.named = named
    return result


def _refuse_unread(named: NamedTree, options: CheckoutOptions) -> None:
    """Fails if the version lacks a path of the checkout because its sync could not read it."""
    folder = options.folder
    for path in unread_within(named.omissions, folder):
        own = path[len(folder) + 1 :] if folder else path
        if own and (options.ignore.match(own, False) or options.ignore.match(own, True)):
            continue
        what = describe_unread(path)
        advice = "use a complete version" + (f", or put {'/' + own!r} in ignore=" if own else "")
        message = f"{named.name}@{named.version} lacks {what}, which its sync could not read: {advice}"
        raise with_reason(error_of_name("failed_precondition", message), "not_stored")


async def _read_previous(calls: Calls, tree: Digest | str | None, folder: str) -> tuple[list[TreeEntry], Omissions]:
    if tree is None:
        return [], NO_OMISSIONS
    try:
        root, omissions = await resolve_tree(calls, tree)
        return (await _read_folder(_reader_of(calls, tree, root), folder))[0], omissions
    except CairnError as error:
        if error.error_code != "not_found" and error.reason != "content_lost":
            raise
        message = (
            f"the previous tree {tree} is gone, perhaps pruned, so nothing was written: omit previous=. If the "
            "directory has no base, check out into an empty one or pass force=True, which also replaces local edits"
        )
        raise with_reason(type(error)(message, error.status, error.details), error.reason) from error


def _reader_of(calls: Calls, tree: Digest | str, root: bytes) -> TreeReader:
    return TreeReader(NodeCache(calls), root, is_named=not is_digest(tree))


async def _read_folder(reader: TreeReader, folder: str) -> tuple[list[TreeEntry], list[str]]:
    """Returns the entries with paths relative to the folder, and apart from them the links that lead out of it."""
    entries = [entry async for entry in reader.entries(folder)]
    if not folder:
        return entries, []
    entries = [replace(entry, path=entry.path[len(folder) + 1 :]) for entry in entries]
    return [entry for entry in entries if not leads_out(entry)], [entry.path for entry in entries if leads_out(entry)]


async def _require_folder(reader: TreeReader, tree: Digest | str, folder: str) -> None:
    found = await reader.find(folder)
    if found is None:
        raise error_of_name("not_found", f"{tree} has no folder {folder!r}")
    if found.kind != "directory":
        raise error_of_name("invalid_argument", f"{folder!r} is not a folder of {tree}")


async def _is_evictable(calls: Calls, tree: Digest | str) -> bool:
    # A tier cannot tell while its upstream is away, and may still have the tree.
    with suppress(CairnError):
        return is_digest(tree) and await is_cache(calls)
    return False


async def _lacks_content(calls: Calls, writes: Sequence[Write]) -> bool:
    # A lookup needs a quorum, and the downloads may succeed without one.
    with suppress(CairnError):
        return bool(await find_missing(calls, filter(None, (write.entry.digest for write in writes)), collectable=True))
    return False


def _evicted(tree: Digest | str) -> CairnError:
    return error_of_name("not_found", f"the cache no longer has all of the tree {tree}: sync it again")


async def _apply(calls: Calls, plan: CheckoutPlan, destination: Destination, hold: ReadHold) -> None:
    try:
        with referenced_content():
            await _write_all(calls, plan.writes, destination, hold)
        await calls.wire.offload(plan.finish)
    except BaseException:
        for temporary in plan.staged.values():
            with suppress(OSError):
                destination.remove_all(temporary)
        raise


async def _write_all(calls: Calls, writes: Sequence[Write], destination: Destination, hold: ReadHold) -> None:
    offload = calls.wire.offload

    async def stream(write: Write, digest: Digest) -> None:
        async with aclosing(stream_blob(calls, digest)) as pieces:
            with destination.create_file(write) as file:
                async for piece in pieces:
                    await offload(partial(file.write, piece))
                    await hold.renew()

    async def write_batch(batch: list[Write]) -> None:
        await hold.renew()
        digests = [write.entry.digest for write in batch]
        if digests[0] and digests[0].size > BATCH_ITEM_BYTES_MAX:
            return await stream(batch[0], digests[0])
        async with aclosing(read_blobs(calls, filter(None, digests))) as contents:
            for write, digest in zip(batch, digests):
                await offload(partial(destination.write, write, await anext(contents) if digest else b""))

    # In this order, no large file interrupts a batch.
    ordered = sorted(writes, key=lambda write: _size_of(write) <= BATCH_ITEM_BYTES_MAX)
    await calls.map(write_batch, list(in_batches(ordered, _size_of)), TRANSFERS_MAX)


def _size_of(write: Write) -> int:
    return 0 if write.entry.digest is None else write.entry.digest.size
