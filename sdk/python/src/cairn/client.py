"""The blocking client. It has the same methods as `AsyncClient`."""

import os
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Sequence
from functools import wraps
from types import TracebackType
from typing import Any, BinaryIO, Concatenate, Self, overload

from .async_client import AsyncClient
from .batch import DownloadedFile
from .blocking import iterate, run
from .config import ClientConfig
from .content import BlockingContent
from .errors import CairnError
from .limits import SESSIONS_PAGE
from .shapes import FileEntry, FileInfo, IfExists
from .upload_session import AsyncUploadSession
from .wire import BlockingWire, Wire


class _BlockingClient(AsyncClient):
    def _wire(self, config: ClientConfig) -> Wire:
        return BlockingWire(config)


def _method[**P, T](
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    """Derives a blocking method, with the same signature and documentation."""

    @wraps(method)
    def blocking(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._client, *args, **kwargs))

    return blocking


def _iterator[**P, T](
    method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T]],
) -> Callable[Concatenate[Client, P], Generator[T]]:
    @wraps(method)
    def blocking(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Generator[T]:
        return iterate(method(self._client, *args, **kwargs))

    return blocking


class Client:
    """
    A client for a list of server addresses or a `ClientConfig`. Failed calls raise a `CairnError`.

    Threads may share one client, and forked processes may use it.
    """

    def __init__(self, master_addrs: Sequence[str] | ClientConfig) -> None:
        self._client = _BlockingClient(master_addrs)

    put = _method(AsyncClient.put)
    put_many = _method(AsyncClient.put_many)
    get = _method(AsyncClient.get)
    get_stream = _iterator(AsyncClient.get_stream)
    get_many = _iterator(AsyncClient.get_many)
    stat = _method(AsyncClient.stat)
    find_missing = _method(AsyncClient.find_missing)
    iter_blobs = _iterator(AsyncClient.iter_blobs)
    sync = _method(AsyncClient.sync)
    remove_path = _method(AsyncClient.remove_path)
    checkout = _method(AsyncClient.checkout)
    iter_tree = _iterator(AsyncClient.iter_tree)
    iter_trees = _iterator(AsyncClient.iter_trees)
    iter_tree_versions = _iterator(AsyncClient.iter_tree_versions)
    link_blob = _method(AsyncClient.link_blob)
    link_file = _method(AsyncClient.link_file)
    link_tree = _method(AsyncClient.link_tree)
    link_upload = _method(AsyncClient.link_upload)
    link_upload_file = _method(AsyncClient.link_upload_file)
    copy = _method(AsyncClient.copy)
    find_file = _method(AsyncClient.find_file)
    download_by_name = _method(AsyncClient.download_by_name)
    iter_files = _iterator(AsyncClient.iter_files)
    iter_versions = _iterator(AsyncClient.iter_versions)

    def upload(
        self,
        file_name: str,
        content: BlockingContent | os.PathLike[str],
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
        return run(
            self._client.upload(
                file_name,
                content,
                size=size,
                content_type=content_type,
                if_exists=if_exists,
                if_match=if_match,
                resume=resume,
                delta=delta,
            )
        )

    @overload
    def download(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> bytes: ...

    @overload
    def download(
        self, file_id: str, *, to: BinaryIO, version: int | None = None, start: int = 0, length: int | None = None
    ) -> int: ...

    def download(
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
        if to is None:
            return run(self._client.download(file_id, version=version, start=start, length=length))
        return run(self._client.download(file_id, to=to, version=version, start=start, length=length))

    def download_stream(
        self, file_id: str, *, version: int | None = None, start: int = 0, length: int | None = None
    ) -> Generator[bytes]:
        """Streams a file or a range, resuming if the connection breaks. A whole file is verified by its checksums."""
        return iterate(self._client.download_stream(file_id, version=version, start=start, length=length))

    def get_file_info(self, file_id: str, *, version: int | None = None) -> FileInfo:
        return run(self._client.get_file_info(file_id, version=version))

    def list_files(self, prefix: str = "", page: int = 1, page_size: int = 20) -> list[FileEntry]:
        """Returns one page of at most 100 files, sorted bytewise by name."""
        return run(self._client.list_files(prefix, page, page_size))

    def list_versions(self, file_id: str, page: int = 1, page_size: int = 20) -> list[FileInfo]:
        """Returns one page of a file's versions, newest first."""
        return run(self._client.list_versions(file_id, page, page_size))

    def restore_version(self, file_id: str, version: int) -> FileInfo:
        """Restores an earlier version as the latest one."""
        return run(self._client.restore_version(file_id, version))

    def delete(self, file_id: str, *, if_match: str | None = None, purge: bool = False) -> None:
        """Deletes a file and all its versions. With `purge` they get no grace period. `if_match` is as in `upload`."""
        run(self._client.delete(file_id, if_match=if_match, purge=purge))

    def create_upload_session(
        self,
        file_name: str,
        file_size: int,
        *,
        chunk_size: int | None = None,
        content_type: str | None = None,
        if_exists: IfExists = "version",
    ) -> UploadSession:
        """Starts an upload that any process can resume. `chunk_size` limits the size of one request."""
        return UploadSession(
            run(
                self._client.create_upload_session(
                    file_name, file_size, chunk_size=chunk_size, content_type=content_type, if_exists=if_exists
                )
            )
        )

    def list_upload_sessions(self, page: int = 1, page_size: int = SESSIONS_PAGE) -> list[UploadSession]:
        """Returns one page of incomplete uploads, including those of other processes."""
        return [UploadSession(session) for session in run(self._client.list_upload_sessions(page, page_size))]

    def upload_batch(
        self, files: Sequence[tuple[str, BlockingContent | os.PathLike[str]]], *, if_exists: IfExists = "version"
    ) -> list[str | CairnError]:
        """Stores up to 1,000 files in one request, and returns each file's id or error, in order."""
        return run(self._client.upload_batch(files, if_exists=if_exists))

    def download_batch(self, file_ids: Sequence[str]) -> Generator[DownloadedFile]:
        """Downloads up to 1,000 files in one request, and yields them in order. Each is buffered in memory."""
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
    """A resumable upload, as returned by `create_upload_session` and `list_upload_sessions`."""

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
        """The number of durable bytes, which is the offset of the next chunk."""
        return self._session.uploaded_size

    def upload_chunk(self, content: bytes | bytearray | memoryview) -> None:
        """Appends bytes of any length. Raises `NetworkError` if another sender has written in the meantime."""
        run(self._session.upload_chunk(content))

    def upload_rest(self, content: BlockingContent) -> None:
        """Uploads the remaining bytes. A file must be positioned at `uploaded_size`."""
        run(self._session.upload_rest(content))

    def refresh(self) -> None:
        """Fetches the session's state from the server."""
        run(self._session.refresh())

    def complete(self, *, if_match: str | None = None) -> str:
        """Creates the file and returns its id. Raises `InvalidParameter` if bytes are missing."""
        return run(self._session.complete(if_match=if_match))

    def abort(self) -> None:
        run(self._session.abort())

    def is_beginning_of(self, content: BlockingContent) -> bool:
        """Whether the uploaded bytes are a prefix of `content`, by comparing checksums."""
        return run(self._session.is_beginning_of(content))
