"""Keeps a tree from GC and eviction while it is read. If the server refuses or loses the hold, the read continues."""

import math
import os
import time
from contextlib import suppress

from ..calls import Calls, has_lost_server
from ..errors import CairnError
from ..formats import pb
from ..formats.protobuf import field
from ..rpc import unary

_METHOD = "RetentionService/HoldContent"
# The server ends a hold five minutes after its last renewal.
_RENEWAL_SECONDS = 30


class ReadHold:
    def __init__(self, calls: Calls, root: bytes) -> None:
        self._calls, self._root = calls, root
        self._id_field = field(pb.HOLD_CONTENT_REQUEST_HOLD_ID, os.urandom(16))
        self._renews_at = -math.inf
        self._was_held = False

    async def renew(self) -> None:
        """Takes or renews the hold if that is due. The reader calls it, since a blocking client has no timers."""
        if time.monotonic() < self._renews_at:
            return
        self._renews_at = time.monotonic() + _RENEWAL_SECONDS
        with suppress(CairnError):
            await unary(
                self._calls,
                _METHOD,
                self._id_field,
                field(pb.HOLD_CONTENT_REQUEST_TREE, self._root),
                serves_download=True,
            )
            self._was_held = True

    async def __aenter__(self) -> None:
        await self.renew()

    async def __aexit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        # A canceled reader, or one that has lost its server, must not wait. Its hold expires.
        is_cut_off = has_lost_server(error) if isinstance(error, CairnError) else not isinstance(error, Exception)
        if self._was_held and (error is None or not is_cut_off):
            with suppress(CairnError):
                await unary(self._calls, _METHOD, self._id_field, serves_download=True)
