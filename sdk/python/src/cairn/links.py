"""Signed links (access_service.proto)."""

from dataclasses import dataclass
from datetime import UTC, datetime

from .arguments import check_count
from .calls import Calls
from .formats import pb
from .formats.protobuf import field
from .rpc import unary


@dataclass(frozen=True)
class Link:
    """The URL works without credentials, so it is a secret."""

    url: str
    expires_at: datetime


async def create_link(calls: Calls, target: bytes, expires_in: int) -> Link:
    link = await unary(
        calls,
        "AccessService/CreateLink",
        target,
        field(pb.CREATE_LINK_REQUEST_EXPIRES_IN, check_count(expires_in, "expires_in")),
    )
    return Link(
        f"{calls.address}/{link.text(pb.CREATE_LINK_RESPONSE_PATH)}",
        datetime.fromtimestamp(link.integer(pb.CREATE_LINK_RESPONSE_EXPIRES_AT_MS) / 1000, UTC),
    )
