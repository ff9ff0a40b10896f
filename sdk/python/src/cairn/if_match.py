"""The argument `if_match`, which the server checks atomically with the change."""

import re

from .arguments import check_text, wrong_argument
from .calls import Calls
from .server_release import release_by_http, require_current_server


def match_header(if_match: str | None) -> dict[str, str]:
    """Empty for None. Accepts the weak ETag of a compressed download, which names the same manifest."""
    if if_match is None:
        return {}
    tag = re.fullmatch(r'(?a)(?:W/)?"?([\w:-]+)"?', check_text(if_match, "if_match"))
    if tag is None and if_match != "*":
        raise wrong_argument("if_match", f"must be a file's manifest, an ETag, or *, not {if_match!r}")
    return {"if-match": "*" if tag is None else f'"{tag[1]}"'}


async def condition(calls: Calls, if_match: str | None) -> dict[str, str]:
    """`match_header`, once the server is known to obey the header."""
    if header := match_header(if_match):
        await require_current_server(calls, release_by_http)
    return header
