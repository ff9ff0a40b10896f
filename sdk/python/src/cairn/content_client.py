"""The content-addressed methods of `AsyncClient`: blobs, trees and signed links."""

import os
from collections.abc import AsyncGenerator, Callable, Iterable
from pathlib import Path

from .arguments import check_bytes, check_count, check_text, wrong_argument
from .blobs.lookup import find_missing, with_sizes
from .blobs.node_cache import NodeCache
from .blobs.read import read_blob, read_blobs, stream_blob
from .blobs.write import put_blob, put_missing
from .calls import Calls
from .content import Content
from .errors import FileNotFound
from .formats import pb
from .formats.digest import Digest, decode_digest, hash_of, is_digest
from .formats.protobuf import field
from .formats.tree_entry import TreeEntry, check_path
from .links import Link, create_link
from .rpc import Listing, paged
from .server_release import require_current_server
from .trees.checkout import CheckoutResult, check_out
from .trees.checkout_plan import CheckoutOptions
from .trees.names import NamedTree, iter_tree_versions, iter_trees, root_of
from .trees.new_version import Naming, NewVersion, remove_path
from .trees.path_history import iter_changing_versions
from .trees.patterns import Patterns
from .trees.reader import TreeReader
from .trees.sync import SyncResult, store_tree

_BLOBS = Listing(
    "BlobService/List", pb.LIST_REQUEST_PAGE_TOKEN, pb.LIST_RESPONSE_DIGESTS, pb.LIST_RESPONSE_NEXT_PAGE_TOKEN
)


def _check_flags(**flags: object) -> None:
    """A value such as "false" must not destroy files."""
    for name, flag in flags.items():
        if not isinstance(flag, bool):
            raise wrong_argument(name, "must be True or False")


