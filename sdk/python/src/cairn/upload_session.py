"""
An upload that this or another process can resume.

The server keeps the received bytes and reports the offset. Each session object sends with a unique sender id, which
the server records, so the object can recognize its own writes and never appends after another sender's.
"""

import hashlib
import time
import uuid
import zlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple, NoReturn

from .calls import Calls, body_of, has_lost_server, is_conflict, path_of
from .content import BytesPart, Content, Part, Truncated, WholePart, gathered, pieces_of, whole_part
from .errors import CairnError, FileNotFound, InvalidParameter, NetworkError, PermissionDenied
from .if_match import condition
from .limits import (
    DELTA_BREAKS_MAX,
    FAST_PART_SECONDS,
    PART_BYTES,
    PART_BYTES_MAX,
    PROXIED_PART_BYTES,
    REFUSED_PART_BYTES_MIN,
    SAVE_WAITS_MAX,
    SESSIONS_PAGE,
    STANDSTILLS_MAX,
)
from .per_process import PerProcess
from .wire import Body

_OCTETS = {"content-type": "application/octet-stream"}

OnProgress = Callable[[int], None]
"""Takes the offset that an upload has reached. After a failure, that may be less than before."""


def ignore_progress(_: int) -> None: ...


@dataclass
class _SentRange:
    start: int
    end: int
    checksum: int = 0
    """CRC-32."""


class SessionDelta(NamedTuple):
    """The delta of a file, as the sender of a session's remaining bytes."""

    append: Callable[[str, int, str, str | None, OnProgress], Awaitable[None]]
    """Makes one attempt, given the session's id and offset, the sender, the last sender, and the callback."""
    check: Callable[[], Awaitable[None]]
    """Raises if the content has changed since the delta was planned."""
    is_verified: bool
    """Whether the server checks all chunks of the session when `append` succeeds."""


