"""
Decides when a file travels through `/files/{name}`, which needs neither a lookup nor a session.

A proxy may block the route, so every use has a fallback under `/api/v1`.
"""

import re
from collections.abc import Awaitable, Callable
from urllib.parse import quote

from .limits import FILE_NAME_BYTES_MAX, SKIPPED_CALLS

# Proxies and httpx remove empty and dot segments, and some proxies decode or refuse these characters.
_FRAGILE_NAME = re.compile(r"(^|/)\.{0,2}(/|$)|[\\%?#\x00-\x1f\x7f-\x9f\ud800-\udfff]")


class DirectRoute:
    """Uploads and downloads have one each, because a server or proxy may support only one of them."""

    def __init__(self) -> None:
        self._skips_left = 0

    async def use[T](
        self, name: str, direct: Callable[[str], Awaitable[T | None]], fall_back: Callable[[], Awaitable[T]]
    ) -> T:
        """Calls `fall_back` if the route cannot be used for this name, or if `direct` returns None."""
        if len(name) > FILE_NAME_BYTES_MAX or _FRAGILE_NAME.search(name):
            return await fall_back()
        if self._skips_left > 0:
            self._skips_left -= 1
            return await fall_back()
        result = await direct(f"/files/{quote(name)}")
        if result is None:
            result = await fall_back()
            # Only this success shows that the route was at fault, and not the request.
            self._skips_left = SKIPPED_CALLS
        return result
