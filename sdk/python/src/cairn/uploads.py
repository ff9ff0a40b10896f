"""The upload of a file. The size selects the route: one request, or else a session. A delta is either too."""

import os
from collections.abc import AsyncGenerator
from contextlib import suppress
from functools import partial
from typing import Any

from .arguments import wrong_argument
from .batch import upload_batch
from .calls import Calls, is_conflict
from .content import BytesPart, Content, WholePart, open_path, pieces_of, whole_part
from .direct_route import DirectRoute
from .direct_upload import NewVersion, upload_direct
from .errors import CairnError, FileNotFound, PermissionDenied
from .file_delta import upload_changes
from .limits import RESUMED_UPLOADS_MAX, SMALL_FILE_BYTES_MAX
from .upload_session import AsyncUploadSession, OnProgress, SessionDelta, create_session, ignore_progress, list_sessions


class Uploads:
    """`AsyncClient.upload` documents the arguments."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._route = DirectRoute()

    async def upload(
        self,
        new: NewVersion,
        content: Content | os.PathLike[str],
        size: int | None,
        resume: bool | None,
        delta: bool | None,
        on_progress: OnProgress = ignore_progress,
    ) -> str:
        """`on_progress` is called during a session."""
        if isinstance(content, os.PathLike):
            with open_path(content) as file:
                return await self.upload(new, file, size, resume, delta, on_progress)
        whole = whole_part(content, self._calls.wire)
        if whole is None:
            return await self._upload_stream(new, content, size)
        if size not in (None, whole.size):
            raise wrong_argument("size", f"is {size}, but the content has {whole.size} bytes")
        file_id = await self._upload_whole(new, whole, resume, delta, on_progress)
        whole.seek_end()
        return file_id

    async def _upload_whole(
        self, new: NewVersion, whole: WholePart, resume: bool | None, delta: bool | None, on_progress: OnProgress
    ) -> str:
        is_large = whole.size > SMALL_FILE_BYTES_MAX
        if is_large:
            await whole.watch()
        tried = None
        if is_large if delta is None else delta:
            tried = await upload_changes(self._calls, new, whole, resumes=resume is not False)
        if isinstance(tried, str):
            return tried
        if is_large or resume or tried is not None:
            return await self._upload_in_session(new, whole, resume, tried, on_progress)
        return await self._upload_small(new, whole.pieces(0, whole.size), whole.size)

    async def _upload_stream(self, new: NewVersion, content: Content, size: int | None) -> str:
        if size is None:
            if new.if_match is not None:
                raise wrong_argument("if_match", "needs the size of a stream")
            [result] = await upload_batch(self._calls, [(new.name, content)], new.if_exists, new.content_type)
            if isinstance(result, CairnError):
                raise result
            return result
        if isinstance(size, int) and 0 <= size <= SMALL_FILE_BYTES_MAX:
            return await self._upload_small(new, pieces_of(content, self._calls.wire), size)
        session = await self._create_session(new, size)
        await session.upload_rest(content)
        return await _finish(session, new.if_match)

    async def _upload_small(self, new: NewVersion, pieces: AsyncGenerator[bytes], size: int) -> str:
        content = bytearray()
        async for piece in pieces:
            content += piece
            if len(content) > size:
                await pieces.aclose()
                raise wrong_argument("size", f"is {size}, but the content is longer")
        if len(content) < size:
            raise wrong_argument("size", f"is {size}, but the content has {len(content)} bytes")
        return await self._route.use(
            new.name,
            partial(upload_direct, self._calls, new, bytes(content)),
            lambda: self._upload_in_session(new, BytesPart(content), resume=False),
        )

    async def _upload_in_session(
        self,
        new: NewVersion,
        whole: WholePart,
        resume: bool | None,
        delta: SessionDelta | None = None,
        on_progress: OnProgress = ignore_progress,
    ) -> str:
        attempt = 1
        while True:
            # The last attempt uses a new session, to avoid racing with other processes.
            is_last = resume is False or attempt == RESUMED_UPLOADS_MAX
            try:
                source = None if is_last else await self._find_resumable(new, whole)
                # Its sender may be alive, so the upload continues a copy.
                session = await self._create_session(new, whole.size, None if source is None else source.as_copy())
                # If the session ends during the delta, that may be the cause. The next attempt sends the bytes.
                once, delta = delta, None
                await session.upload_missing(whole, once, on_progress)
                return await _finish(session, new.if_match)
            except CairnError as error:
                # Another process may have resumed or ended the same session.
                if is_last or not (is_conflict(error) or isinstance(error, FileNotFound)):
                    raise
                attempt += 1

    async def _create_session(
        self, new: NewVersion, size: int, copy_of: dict[str, Any] | None = None
    ) -> AsyncUploadSession:
        session = await create_session(self._calls, new.name, size, None, new.content_type, new.if_exists, copy_of)
        session.claim()
        return session

    async def _find_resumable(self, new: NewVersion, whole: WholePart) -> AsyncUploadSession | None:
        """Returns the interrupted session with the longest prefix of this content."""
        try:
            sessions = await list_sessions(self._calls, file_name=new.name)
        except PermissionDenied:
            return None
        alike = [
            session
            for session in sessions
            if (session.file_size, session.if_exists) == (whole.size, new.if_exists)
            and session.has_content_type(new.content_type)
            and session.uploaded_size > 0
        ]
        for session in sorted(alike, key=lambda each: each.uploaded_size, reverse=True):
            if await session.has_beginning_of(whole):
                return session
        return None


async def _finish(session: AsyncUploadSession, if_match: str | None) -> str:
    """Completes the session. Aborts one that has lost a race, which would count against a quota until it expires."""
    try:
        return await session.complete(if_match=if_match)
    except CairnError as error:
        is_unmatched = if_match is not None and error.error_code == "failed_precondition"
        if is_unmatched or error.error_code == "already_exists":
            with suppress(CairnError):
                await session.abort()
        raise
