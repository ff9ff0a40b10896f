"""Files by name and version, on any of several servers: the calls of `AsyncClient`, for programs that block."""

from __future__ import annotations

import os
from collections.abc import Generator, Sequence
from types import TracebackType
from typing import TYPE_CHECKING

from .async_client import AsyncClient
from .batch import DownloadedFile
from .blocking import iterate, run
from .config import ClientConfig
from .content import BlockingContent
from .errors import LumeoFSError
from .limits import SESSIONS_PAGE
from .shapes import FileEntry, FileInfo, IfExists
from .upload_session import AsyncUploadSession
from .wire import BlockingWire, Wire

if TYPE_CHECKING:
    from typing_extensions import Self


class _NeverWaiting(AsyncClient):
    def _wire(self, config: ClientConfig) -> Wire:
        return BlockingWire(config)


class Client:
    """
    Takes the addresses of the servers, or a `ClientConfig`. All calls raise a `LumeoFSError` when they fail.

    Threads may share one client, and forked processes may use it.
    """

    def __init__(self, master_addrs: Sequence[str] | ClientConfig) -> None:
        self._client = _NeverWaiting(master_addrs)

    def upload(
        self,
        file_name: str,
        content: BlockingContent | os.PathLike[str],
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
        return run(
            self._client.upload(
                file_name, content, size=size, content_type=content_type, if_exists=if_exists, resume=resume
            )
        )

    def download(self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None) -> bytes:
        return run(self._client.download(file_id, version=version, start=start, length=length))

    def download_stream(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> Generator[bytes, None, None]:
        """The bytes as they come; resumes where a connection breaks. A whole file is checked against its checksums."""
        return iterate(self._client.download_stream(file_id, version=version, start=start, length=length))

    def get_file_info(self, file_id: str, *, version: int | None = None) -> FileInfo:
        return run(self._client.get_file_info(file_id, version=version))

    def list_files(self, prefix: str = "", page: int = 1, page_size: int = 20) -> list[FileEntry]:
        """One page of the files, sorted by the bytes of their names; at most a hundred."""
        return run(self._client.list_files(prefix, page, page_size))

    def list_versions(self, file_id: str, page: int = 1, page_size: int = 20) -> list[FileInfo]:
        """The newest first."""
        return run(self._client.list_versions(file_id, page, page_size))

    def restore_version(self, file_id: str, version: int) -> FileInfo:
        """Makes an earlier version the newest."""
        return run(self._client.restore_version(file_id, version))

    def delete(self, file_id: str) -> None:
        """Deletes a file with all its versions."""
        run(self._client.delete(file_id))

    def create_upload_session(
        self,
        file_name: str,
        file_size: int,
        *,
        chunk_size: int | None = None,
        content_type: str | None = None,
        if_exists: IfExists = "version",
    ) -> UploadSession:
        """An upload in chunks, which outlives this process. `chunk_size` bounds one request."""
        return UploadSession(
            run(
                self._client.create_upload_session(
                    file_name, file_size, chunk_size=chunk_size, content_type=content_type, if_exists=if_exists
                )
            )
        )

    def list_upload_sessions(self, page: int = 1, page_size: int = SESSIONS_PAGE) -> list[UploadSession]:
        """Uploads that are not complete, also those of other processes."""
        return [UploadSession(session) for session in run(self._client.list_upload_sessions(page, page_size))]

    def upload_batch(
        self, files: Sequence[tuple[str, BlockingContent | os.PathLike[str]]], *, if_exists: IfExists = "version"
    ) -> list[str | LumeoFSError]:
        """Stores up to a thousand files with one request, and returns the id or the error of each."""
        return run(self._client.upload_batch(files, if_exists=if_exists))

    def download_batch(self, file_ids: Sequence[str]) -> Generator[DownloadedFile, None, None]:
        """Up to a thousand files with one request, in the order asked for, each as a whole in memory."""
        return iterate(self._client.download_batch(file_ids))

    def close(self) -> None:
        run(self._client.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class UploadSession:
    """`create_upload_session` and `list_upload_sessions` make these."""

    def __init__(self, session: AsyncUploadSession) -> None:
        self._session = session

    @property
    def upload_id(self) -> str:
        return self._session.upload_id

    @property
    def file_name(self) -> str:
        return self._session.file_name

    @property
    def file_size(self) -> int:
        return self._session.file_size

    @property
    def uploaded_size(self) -> int:
        """Bytes that are durable: where the next chunk begins."""
        return self._session.uploaded_size

    def upload_chunk(self, content: bytes | bytearray | memoryview) -> None:
        """Sends the next bytes, as many as you like. Raises `NetworkError` if another sender has sent since."""
        run(self._session.upload_chunk(content))

    def upload_rest(self, content: BlockingContent) -> None:
        """Sends all that is missing. A file must stand at the first byte that the server does not have."""
        run(self._session.upload_rest(content))

    def refresh(self) -> None:
        """Asks how far the upload is."""
        run(self._session.refresh())

    def complete(self) -> str:
        """Makes the file and returns its id. Raises `InvalidParameter` while bytes are missing."""
        return run(self._session.complete())

    def abort(self) -> None:
        run(self._session.abort())

    def is_beginning_of(self, content: BlockingContent) -> bool:
        """Whether the bytes that the server has are the beginning of this content: a name and a size do not tell."""
        return run(self._session.is_beginning_of(content))
