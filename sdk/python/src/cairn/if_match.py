"""The argument `if_match`, which the server checks atomically with the change."""

import re

from .arguments import check_text, wrong_argument
from .errors import InvalidParameter, old_server


def match_header(if_match: str | None) -> dict[str, str]:
    """Empty for None. Accepts the weak ETag of a compressed download, which names the same manifest."""
    if if_match is None:
        return {}
    tag = re.fullmatch(r'(?a)(?:W/)?"?([\w:-]+)"?', check_text(if_match, "if_match"))
    if tag is None and if_match != "*":
        raise wrong_argument("if_match", f"must be a file's manifest, an ETag, or *, not {if_match!r}")
    return {"if-match": "*" if tag is None else f'"{tag[1]}"'}


def cannot_match() -> InvalidParameter:
    """For a server of 0.1.0, which would ignore the header."""
    return old_server("if_match")