class AsyncUploadSession:
    """A resumable upload, as returned by `create_upload_session` and `list_upload_sessions`."""

    def __init__(self, calls: Calls, state: dict[str, Any], sender: str, compression: bool) -> None:
        self._calls = calls
        self._state = state
        self._sender = PerProcess(new_sender, sender)
        self._compression = compression
        self._owner: str | None = None
        # The largest part that has arrived, and the largest that a proxy may take.
        self._accepted_bytes = 0
        self._part_bytes_max = PART_BYTES_MAX
        # The server is known to have received this many bytes as they were read.
        self._confirmed_bytes = 0
        # What each attempt has read. The server may have kept the beginning of one that failed.
        self._sent: list[_SentRange] = []
        self._on_progress: OnProgress = ignore_progress

    @property
    def upload_id(self) -> str:
        return str(self._state["upload_id"])

    @property
    def file_name(self) -> str:
        return str(self._state["file_name"])

    @property
    def file_size(self) -> int:
        return int(self._state["file_size"])

    @property
    def uploaded_size(self) -> int:
        """The number of durable bytes, which is the offset of the next chunk."""
        return int(self._state["uploaded_size"])

    @property
    def if_exists(self) -> str:
        """The policy for an existing name: `version` or `fail`."""
        return str(self._state["if_exists"])

    @property
    def names_chunks(self) -> bool:
        """Whether a delta has named stored chunks. An upload that resumes such a session looks up its chunks again."""
        return bool(self._state["names_chunks"])

    def has_content_type(self, content_type: str | None) -> bool:
        return bool(self._state["content_type"] == content_type)

    def as_copy(self) -> dict[str, Any]:
        """What a new session needs to begin with the bytes of this one."""
        return {field: self._state[field] for field in ("upload_id", "uploaded_size", "sender")}

    def claim(self) -> None:
        """Makes `complete` and `abort` fail once another sender has written."""
        self._owner = self._sender.get()

    async def upload_chunk(self, content: bytes | bytearray | memoryview) -> None:
        """Appends bytes of any length. Raises `NetworkError` if another sender has written in the meantime."""
        await self._send(BytesPart(content), self.uploaded_size)

    async def upload_rest(self, content: Content) -> None:
        """Uploads the remaining bytes. A file must be positioned at `uploaded_size`."""
        whole = whole_part(content, self._calls.wire)
        if whole is not None and not self._compression:
            await self._send(whole, self.uploaded_size)
            return
        async for part in gathered(pieces_of(content, self._calls.wire)):
            await self._send(part, self.uploaded_size)

    async def upload_missing(
        self, whole: WholePart, delta: SessionDelta | None = None, on_progress: OnProgress = ignore_progress
    ) -> None:
        """Uploads the remaining bytes, given the whole file, and verifies them. The caller has compared the earlier ones."""
        self._on_progress = on_progress
        try:
            if not await self._send_missing(whole, delta):
                await self.verify(whole)
        except Truncated:
            await self._abort_as_changed()

    async def _send_missing(self, whole: Part, delta: SessionDelta | None) -> bool:
        """Returns whether the server has verified the whole content."""
        self._confirmed_bytes = self.uploaded_size
        if delta is not None and await self._send_delta(delta):
            return delta.is_verified
        if not self._compression:
            await self._send(whole, 0)
        else:
            async for part in gathered(whole.pieces(self.uploaded_size, whole.size)):
                await self._send(part, self.uploaded_size)
        return False

    async def _send_delta(self, delta: SessionDelta) -> bool:
        """Continues after a broken connection. If it returns False, the session keeps what has arrived."""
        # The failures since the last progress, and the broken connections among them.
        stalls = breaks = 0
        while self.uploaded_size < self.file_size and stalls <= STANDSTILLS_MAX and breaks < DELTA_BREAKS_MAX:
            at, sender = self.uploaded_size, self._sender.get()
            # No checksum confirms the bytes of a delta one by one.
            self._confirmed_bytes = 0
            try:
                await delta.append(self.upload_id, at, sender, self._state["sender"], self._on_progress)
                self._state = {**self._state, "uploaded_size": self.file_size, "sender": sender}
                return True
            except CairnError as error:
                may_retry = has_lost_server(error) or is_conflict(error)
                # The server may still be saving what has arrived.
                await (self._calls.pause(stalls) if may_retry else self._abort_unless(delta.check))
                await self._catch_up(error, 0, self.file_size)
                if not may_retry:
                    break
                stalls, breaks = (0, 0) if self.uploaded_size > at else (stalls + 1, breaks + has_lost_server(error))
        return False

    async def _abort_unless(self, check: Callable[[], Awaitable[None]]) -> None:
        try:
            await check()
        except CairnError:
            with suppress(CairnError):
                await self.abort()
            raise

    async def refresh(self) -> None:
        """Fetches the session's state from the server."""
        self._state = await self._calls.data("GET", path_of("uploads", self.upload_id))

    async def complete(self, *, if_match: str | None = None) -> str:
        """Creates the file and returns its id. Raises `InvalidParameter` if bytes are missing."""
        headers = await condition(self._calls, if_match)
        path = path_of("uploads", self.upload_id, "complete", sender=self._owner)
        stored = await self._calls.data("POST", path, headers=headers)
        return str(stored["file_id"])

    async def abort(self) -> None:
        await self._calls.data("DELETE", path_of("uploads", self.upload_id, sender=self._owner))

    async def is_beginning_of(self, content: Content) -> bool:
        """
        Whether the uploaded bytes are a prefix of `content`, by comparing checksums.

        Returns False if that cannot be determined, or if another sender is active.
        """
        whole = whole_part(content, self._calls.wire)
        if whole is None:
            raise InvalidParameter("a stream can be read only once")
        try:
            return await self.has_beginning_of(whole)
        finally:
            whole.rewind()

    async def has_beginning_of(self, whole: Part) -> bool:
        sender, size = self._state["sender"], self.uploaded_size
        if sender is None or whole.size < size or await self._compare(whole) != size:
            return False
        await self.refresh()
        return size == self.uploaded_size and bool(self._state["sender"] == sender)

    async def verify(self, whole: WholePart) -> None:
        """Aborts the upload, and raises `InvalidParameter`, if the server has received other bytes than these."""
        if self._confirmed_bytes == whole.size and not whole.may_have_changed():
            return
        try:
            if await self._compare(whole) is not None:
                return
        except PermissionDenied, FileNotFound:
            # The server's checksums need the right to read. It may hide the session from a caller without it.
            if await self._equals_sent(whole):
                return
        await self._abort_as_changed()

    async def _abort_as_changed(self) -> NoReturn:
        with suppress(CairnError):
            await self.abort()
        mismatch = InvalidParameter("the content changed during the upload, or was damaged on its way")
        mismatch.error_code = "digest_mismatch"
        raise mismatch

    async def _equals_sent(self, whole: Part) -> bool:
        for sent in self._sent:
            checksum = 0
            async for piece in whole.pieces(sent.start, sent.end):
                checksum = zlib.crc32(piece, checksum)
            if checksum != sent.checksum:
                return False
        return True

    async def _compare(self, whole: Part) -> int | None:
        """Returns the size of the uploaded chunks, or None unless the content begins with them."""
        at = 0
        async for chunk in self._received():
            end = at + chunk["size"]
            if end > self.uploaded_size or await _checksum(whole, at, end) != chunk["checksum"]:
                return None
            at = end
        return at

    async def _received(self) -> AsyncGenerator[dict[str, Any]]:
        page = 1
        while True:
            found = await self._calls.data("GET", path_of("uploads", self.upload_id, "chunks", page=page))
            for chunk in found["chunks"]:
                yield chunk
            if page * found["page_size"] >= found["total"]:
                return
            page += 1

    async def _send(self, part: Part, first: int) -> None:
        """Uploads the unsent bytes of a part that starts at file offset `first`."""
        end = first + part.size
        stalls, wanted_bytes = 0, PART_BYTES
        while self.uploaded_size < end:
            at = self.uploaded_size
            size = min(end - at, wanted_bytes, self._part_bytes_max)
            size = min(size, self._state.get("chunk_size") or size)
            try:
                begun = time.monotonic()
                self._state = await self._put(part, at - first, at - first + size)
                if time.monotonic() - begun < FAST_PART_SECONDS:
                    wanted_bytes = max(wanted_bytes, 2 * size)
                self._accepted_bytes, stalls = max(self._accepted_bytes, size), 0
            except CairnError as error:
                if error.status == 413 and size > REFUSED_PART_BYTES_MIN:
                    self._part_bytes_max = 1 << ((size - 1).bit_length() - 1)
                    continue
                if error.status == 413 and self._owner is not None:
                    with suppress(CairnError):
                        await self.abort()
                if not (has_lost_server(error) or is_conflict(error)):
                    raise
                await self._catch_up(error, first, end)
                stalls = 0 if self.uploaded_size > at else stalls + 1
                if stalls > STANDSTILLS_MAX:
                    raise
                # A proxy may close the connection before its 413 is read.
                if stalls > 1 and error.status is None:
                    self._part_bytes_max = min(self._part_bytes_max, max(self._accepted_bytes, PROXIED_PART_BYTES))
                if stalls > 0:
                    await self._calls.pause(stalls - 1)
            self._on_progress(self.uploaded_size)

    async def _catch_up(self, error: CairnError, first: int, end: int) -> None:
        """Fetches the state, because a part without a response may still have been applied, fully or partly."""
        before, at = self._state["sender"], self.uploaded_size
        if has_lost_server(error) and error.status is None:
            await self._wait_until_saved()
        await self.refresh()
        if not self._is_only_sender(before, at) or not first <= self.uploaded_size <= end:
            raise NetworkError("another sender has changed the upload", 409) from error

    async def _wait_until_saved(self) -> None:
        """
        Waits while the server saves what has arrived of a broken request, and refuses even an empty part.

        httpx would send all of a part before it reads that refusal.
        """
        at, path = self.uploaded_size, self._part_path()
        for earlier in range(SAVE_WAITS_MAX):
            try:
                await self._calls.data("PUT", path, headers=_OCTETS, body=body_of(b""), is_repeatable=False)
                return
            except CairnError as error:
                if not is_conflict(error):
                    return
            await self.refresh()
            if self.uploaded_size != at:
                return
            await self._calls.pause(earlier)

    def _is_only_sender(self, before: str | None, at: int) -> bool:
        """Whether no other sender has written since the upload was at offset `at` with last sender `before`."""
        sender = self._state["sender"]
        return bool(sender == self._sender.get() or (sender == before and self.uploaded_size <= at))

    def _part_path(self) -> str:
        return path_of(
            "uploads",
            self.upload_id,
            offset=self.uploaded_size,
            sender=self._sender.get(),
            after=self._state["sender"],
        )

    async def _put(self, part: Part, start: int, end: int) -> dict[str, Any]:
        path, headers = self._part_path(), dict(_OCTETS)
        at = self.uploaded_size

        async def checksummed() -> AsyncGenerator[bytes]:
            self._sent.append(sent := _SentRange(at, at))
            async for piece in part.pieces(start, end):
                sent.end, sent.checksum = sent.end + len(piece), zlib.crc32(piece, sent.checksum)
                yield piece

        body = Body(end - start, checksummed)
        if self._compression and isinstance(part, BytesPart):
            shorter = part.compressed(start, end)
            if shorter is not None:
                headers["content-encoding"] = "gzip"
                body = body_of(shorter)
                # gzip ends with the CRC-32 and the size of its content.
                self._sent.append(_SentRange(at, at + end - start, int.from_bytes(shorter[-8:-4], "little")))
        # Not retried here, because a retry must first fetch the server's offset.
        state: dict[str, Any] = await self._calls.data("PUT", path, headers=headers, body=body, is_repeatable=False)
        sent = self._sent[-1]
        is_confirmed = state["part_crc32"] == sent.checksum and self._confirmed_bytes == at
        # The server's own checksum also shows damage on the way.
        sent.checksum = state["part_crc32"]
        self._confirmed_bytes = state["uploaded_size"] if is_confirmed else 0
        return state