class ContentClient:
    """A digest may be given as text. A tree is a digest, or a name such as `site` or `site@3`."""

    _calls: Calls

    async def put(self, content: Content | os.PathLike[str], *, like: Digest | str | None = None) -> Digest:
        """Stores bytes, a `Path`, an open file or a stream. Chunks that the stored blob `like` has are not sent."""
        return await put_blob(self._calls, content, None if like is None else hash_of(like))

    async def put_many(self, contents: Iterable[bytes | bytearray | memoryview]) -> list[Digest]:
        """Stores the blobs that the server lacks, in batches. Returns all digests in order."""
        views = [check_bytes(content, "content") for content in contents]
        digests = await self._calls.wire.offload(lambda: [Digest.of(view) for view in views])
        await put_missing(self._calls, dict(zip(digests, views)), {})
        return digests

    async def get(self, digest: Digest | str, *, start: int = 0, length: int | None = None) -> bytes:
        """Returns a verified blob, or a verified range that is clipped to the blob."""
        start = check_count(start, "start")
        end = None if length is None else start + check_count(length, "length")
        return await read_blob(self._calls, digest, start, end)

    def get_stream(self, digest: Digest | str) -> AsyncGenerator[bytes]:
        """Streams a blob. It is verified only once the iteration has ended without an error."""
        return stream_blob(self._calls, digest)

    async def get_many(self, digests: Iterable[Digest | str]) -> AsyncGenerator[bytes]:
        """Fetches verified blobs in batches, and yields them in order. A missing one raises `FileNotFound`."""
        given = list(digests)
        sized = await with_sizes(self._calls, given)
        if None in sized:
            raise FileNotFound(f"blob {given[sized.index(None)]} not found", 404)
        async for blob in read_blobs(self._calls, filter(None, sized)):
            yield blob

    async def stat(self, digest: Digest | str) -> Digest | None:
        """Returns the digest with the blob's size, or None if the blob is missing."""
        return (await with_sizes(self._calls, [str(digest)]))[0]

    async def find_missing[D: Digest | str](self, digests: Iterable[D]) -> list[D]:
        """Returns those that are not stored as standalone blobs, in order and without duplicates."""
        given = list(dict.fromkeys(digests))
        sized = await with_sizes(self._calls, given)
        missing = {None, *await find_missing(self._calls, filter(None, sized))}
        return [each for each, digest in zip(given, sized) if digest in missing]

    async def iter_blobs(self) -> AsyncGenerator[Digest]:
        """Yields all blobs, sorted by hash."""
        async for item in paged(self._calls, _BLOBS):
            yield decode_digest(item)

    async def sync(
        self,
        directory: str | os.PathLike[str],
        *,
        name: str | None = None,
        like: Digest | str | None = None,
        exclude: Callable[[str], bool] | None = None,
        ignore: Iterable[str] = (),
        times: bool = False,
        into: str | None = None,
        message: str = "",
        expected_version: int | None = None,
        max_removed: int | None = None,
        replace: bool = False,
    ) -> SyncResult:
        """
        Stores a directory as a tree, and as the next version of `name`. Returns the tree's digest.

        A large file is sent as its changes since the tree `like`, which defaults to `name`. `exclude` gets each
        relative path, and skips it by returning True. `ignore` skips what matches these .gitignore patterns. `times`
        records modification times. The `.cairnignore` of every folder applies too. The sync fails if it would add what
        the patterns of the latest version excluded, unless a pattern such as `!/.env` includes it.

        With `into`, the directory replaces only that folder of the latest version. `message` says why the version exists.
        The sync fails unless `expected_version` is the latest one, where 0 requires a new name, or if it would remove
        more entries than `max_removed`. Without `replace`, it also fails if it would drop changes that the directory has
        not seen (reason `unseen_changes`), or empty or halve what it replaces (`shrinks`).

        Afterwards, the directory's `.cairn` has what was left out, and a named version as its base, if it can be written.
        """
        _check_flags(replace=replace)
        folder = "" if into is None else check_path(into, "into")
        naming = None if name is None else Naming(name, folder, message, expected_version, max_removed, replace)
        if naming is None and (folder or message or replace or expected_version is not None or max_removed is not None):
            raise wrong_argument("name", "is required with into, message, replace, expected_version and max_removed")
        if exclude is not None and not callable(exclude):
            raise wrong_argument("exclude", "must be a function of the path; for patterns, use `ignore`")
        return await store_tree(
            self._calls, Path(directory), naming, like=like, exclude=exclude, ignore=Patterns(ignore), times=times
        )

    async def remove_path(
        self,
        name: str,
        path: str,
        *,
        message: str = "",
        expected_version: int | None = None,
        max_removed: int | None = None,
    ) -> NewVersion:
        """Stores the next version of a named tree without a file or folder."""
        naming = Naming(name, check_path(path, "path"), message, expected_version, max_removed)
        return await remove_path(self._calls, naming)

    async def checkout(
        self,
        tree: Digest | str,
        directory: str | os.PathLike[str],
        *,
        path: str | None = None,
        previous: Digest | str | None = None,
        force: bool = False,
        delete: bool = False,
        delete_excluded: bool = False,
        ignore: Iterable[str] = (),
        export: bool = False,
    ) -> CheckoutResult:
        """
        Writes the entries of a tree that the directory lacks, and returns their paths.

        It replaces or removes the unchanged entries of the directory's base, and records the tree in `.cairn` as the new
        base, unless `export` is set. `previous` is another base: a tree that the directory was checked out from or synced to.
        If anything else is in an entry's place, or the tree lacks an edited file of a base, it raises `FileAlreadyExists`
        before it writes. `force` discards that, but a directory with contents only together with `delete`. If the version
        lacks a path that its sync could not read, it writes the rest, and fails with the reason `not_stored`.

        `delete` removes all paths that the tree lacks, once all of it has been written. What the sync of the directory or of
        either named version left out stays, and so does what a `.cairnignore` lists, unless `delete_excluded` is set.
        What matches a pattern in `ignore` is never touched.

        With `path`, the directory gets only that folder of the tree, without the links that lead out of it.
        """
        _check_flags(delete=delete, delete_excluded=delete_excluded, export=export)
        folder = "" if path is None else check_path(path, "path")
        options = CheckoutOptions(force, delete, delete_excluded, export, Patterns(ignore), folder)
        return await check_out(self._calls, tree, previous, Path(directory), options)

    async def iter_tree(self, tree: Digest | str, directory: str = "") -> AsyncGenerator[TreeEntry]:
        """Yields the files, links and empty directories below a directory of a tree, sorted by path."""
        reader = TreeReader(NodeCache(self._calls), await root_of(self._calls, tree), is_named=not is_digest(tree))
        async for entry in reader.entries(directory.strip("/")):
            yield entry

    def iter_trees(self) -> AsyncGenerator[NamedTree]:
        """Yields the latest version of each named tree."""
        return iter_trees(self._calls)

    def iter_tree_versions(self, name: str, path: str | None = None) -> AsyncGenerator[NamedTree]:
        """Yields the versions of a named tree, newest first. With `path`, only those that have changed it."""
        if path is None:
            return iter_tree_versions(self._calls, check_text(name, "name"))
        return iter_changing_versions(self._calls, check_text(name, "name"), check_path(path, "path"))

    async def link_blob(self, digest: Digest | str, *, expires_in: int = 3600) -> Link:
        """Signs a link that reads a blob for this many seconds."""
        return await create_link(self._calls, field(pb.CREATE_LINK_REQUEST_BLOB, hash_of(digest)), expires_in)

    async def link_file(
        self,
        file: str,
        *,
        version: int | None = None,
        expires_in: int = 3600,
        inline: bool = False,
        download_as: str | None = None,
        stable_for: int = 0,
    ) -> Link:
        """Signs a link to one version of a file, given by its id or name.

        `inline` and `download_as` serve the stored content type. With `stable_for`, the URL is the same throughout each
        period of that many seconds, and browsers may cache the file. `expires_in` must then be longer than the period.
        """
        target = field(pb.CREATE_LINK_REQUEST_FILE_NAME, check_text(file, "file"))
        target += field(pb.CREATE_LINK_REQUEST_FILE_VERSION, check_count(version or 0, "version"))
        target += field(pb.CREATE_LINK_REQUEST_FILE_INLINE, bool(inline))
        target += field(pb.CREATE_LINK_REQUEST_FILE_DOWNLOAD_AS, check_text(download_as or "", "download_as"))
        request = field(pb.CREATE_LINK_REQUEST_FILE, target)
        request += field(pb.CREATE_LINK_REQUEST_STABLE_SECONDS, check_count(stable_for, "stable_for"))
        if inline or download_as or stable_for:
            await require_current_server(self._calls)
        return await create_link(self._calls, request, expires_in)

    async def link_upload_file(
        self,
        file_name: str,
        bytes_max: int,
        *,
        content_type: str | None = None,
        overwrite: bool = False,
        expires_in: int = 3600,
    ) -> Link:
        """Signs a link that stores one file. Without `overwrite`, it works only while no file has the name."""
        target = field(pb.CREATE_LINK_REQUEST_UPLOAD_FILE_NAME, check_text(file_name, "file_name"))
        target += field(pb.CREATE_LINK_REQUEST_UPLOAD_FILE_BYTES_MAX, check_count(bytes_max, "bytes_max"))
        target += field(pb.CREATE_LINK_REQUEST_UPLOAD_FILE_CONTENT_TYPE, check_text(content_type or "", "content_type"))
        target += field(pb.CREATE_LINK_REQUEST_UPLOAD_FILE_OVERWRITE, bool(overwrite))
        await require_current_server(self._calls)
        return await create_link(self._calls, field(pb.CREATE_LINK_REQUEST_UPLOAD_FILE, target), expires_in)

    async def link_tree(self, tree: Digest | str, *, expires_in: int = 3600) -> Link:
        """Signs a link to a tree. Append a path to its URL."""
        target = (
            field(pb.CREATE_LINK_REQUEST_TREE, hash_of(tree))
            if is_digest(tree)
            else field(pb.CREATE_LINK_REQUEST_TREE_NAME, check_text(tree, "tree"))
        )
        return await create_link(self._calls, target, expires_in)

    async def link_upload(self, digest: Digest, *, expires_in: int = 3600) -> Link:
        """Signs a link that stores exactly this blob with one PUT."""
        if not isinstance(digest, Digest):
            raise wrong_argument("digest", "must be a Digest, because an upload link needs the size")
        target = field(pb.CREATE_LINK_REQUEST_UPLOAD_HASH, digest.hash)
        target += field(pb.CREATE_LINK_REQUEST_UPLOAD_SIZE_BYTES, digest.size)
        return await create_link(self._calls, field(pb.CREATE_LINK_REQUEST_UPLOAD, target), expires_in)
