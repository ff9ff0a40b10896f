"""
Stores a small file with one request, whose idempotency key lets the server recognize a retry.

A session has no such key, so after a lost response the caller may fall back to one only if the file has not been stored.
"""

import hashlib
import re
import uuid
from dataclasses import dataclass
from urllib.parse import urlencode

from .calls import Calls, body_of, has_lost_server, is_conflict
from .content import BytesPart
from .download import Asked, download
from .errors import CairnError, ConnectionRefused, NetworkError
from .if_match import match_header
from .named_files import find_file
from .shapes import IfExists

# How a proxy may refuse the route. If the request is at fault, the session fails in the same way.
_REFUSALS = {*range(200, 401), 403, 404, 405, 413, 415, 501}


@dataclass(frozen=True)
class NewVersion:
    name: str
    content_type: str | None
    if_exists: IfExists
    if_match: str | None


async def upload_direct(calls: Calls, new: NewVersion, content: bytes, path: str) -> str | None:
    """Returns the file's id, or None if the caller must use a session."""
    headers = {"idempotency-key": uuid.uuid4().hex, **match_header(new.if_match)}
    headers["cairn-checksum"] = f"sha256:{hashlib.sha256(content).hexdigest()}"
    if new.content_type is not None:
        if not isinstance(new.content_type, str) or not re.fullmatch(r"[!-~]([ -~]*[!-~])?", new.content_type):
            return None
        headers["content-type"] = new.content_type
    if new.if_exists != "version":
        path += "?" + urlencode({"if_exists": new.if_exists})
    shorter = BytesPart(content).compressed(0, len(content)) if calls.config.compression else None
    if shorter is not None:
        headers["content-encoding"] = "gzip"
    body = body_of(shorter or content)

    async def put(is_repeatable: bool) -> str | None:
        try:
            stored = await calls.data("PUT", path, headers=headers, body=body, is_repeatable=is_repeatable)
        except CairnError as error:
            # A session also gets through a link that breaks before a whole file has crossed it.
            keeps_breaking = is_repeatable and isinstance(error, NetworkError) and error.status is None
            if error.status in _REFUSALS or keeps_breaking:
                return None
            raise
        # Behind a proxy, another program may own this path.
        return stored.get("file_id") if isinstance(stored, dict) else None

    try:
        # Without retries, a refusal proves that nothing was stored.
        return await put(is_repeatable=False)
    except CairnError as error:
        if isinstance(error, ConnectionRefused) or not (has_lost_server(error) or is_conflict(error)):
            raise
        file_id = await put(is_repeatable=True)
        if file_id is None and await _is_latest(calls, new.name, content):
            raise
        return file_id


async def _is_latest(calls: Calls, name: str, content: bytes) -> bool:
    found = await find_file(calls, name)
    if found is None or found["file_size"] != len(content):
        return False
    return b"".join([piece async for piece in download(calls, Asked(found["file_id"], found["version"]))]) == content
