"""Files by name and version, on any of several servers, for programs with an event loop."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, cast

from .arguments import check_text
from .batch import DownloadedFile, download_batch, upload_batch
from .calls import Calls, data_of, is_conflict, path_of
from .config import ClientConfig
from .content import Content, WholePart, open_path, whole_part
from .download import Asked, download
from .errors import FileNotFound, LumeoFSError
from .info_cache import InfoCache
from .limits import RESUMED_UPLOADS_MAX, SESSIONS_PAGE
from .per_process import PerProcess
from .shapes import FileEntry, FileInfo, IfExists
from .upload_session import AsyncUploadSession, new_sender
from .wire import WaitingWire, Wire

if TYPE_CHECKING:
    from typing_extensions import Self


class AsyncClient:
    """
    Takes the addresses of the servers, or a `ClientConfig`. All calls raise a `LumeoFSError` when they fail.

    Tasks may share one client. A forked process may use it, too, with an event loop of its own.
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
        resume: bool = False,
    ) -> str:
        """
        Stores bytes, the file at a `Path`, an open file from where it stands, or a stream of bytes, and returns the file's id.

        A name that exists gets a new version, or with `if_exists="fail"` an error. With `resume` an upload of the same
        content that was broken off is gone on with. A stream without a `size` cannot outlive its connection.
        """
        check_text(file_name, "file_name")
        if isinstance(content, os.PathLike):
            with open_path(content) as file:
                return await self.upload(
                    file_name, file, size=size, content_type=content_type, if_exists=if_exists, resume=resume
                )
        whole = whole_part(content, self._calls.wire)
        if whole is not None and resume:
            return await self._upload_resumable(file_name, whole, content_type, if_exists)
        if whole is not None:
            size = whole.size
        if size is None:
            [result] = await self.upload_batch([(file_name, content)], if_exists=if_exists)
            if isinstance(result, LumeoFSError):
                raise result
            return result
        session = await self.create_upload_session(file_name, size, content_type=content_type, if_exists=if_exists)
        await session.upload_rest(content)
        return await session.complete()

    async def _upload_resumable(
        self, name: str, whole: WholePart, content_type: str | None, if_exists: IfExists
    ) -> str:
        attempt = 1
        while True:
            # No other process knows the upload of the last attempt.
            is_last = attempt == RESUMED_UPLOADS_MAX
            session = None if is_last else await self._begun(name, whole, if_exists)
            if session is None:
                session = await self.create_upload_session(
                    name, whole.size, content_type=content_type, if_exists=if_exists
                )
            try:
                await session.upload_missing(whole)
                return await session.complete()
            except LumeoFSError as error:
                # Another process may have gone on with the same upload, or ended it.
                if is_last or not (is_conflict(error) or isinstance(error, FileNotFound)):
                    raise
                attempt += 1

    async def _begun(self, name: str, whole: WholePart, if_exists: str) -> AsyncUploadSession | None:
        """The upload that was broken off with most of this content."""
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

    def download_stream(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes, None]:
        """The bytes as they come; resumes where a connection breaks. A whole file is checked against its checksums."""
        return download(self._calls, Asked(file_id, version, start, length, self._compression))

    async def get_file_info(self, file_id: str, *, version: int | None = None) -> FileInfo:
        cache = self._cache.get() if self._cache is not None and version is None else None
        known = None if cache is None else cache.get(file_id)
        headers = {} if known is None else {"if-none-match": known[0]}
        answer = await self._calls.call("GET", path_of("files", file_id, "info", version=version), headers=headers)
        if answer.status == 304 and known is not None:
            await answer.close()
            return known[1].copy()
        info: FileInfo = await data_of(answer)
        tag = answer.headers.get("etag")
        if cache is not None and tag is not None:
            cache.put(file_id, tag, info.copy())
        return info

    async def list_files(self, prefix: str = "", page: int = 1, page_size: int = 20) -> list[FileEntry]:
        """One page of the files, sorted by the bytes of their names; at most a hundred."""
        path = path_of("files", prefix=prefix or None, page=page, page_size=page_size)
        return cast("list[FileEntry]", (await self._calls.data("GET", path))["files"])

    async def list_versions(self, file_id: str, page: int = 1, page_size: int = 20) -> list[FileInfo]:
        """The newest first."""
        path = path_of("files", file_id, "versions", page=page, page_size=page_size)
        return cast("list[FileInfo]", (await self._calls.data("GET", path))["versions"])

    async def restore_version(self, file_id: str, version: int) -> FileInfo:
        """Makes an earlier version the newest."""
        path = path_of("files", file_id, "versions", str(version), "restore")
        return cast(FileInfo, await self._calls.data("POST", path, is_repeatable=False))

    async def delete(self, file_id: str) -> None:
        """Deletes a file with all its versions."""
        await self._calls.data("DELETE", path_of("files", file_id), is_repeatable=False)

    async def create_upload_session(
        self,
        file_name: str,
        file_size: int,
        *,
        chunk_size: int | None = None,
        content_type: str | None = None,
        if_exists: IfExists = "version",
    ) -> AsyncUploadSession:
        """An upload in chunks, which outlives this process. `chunk_size` bounds one request."""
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
        # If this is done twice, a session is left over that nobody uses, and that expires.
        state = await self._calls.data("POST", path_of("uploads"), json_body=given)
        return AsyncUploadSession(self._calls, state, sender, self._compression)

    async def list_upload_sessions(self, page: int = 1, page_size: int = SESSIONS_PAGE) -> list[AsyncUploadSession]:
        """Uploads that are not complete, also those of other processes."""
        found = await self._calls.data("GET", path_of("uploads", page=page, page_size=page_size))
        return [AsyncUploadSession(self._calls, state, new_sender(), self._compression) for state in found["uploads"]]

    async def upload_batch(
        self, files: Sequence[tuple[str, Content | os.PathLike[str]]], *, if_exists: IfExists = "version"
    ) -> list[str | LumeoFSError]:
        """Stores up to a thousand files with one request, and returns the id or the error of each."""
        return await upload_batch(self._calls, files, if_exists)

    def download_batch(self, file_ids: Sequence[str]) -> AsyncGenerator[DownloadedFile, None]:
        """Up to a thousand files with one request, in the order asked for, each as a whole in memory."""
        return download_batch(self._calls, file_ids)

    async def close(self) -> None:
        await self._calls.wire.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()