async def create_session(
    calls: Calls,
    name: str,
    size: int,
    chunk_size: int | None,
    content_type: str | None,
    if_exists: str,
    copy_of: dict[str, Any] | None = None,
) -> AsyncUploadSession:
    sender = new_sender()
    asked = {
        "file_name": name,
        "file_size": size,
        "chunk_size": chunk_size,
        "content_type": content_type,
        "if_exists": if_exists,
        "sender": sender,
        "copy_of": copy_of,
    }
    given = {field: value for field, value in asked.items() if value is not None}
    # A retry may leave an unused session behind, which expires.
    state = await calls.data("POST", path_of("uploads"), json_body=given)
    return AsyncUploadSession(calls, state, sender, calls.config.compression)


async def list_sessions(
    calls: Calls, page: int = 1, page_size: int = SESSIONS_PAGE, *, file_name: str | None = None
) -> list[AsyncUploadSession]:
    found = await calls.data("GET", path_of("uploads", page=page, page_size=page_size, file_name=file_name))
    return [AsyncUploadSession(calls, state, new_sender(), calls.config.compression) for state in found["uploads"]]


def new_sender() -> str:
    return uuid.uuid4().hex


async def _checksum(part: Part, start: int, end: int) -> str:
    sha256 = hashlib.sha256()
    async for piece in part.pieces(start, end):
        sha256.update(piece)
    return f"sha256:{sha256.hexdigest()}"
