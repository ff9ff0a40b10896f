"""
The one check of a server's release.

An older server ignores the fields and headers that it does not know, so a call that relies on a restriction makes this
check first.
"""

import json
import re
from collections.abc import Awaitable, Callable

from .calls import Calls, path_of, text_of
from .errors import CairnError, FileNotFound, InvalidParameter, NetworkError, with_reason
from .formats import pb
from .rpc import unary
from .wire import Answer

_RELEASE_MIN = "0.12.0"


async def release_by_rpc(calls: Calls) -> str:
    try:
        return (await unary(calls, "ClusterService/GetTime")).text(pb.GET_TIME_RESPONSE_RELEASE)
    except CairnError as error:
        if error.error_code != "unimplemented":
            raise
        return ""


async def release_by_http(calls: Calls) -> str:
    """Uses the API's description, which every caller may read, and which a port without RPCs serves too."""

    async def read(response: Answer) -> str:
        try:
            return str(json.loads(await text_of(response))["info"]["version"])
        except (ValueError, KeyError, TypeError) as error:
            message = "the response is not from a Cairn server: is the address correct?"
            raise NetworkError(message, response.status) from error

    try:
        return await calls.exchange("GET", path_of("openapi.json"), read)
    except FileNotFound:
        # The caller would take this error for one about its file.
        return ""


async def require_current_server(calls: Calls, read: Callable[[Calls], Awaitable[str]] = release_by_rpc) -> None:
    """Asks until a server has passed, since one that has failed may be upgraded meanwhile."""
    if calls.is_server_current:
        return
    release = await read(calls)
    if _numbers_of(release) < _numbers_of(_RELEASE_MIN):
        problem = f"this call needs a server of {_RELEASE_MIN} or later, and this one reports {release or 'no release'}"
        raise with_reason(InvalidParameter(f"{problem}: upgrade the server first", 501), "old_server")
    calls.is_server_current = True


def _numbers_of(release: str) -> tuple[int, ...]:
    """The major and minor number. Empty if the text has none."""
    found = re.match(r"(\d+)\.(\d+)", release)
    return tuple(map(int, found.groups())) if found else ()
