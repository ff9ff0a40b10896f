"""Uploads a version of a file as its changes to the latest one, or to all that the server has stored."""

import uuid
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from blake3 import blake3

from . import limits
from .blobs.chunk_lists import looks_unrelated
from .blobs.delta import assemble
from .blobs.plan import Step, chunking_of, list_stored, plan_delta, plan_from_stored, saved_bytes, steps_from
from .blobs.plan_from_store import has_sampled_chunks, plan_from_store
from .blobs.write import digest_of
from .calls import Calls, path_of
from .content import WholePart
from .direct_upload import NewVersion
from .errors import CairnError, FileNotFound, InvalidParameter, PermissionDenied
from .formats import pb
from .formats.digest import Digest, encode_digest, hash_of
from .formats.protobuf import Message, field
from .named_files import find_file
from .rpc import unary
from .upload_session import OnProgress, SessionDelta, list_sessions


class _FilePlan(NamedTuple):
    base: bytes | None
    steps: list[Step]
    digest_field: bytes
    """The field of the header by which the server verifies the result."""
    is_of_chunks: bool
    """Whether that is `chunks_digest`, which the server can check in a session too."""


async def upload_changes(calls: Calls, new: NewVersion, content: WholePart, resumes: bool) -> str | SessionDelta | None:
    """
    Adds a version from what the server has of it. Returns the id, or None if the caller must upload everything.

    For a delta that is worth resuming, it stores nothing, and returns the sender of a session's part.
    """
    # A delta carries no other condition than `fail`, with which it has no base.
    must_be_new = new.if_exists == "fail" and content.size >= limits.LOOKED_UP_BYTES_MIN
    if (
        content.size <= limits.SMALL_BYTES_MAX
        or not (must_be_new or new.if_exists == "version")
        or new.if_match is not None
    ):
        return None
    try:
        found = await find_file(calls, new.name)
        if found is not None and must_be_new:
            return None
        latest = {} if found is None else await calls.data("GET", path_of("files", found["file_id"], "info"))
    except FileNotFound, PermissionDenied:
        return None
    base = field(pb.STORED_CONTENT_MANIFEST, hash_of(latest["manifest"])) if latest else None
    condition = field(pb.ASSEMBLE_REQUEST_FILE_FAIL_IF_EXISTS, must_be_new or None)
    condition += field(pb.ASSEMBLE_REQUEST_FILE_KNOWN_VERSION, latest.get("version"))
    target = field(
        pb.ASSEMBLE_REQUEST_HEADER_FILE,
        field(pb.ASSEMBLE_REQUEST_FILE_NAME, new.name)
        + field(pb.ASSEMBLE_REQUEST_FILE_CONTENT_TYPE, new.content_type)
        + condition
        + field(pb.ASSEMBLE_REQUEST_FILE_IDEMPOTENCY_KEY, uuid.uuid4().hex),
    )
    result = await _try_delta(
        calls, content, base, target, partial(_may_resume, calls, new.name, content.size, resumes)
    )
    if isinstance(result, Message):
        return result.text(pb.ASSEMBLE_RESPONSE_RESULT_FILE_ID)
    content.rewind()
    return result


async def _try_delta(
    calls: Calls, content: WholePart, base: bytes | None, target: bytes, may_resume: Callable[[], Awaitable[bool]]
) -> Message | SessionDelta | None:
    """
    Like `try_delta`, for a file whose base is a manifest. It looks in the whole store unless a base has half of the file.

    Raises if the content changes, because a whole upload would then store the new content at the old size.
    """
    watched = _WatchedPart(content)
    best = _FilePlan(None, [], b"", False)
    with suppress(CairnError):
        if base is not None and not await looks_unrelated(calls, content, base):
            best = await _plan_from_base(calls, watched, base)
    with suppress(CairnError):
        if content.size >= limits.LOOKED_UP_BYTES_MIN and 2 * saved_bytes(best.steps) < content.size:
            chunking = chunking_of(await unary(calls, "DeltaService/ListChunks"))
            if chunking is not None and await has_sampled_chunks(calls, content, chunking) and not await may_resume():
                steps, digest = await plan_from_store(calls, watched, chunking)
                if saved_bytes(steps) > saved_bytes(best.steps):
                    best = _FilePlan(
                        None, steps, field(pb.ASSEMBLE_REQUEST_HEADER_CHUNKS_DIGEST, encode_digest(digest)), True
                    )
    with suppress(CairnError):
        if saved_bytes(best.steps) * limits.DELTA_RATIO_MAX >= content.size:
            if _needs_session(best, content.size):
                return SessionDelta(partial(_append, calls, content, best, watched), watched.check, best.is_of_chunks)
            header = target + best.digest_field
            return await assemble(calls, content, None, best.base, header, best.steps, 0, watched.check)
    await watched.check()
    return None


