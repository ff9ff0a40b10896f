"""
The one check of a server's release.

An older server ignores the fields that it does not know, so a call that relies on a guard makes this check first.
"""

from .calls import Calls
from .errors import CairnError, old_server
from .formats import pb
from .rpc import unary


async def require_current_server(calls: Calls) -> None:
    """Asks until a server has passed, since one that has failed may be upgraded. Before 0.12.0, none reports a release."""
    if calls.is_server_current:
        return
    try:
        calls.is_server_current = bool(
            (await unary(calls, "ClusterService/GetTime")).text(pb.GET_TIME_RESPONSE_RELEASE)
        )
    except CairnError as error:
        if error.error_code != "unimplemented":
            raise
    if not calls.is_server_current:
        raise old_server("the guards of this call, which it would ignore: upgrade it to 0.12.0 or later")
