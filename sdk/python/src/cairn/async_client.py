"""The asynchronous client, with failover between servers."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from types import TracebackType
from typing import TYPE_CHECKING, cast

from .arguments import check_text, wrong_argument
from .batch import DownloadedFile, download_batch, upload_batch
from .calls import Calls, data_of, is_conflict, path_of
from .config import ClientConfig
from .content import Content, WholePart, open_path, whole_part
from .content_client import ContentClient
from .download import Asked, download
from .errors import CairnError, FileNotFound
from .if_match import cannot_match, match_header
from .info_cache import InfoCache
from .limits import LIST_PAGE, RESUMED_UPLOADS_MAX, SESSIONS_PAGE
from .named_files import find_file, id_of, id_of_name, iter_files, upload_changes
from .per_process import PerProcess
from .shapes import FileEntry, FileInfo, IfExists
from .upload_session import AsyncUploadSession, new_sender
from .wire import WaitingWire, Wire

if TYPE_CHECKING:
    from typing_extensions import Self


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
        resume: bool = False,
        delta: bool = False,
    ) -> str:
        """
        Stores bytes, a `Path`, an open file from its current position, or a stream, and returns the file's id.

        An existing name gets a new version, or raises with `if_exists="fail"`. `resume` continues an interrupted upload
        of the same content. A stream without a `size` fails if its connection breaks. `delta` sends only the chunks
        that the latest version lacks, unless the content is a stream.

        `if_match` raises `failed_precondition` unless the latest version has this content. It is the `manifest` of
        `get_file_info`, the ETag of a download, or `*` for any existing file. A stream then needs a `size`.
        """
        check_text(file_name, "file_name")
        match_header(if_match)
        if isinstance(content, os.PathLike):
            with open_path(content) as file:
                return await self.upload(
                    file_name,
                    file,
                    size=size,
                    content_type=content_type,
                    if_exists=if_exists,
                    if_match=if_match,
                    resume=resume,
                    delta=delta,
                )
        whole = whole_part(content, self._calls.wire)
        if whole is not None and size not in (None, whole.size):
            raise wrong_argument("size", f"is {size}, but the content has {whole.size} bytes")
        # A delta carries no condition.
        if whole is not None and delta and if_exists == "version" and if_match is None:
            file_id = await upload_changes(self._calls, file_name, whole, content_type)
            if file_id is not None:
                return file_id
        if whole is not None and resume:
            return await self._upload_resumable(file_name, whole, content_type, if_exists, if_match)
        if whole is not None:
            size = whole.size
        if size is None:
            if if_match is not None:
                raise wrong_argument("if_match", "needs the size of a stream")
            [result] = await upload_batch(self._calls, [(file_name, content)], if_exists, content_type)
            if isinstance(result, CairnError):
                raise result
            return result
        session = await self.create_upload_session(file_name, size, content_type=content_type, if_exists=if_exists)
        await session.upload_rest(content)
        return await _finish(session, if_match)

    async def _upload_resumable(
        self, name: str, whole: WholePart, content_type: str | None, if_exists: IfExists, if_match: str | None
    ) -> str:
        attempt = 1
        while True:
            # The last attempt uses a new session, to avoid racing with other processes.
            is_last = attempt == RESUMED_UPLOADS_MAX
            session = None if is_last else await self._find_resumable(name, whole, if_exists)
            if session is None:
                session = await self.create_upload_session(
                    name, whole.size, content_type=content_type, if_exists=if_exists
                )
            try:
                await session.upload_missing(whole)
                return await _finish(session, if_match)
            except CairnError as error:
                # Another process may have resumed or ended the same session.
                if is_last or not (is_conflict(error) or isinstance(error, FileNotFound)):
                    raise
                attempt += 1

    async def _find_resumable(self, name: str, whole: WholePart, if_exists: str) -> AsyncUploadSession | None:
        """Returns the interrupted session with the longest prefix of this content."""
        alike = [
            session
            for session in await self.list_upload_sessions()
            if (session.file_name, session.file_size, session.if_exists) == (name, whole.size, if_exists)
            and session.uploaded_size > 0
        ]
        for session in sorted(alike, key=lambda each: each.uploaded_size, reverse=True):
            if await session.has_beginning_of(whole):
                return session
        return None

    async def download(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> bytes:
        pieces = self.download_stream(file_id, version=version, start=start, length=length)
        return b"".join([piece async for piece in pieces])

    async def download_stream(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes, None]:
        """Streams a file or a range, resuming if the connection breaks. A whole file is verified by its checksums."""
        file_id = await id_of(self._calls, file_id)
        pieces = download(self._calls, Asked(file_id, version, start, length, self._compression))
        try:
            async for piece in pieces:
                yield piece
        finally:
            await pieces.aclose()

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
        file_id = await id_of_name(self._calls, file_name)
        return await self.download(file_id, version=version, start=start, length=length)

    def iter_files(self, prefix: str = "") -> AsyncGenerator[FileEntry, None]:
        """Yields all files whose names have this prefix, sorted bytewise by name."""
        return iter_files(self._calls, check_text(prefix, "prefix"))

    async def iter_versions(self, file_id: str) -> AsyncGenerator[FileInfo, None]:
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
        return cast("list[FileEntry]", (await self._calls.data("GET", path))["files"])

    async def list_versions(self, file_id: str, page: int = 1, page_size: int = 20) -> list[FileInfo]:
        """Returns one page of a file's versions, newest first."""
        file_id = await id_of(self._calls, file_id)
        path = path_of("files", file_id, "versions", page=page, page_size=page_size)
        return cast("list[FileInfo]", (await self._calls.data("GET", path))["versions"])

    async def restore_version(self, file_id: str, version: int) -> FileInfo:
        """Restores an earlier version as the latest one."""
        file_id = await id_of(self._calls, file_id)
        path = path_of("files", file_id, "versions", str(version), "restore")
        return cast(FileInfo, await self._calls.data("POST", path, is_repeatable=False))

    async def delete(self, file_id: str, *, if_match: str | None = None) -> None:
        """Deletes a file and all its versions. `if_match` is as in `upload`."""
        headers = match_header(if_match)
        found_id = await id_of(self._calls, file_id)
        if headers and "manifest" not in await self.get_file_info(found_id):
            raise cannot_match()
        # A file that was renamed after the lookup is no longer the one that the caller means.
        path = path_of("files", found_id, file_name=None if found_id == file_id else file_id)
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
        sender = new_sender()
        asked = {
            "file_name": check_text(file_name, "file_name"),
            "file_size": file_size,
            "chunk_size": chunk_size,
            "content_type": content_type,
            "if_exists": if_exists,
            "sender": sender,
        }
        given = {name: value for name, value in asked.items() if value is not None}
        # A retry may leave an unused session behind, which expires.
        state = await self._calls.data("POST", path_of("uploads"), json_body=given)
        return AsyncUploadSession(self._calls, state, sender, self._compression)

    async def list_upload_sessions(self, page: int = 1, page_size: int = SESSIONS_PAGE) -> list[AsyncUploadSession]:
        """Returns one page of incomplete uploads, including those of other processes."""
        found = await self._calls.data("GET", path_of("uploads", page=page, page_size=page_size))
        return [AsyncUploadSession(self._calls, state, new_sender(), self._compression) for state in found["uploads"]]

    async def upload_batch(
        self, files: Sequence[tuple[str, Content | os.PathLike[str]]], *, if_exists: IfExists = "version"
    ) -> list[str | CairnError]:
        """Stores up to 1,000 files in one request, and returns each file's id or error, in order."""
        return await upload_batch(self._calls, files, if_exists)

    def download_batch(self, file_ids: Sequence[str]) -> AsyncGenerator[DownloadedFile, None]:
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


async def _finish(session: AsyncUploadSession, if_match: str | None) -> str:
    """Completes the session. Aborts one whose condition fails, which would count against a quota until it expires."""
    try:
        return await session.complete(if_match=if_match)
    except CairnError as error:
        if if_match is not None and error.error_code in ("failed_precondition", "unimplemented"):
            with suppress(CairnError):
                await session.abort()
        raise
