"""
An upload that can be broken off and gone on with, by this process or another.

The server keeps what came, and says how far it is. Each session object sends under a name of its own, which the server
remembers. So it can tell whether bytes that came meanwhile are its own, and never sends after another sender's.
"""

from __future__ import annotations

import hashlib
import uuid
from collections.abc import AsyncGenerator
from typing import Any

from .calls import Calls, body_of, has_lost_server, is_conflict, path_of
from .content import BytesPart, Content, Part, body_of_part, gathered, pieces_of, whole_part
from .errors import InvalidParameter, LumeoFSError, NetworkError
from .limits import STANDSTILLS_MAX
from .per_process import PerProcess


class AsyncUploadSession:
    """`create_upload_session` and `list_upload_sessions` make these."""

    def __init__(self, calls: Calls, state: dict[str, Any], sender: str, compression: bool) -> None:
        self._calls = calls
        self._state = state
        self._sender = PerProcess(new_sender, sender)
        self._compression = compression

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
        """Bytes that are durable: where the next chunk begins."""
        return int(self._state["uploaded_size"])

    @property
    def if_exists(self) -> str:
        """What becomes of an earlier file of that name: `version` or `fail`."""
        return str(self._state.get("if_exists", "version"))

    async def upload_chunk(self, content: bytes | bytearray | memoryview) -> None:
        """Sends the next bytes, as many as you like. Raises `NetworkError` if another sender has sent since."""
        await self._send(BytesPart(content), self.uploaded_size)

    async def upload_rest(self, content: Content) -> None:
        """Sends all that is missing. A file must stand at the first byte that the server does not have."""
        whole = whole_part(content, self._calls.wire)
        if whole is not None and not self._compression:
            await self._send(whole, self.uploaded_size)
            return
        async for part in gathered(pieces_of(content, self._calls.wire)):
            await self._send(part, self.uploaded_size)

    async def upload_missing(self, whole: Part) -> None:
        """Sends what the server does not have of the whole file."""
        if not self._compression:
            await self._send(whole, 0)
            return
        async for part in gathered(whole.pieces(self.uploaded_size, whole.size)):
            await self._send(part, self.uploaded_size)

    async def refresh(self) -> None:
        """Asks how far the upload is."""
        self._state = await self._calls.data("GET", path_of("uploads", self.upload_id))

    async def complete(self) -> str:
        """Makes the file and returns its id. Raises `InvalidParameter` while bytes are missing."""
        stored = await self._calls.data("POST", path_of("uploads", self.upload_id, "complete"))
        return str(stored["file_id"])

    async def abort(self) -> None:
        await self._calls.data("DELETE", path_of("uploads", self.upload_id))

    async def is_beginning_of(self, content: Content) -> bool:
        """
        Whether the bytes that the server has are the beginning of this content: a name and a size do not tell.

        Also False if that cannot be found out, or if another sender is sending at this moment.
        """
        whole = whole_part(content, self._calls.wire)
        if whole is None:
            raise InvalidParameter("a stream can be read only once")
        try:
            return await self.has_beginning_of(whole)
        finally:
            whole.rewind()

    async def has_beginning_of(self, whole: Part) -> bool:
        sender, size = self._state.get("sender"), self.uploaded_size
        if sender is None or whole.size < size:
            return False
        at = 0
        async for chunk in self._received():
            end = at + chunk["size"]
            if end > size or await _checksum(whole, at, end) != chunk["checksum"]:
                return False
            at = end
        await self.refresh()
        return at == size == self.uploaded_size and bool(self._state.get("sender") == sender)

    async def _received(self) -> AsyncGenerator[dict[str, Any], None]:
        page = 1
        while True:
            found = await self._calls.data("GET", path_of("uploads", self.upload_id, "chunks", page=page))
            for chunk in found["chunks"]:
                yield chunk
            if page * found["page_size"] >= found["total"]:
                return
            page += 1

    async def _send(self, part: Part, first: int) -> None:
        """Sends a part of the file that begins at `first`, or what is missing of it."""
        end = first + part.size
        standstills = 0
        while self.uploaded_size < end:
            at = self.uploaded_size
            until = min(end, at + (self._state.get("chunk_size") or part.size))
            try:
                self._state = await self._put(part, at - first, until - first)
            except LumeoFSError as error:
                if not (has_lost_server(error) or is_conflict(error)):
                    raise
                # What got no answer may have arrived, as a whole or in part.
                before = self._state.get("sender")
                await self.refresh()
                if not self._is_alone(before, at) or not first <= self.uploaded_size <= end:
                    raise NetworkError("the upload is no longer where this sender has left it", 409) from error
                standstills = 0 if self.uploaded_size > at else standstills + 1
                if standstills > STANDSTILLS_MAX:
                    raise
                if standstills > 0:
                    await self._calls.pause(standstills - 1)

    def _is_alone(self, before: str | None, at: int) -> bool:
        """Whether no bytes of others came, where `before` had sent last, up to `at`."""
        if "sender" not in self._state:
            # An earlier release, which knows of no senders.
            return True
        sender = self._state["sender"]
        return bool(sender == self._sender.get() or (sender == before and self.uploaded_size <= at))

    async def _put(self, part: Part, start: int, end: int) -> dict[str, Any]:
        place = path_of(
            "uploads",
            self.upload_id,
            offset=self.uploaded_size,
            sender=self._sender.get(),
            after=self._state.get("sender"),
        )
        headers = {"content-type": "application/octet-stream"}
        body = body_of_part(part, start, end)
        if self._compression and isinstance(part, BytesPart):
            shorter = part.compressed(start, end)
            if shorter is not None:
                headers["content-encoding"] = "gzip"
                body = body_of(shorter)
        # Only the next offset tells where another attempt has to begin.
        state: dict[str, Any] = await self._calls.data("PUT", place, headers=headers, body=body, is_repeatable=False)
        return state


def new_sender() -> str:
    return uuid.uuid4().hex


async def _checksum(part: Part, start: int, end: int) -> str:
    sha256 = hashlib.sha256()
    async for piece in part.pieces(start, end):
        sha256.update(piece)
    return f"sha256:{sha256.hexdigest()}"
