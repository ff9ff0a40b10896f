"""The asynchronous client, with failover between servers."""

import os
import uuid
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from types import TracebackType
from typing import BinaryIO, Self, cast, overload

from .arguments import check_text
from .batch import DownloadedFile, download_batch, upload_batch
from .calls import Calls, data_of, path_of
from .config import ClientConfig
from .content import Content
from .content_client import ContentClient
from .direct_route import DirectRoute
from .direct_upload import NewVersion
from .download import Asked, download
from .errors import CairnError
from .if_match import condition
from .info_cache import InfoCache
from .limits import LIST_PAGE, SESSIONS_PAGE
from .named_files import find_file, id_of, is_name, iter_files
from .per_process import PerProcess
from .shapes import FileEntry, FileInfo, IfExists
from .targets import joined, write_pieces
from .upload_session import AsyncUploadSession, create_session, list_sessions
from .uploads import Uploads
from .wire import WaitingWire, Wire


class AsyncClient(ContentClient):
    """
    A client for a list of server addresses or a `ClientConfig`. Failed calls raise a `CairnError`.

    Tasks may share one client. A forked process may use it with its own event loop.
    """

    def __init__(self, master_addrs: Sequence[str] | ClientConfig) -> None:
        config = master_addrs if isinstance(master_addrs, ClientConfig) else ClientConfig(master_addrs)
        self._compression = config.compression
        self._cache = PerProcess(lambda: InfoCache(config.cache_size)) if config.enable_cache else None
        self._calls = Calls(config, self._wire(config))
        self._uploads = Uploads(self._calls)
        self._download_route = DirectRoute()

    def _wire(self, config: ClientConfig) -> Wire:
        return WaitingWire(config)

    async def upload(
        self,
        file_name: str,
        content: Content | os.PathLike[str],
        *,
        size: int | None = None,
        content_type: str | None = None,
        if_exists: IfExists = "version",
        if_match: str | None = None,
        resume: bool | None = None,
        delta: bool | None = None,
    ) -> str:
        """
        Stores bytes, a `Path`, an open file from its current position, or a stream, and returns the file's id.

        An existing name gets a new version, or raises with `if_exists="fail"`. Up to 1 MiB takes one request. Of
        larger content that is not a stream, it sends only what the latest version (`delta`) or an interrupted upload
        (`resume`) lacks. From 16 MiB, `delta` also skips the chunks of other files. False turns each off, and True
        applies it to smaller content too. A stream without a `size` fails if its connection breaks.

        `if_match` raises `failed_precondition` unless the latest version has this content. It is the `manifest` of
        `get_file_info`, the ETag of a download, or `*` for any existing file. A stream then needs a `size`.
        """
        check_text(file_name, "file_name")
        await condition(self._calls, if_match)
        new = NewVersion(file_name, content_type, if_exists, if_match)
        return await self._uploads.upload(new, content, size, resume, delta)

    @overload
    async def download(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> bytes: ...

    @overload
    async def download(
        self, file_id: str, *, to: BinaryIO, version: int | None = None, start: int = 0, length: int | None = None
    ) -> int: ...

    async def download(
        self,
        file_id: str,
        *,
        to: BinaryIO | None = None,
        version: int | None = None,
        start: int = 0,
        length: int | None = None,
    ) -> bytes | int:
        """
        Returns a file or a range, resuming if the connection breaks. A whole file is verified by its checksums.

        With `to`, a file opened with `"wb"`, it writes the bytes there as they arrive, and returns their number.
        """
        pieces = self.download_stream(file_id, version=version, start=start, length=length)
        return await (joined(pieces) if to is None else write_pieces(pieces, to, self._calls.wire))

    async def download_stream(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]:
        """Streams a file or a range, resuming if the connection breaks. A whole file is verified by its checksums."""
        route = self._download_route if is_name(self._calls, file_id) else None
        async with aclosing(
            download(self._calls, Asked(file_id, version, start, length, self._compression), route)
        ) as pieces:
            async for piece in pieces:
                yield piece

    async def get_file_info(self, file_id: str, *, version: int | None = None) -> FileInfo:
        file_id = await id_of(self._calls, file_id)
        cache = self._cache.get() if self._cache is not None and version is None else None
        known = None if cache is None else cache.get(file_id)
        headers = {} if known is None else {"if-none-match": known[0]}
        response = await self._calls.call("GET", path_of("files", file_id, "info", version=version), headers=headers)
        if response.status == 304 and known is not None:
            await response.close()
            return known[1].copy()
        info: FileInfo = await data_of(response)
        tag = response.headers.get("etag")
        if cache is not None and tag is not None:
            cache.put(file_id, tag, info.copy())
        return info

    async def find_file(self, file_name: str) -> FileEntry | None:
        """Returns the file with exactly this name, or None."""
        return await find_file(self._calls, file_name)

    async def download_by_name(
        self, file_name: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> bytes:
        asked = Asked(check_text(file_name, "file_name"), version, start, length, self._compression)
        return await joined(download(self._calls, asked, self._download_route))

    def iter_files(self, prefix: str = "") -> AsyncGenerator[FileEntry]:
        """Yields all files whose names have this prefix, sorted bytewise by name."""
        return iter_files(self._calls, check_text(prefix, "prefix"))

    async def iter_versions(self, file_id: str) -> AsyncGenerator[FileInfo]:
        """Yields all versions of a file, newest first."""
        file_id = await id_of(self._calls, file_id)
        page, last = 1, None
        while True:
            versions = await self.list_versions(file_id, page, LIST_PAGE)
            for info in versions:
                # A new version shifts the pages.
                if last is None or info["version"] < last:
                    last = info["version"]
                    yield info
            if len(versions) < LIST_PAGE:
                return
            page += 1

    async def list_files(self, prefix: str = "", page: int = 1, page_size: int = 20) -> list[FileEntry]:
        """Returns one page of at most 100 files, sorted bytewise by name."""
        path = path_of("files", prefix=prefix or None, page=page, page_size=page_size)
        return cast(list[FileEntry], (await self._calls.data("GET", path))["files"])

    async def list_versions(self, file_id: str, page: int = 1, page_size: int = 20) -> list[FileInfo]:
        """Returns one page of a file's versions, newest first."""
        file_id = await id_of(self._calls, file_id)
        path = path_of("files", file_id, "versions", page=page, page_size=page_size)
        return cast(list[FileInfo], (await self._calls.data("GET", path))["versions"])

    async def restore_version(self, file_id: str, version: int) -> FileInfo:
        """Restores an earlier version as the latest one."""
        file_id = await id_of(self._calls, file_id)
        path = path_of("files", file_id, "versions", str(version), "restore")
        return cast(FileInfo, await self._calls.data("POST", path, is_repeatable=False))

    async def copy(
        self,
        file_id: str,
        new_name: str,
        *,
        version: int | None = None,
        content_type: str | None = None,
        if_exists: IfExists = "version",
        if_match: str | None = None,
    ) -> FileInfo:
        """Gives `new_name` the content, type and S3 headers of one version of a file, without transferring it.

        Adds no version if `new_name` has them already. `if_exists` and `if_match` concern `new_name`.
        """
        headers = {"idempotency-key": uuid.uuid4().hex, **await condition(self._calls, if_match)}
        body = {"file_name": check_text(new_name, "new_name"), "if_exists": if_exists}
        file_id = await id_of(self._calls, file_id)
        source = await self._calls.data("GET", path_of("files", file_id, "info", version=version))
        body["manifest"] = source["manifest"]
        if "s3_headers" in source:
            body["s3_headers"] = source["s3_headers"]
        if content_type := content_type or source["content_type"]:
            body["content_type"] = content_type
        path = path_of("files", "stored")
        return cast(FileInfo, await self._calls.data("POST", path, json_body=body, headers=headers))

    async def delete(self, file_id: str, *, if_match: str | None = None, purge: bool = False) -> None:
        """Deletes a file and all its versions. With `purge` they get no grace period. `if_match` is as in `upload`."""
        headers = await condition(self._calls, if_match)
        found_id = await id_of(self._calls, file_id)
        # A file that was renamed after the lookup is no longer the one that the caller means.
        name = None if found_id == file_id else file_id
        path = path_of("files", found_id, file_name=name, purge="true" if purge else None)
        await self._calls.data("DELETE", path, headers=headers, is_repeatable=False)

    async def create_upload_session(
        self,
        file_name: str,
        file_size: int,
        *,
        chunk_size: int | None = None,
        content_type: str | None = None,
        if_exists: IfExists = "version",
    ) -> AsyncUploadSession:
        """Starts an upload that any process can resume. `chunk_size` limits the size of one request."""
        name = check_text(file_name, "file_name")
        return await create_session(self._calls, name, file_size, chunk_size, content_type, if_exists)

    async def list_upload_sessions(self, page: int = 1, page_size: int = SESSIONS_PAGE) -> list[AsyncUploadSession]:
        """Returns one page of incomplete uploads, including those of other processes."""
        return await list_sessions(self._calls, page, page_size)

    async def upload_batch(
        self, files: Sequence[tuple[str, Content | os.PathLike[str]]], *, if_exists: IfExists = "version"
    ) -> list[str | CairnError]:
        """Stores up to 1,000 files in one request, and returns each file's id or error, in order."""
        return await upload_batch(self._calls, files, if_exists)

    def download_batch(self, file_ids: Sequence[str]) -> AsyncGenerator[DownloadedFile]:
        """Downloads up to 1,000 files in one request, and yields them in order. Each is buffered in memory."""
        return download_batch(self._calls, file_ids)

    async def close(self) -> None:
        await self._calls.wire.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()