def _needs_session(plan: _FilePlan, size: int) -> bool:
    """Like any upload, a delta that sends little is one call. The chunks of one without a base may be a session's."""
    return plan.base is None or size - saved_bytes(plan.steps) > limits.SMALL_FILE_BYTES_MAX


async def _append(
    calls: Calls,
    content: WholePart,
    plan: _FilePlan,
    watched: _WatchedPart,
    upload_id: str,
    offset: int,
    sender: str,
    after: str | None,
    on_progress: OnProgress,
) -> None:
    start, steps = steps_from(plan.steps, offset)
    session = (
        field(pb.ASSEMBLE_REQUEST_SESSION_UPLOAD_ID, upload_id)
        + field(pb.ASSEMBLE_REQUEST_SESSION_OFFSET, offset)
        + field(pb.ASSEMBLE_REQUEST_SESSION_SENDER, sender)
        + field(pb.ASSEMBLE_REQUEST_SESSION_AFTER, after)
    )
    header = (
        field(pb.ASSEMBLE_REQUEST_HEADER_SESSION, session)
        + field(pb.ASSEMBLE_REQUEST_HEADER_RESUME_OFFSET, start)
        + (plan.digest_field if plan.is_of_chunks else b"")
    )
    await assemble(
        calls,
        content,
        None,
        plan.base,
        header,
        steps,
        start,
        watched.check,
        is_repeatable=False,
        on_reached=on_progress,
    )


async def _may_resume(calls: Calls, name: str, size: int, resumes: bool) -> bool:
    """Whether an interrupted upload of all bytes may have stored the chunks. The client then resumes that."""
    with suppress(PermissionDenied):
        sessions = await list_sessions(calls, file_name=name) if resumes else []
        return any(one.file_size == size and one.uploaded_size > 0 and not one.names_chunks for one in sessions)
    return False


class _WatchedPart:
    """Hashes the first pass over the content, to detect a later change. The server cannot, because most is never sent."""

    def __init__(self, content: WholePart) -> None:
        self.size = content.size
        self._content = content
        self._hasher = blake3()
        self._is_read = False
        self._has_changed: bool | None = None

    async def pieces(self, start: int, end: int) -> AsyncGenerator[bytes]:
        is_first = not self._is_read
        async for piece in self._content.pieces(start, end):
            self._is_read = True
            if is_first:
                self._hasher.update(piece)
            yield piece

    def digest(self) -> Digest:
        return Digest(self._hasher.digest(), self.size)

    async def check(self) -> None:
        """Reads the content at most once, so a retry is quick if the server has stopped waiting for that."""
        if self._is_read and self._has_changed is None and self._content.may_have_changed():
            try:
                self._has_changed = await digest_of(self._content) != self.digest()
            except InvalidParameter:
                # The file was truncated.
                self._has_changed = True
        if self._has_changed:
            mismatch = InvalidParameter("the content changed during the upload")
            mismatch.error_code = "digest_mismatch"
            raise mismatch


async def _plan_from_base(calls: Calls, content: _WatchedPart, base: bytes) -> _FilePlan:
    """Reads the content once."""
    try:
        stored, chunking = await list_stored(calls, base)
    except InvalidParameter:
        # The base is stored whole, or the sizes of its chunks do not allow a comparison.
        plan = await plan_delta(calls, content, base)
        return _FilePlan(
            base, plan.steps, field(pb.ASSEMBLE_REQUEST_HEADER_DIGEST, encode_digest(content.digest())), False
        )
    plan, digest = await plan_from_stored(calls, content, base, stored, chunking)
    return _FilePlan(base, plan.steps, field(pb.ASSEMBLE_REQUEST_HEADER_CHUNKS_DIGEST, encode_digest(digest)), True)
