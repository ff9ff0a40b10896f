"""Files by name: lookups, and listings with a cursor."""

import re
from collections.abc import AsyncGenerator
from typing import Any

from .arguments import check_text
from .calls import Calls, path_of
from .errors import FileNotFound
from .limits import CURSOR_PAGE, LIST_PAGE
from .shapes import FileEntry


async def list_after(calls: Calls, prefix: str, after: str, page_size: int) -> tuple[list[FileEntry], bool]:
    """Returns a page, and whether the server reports more."""
    page = await calls.data("GET", path_of("files", prefix=prefix or None, after=after, page_size=page_size))
    return page["files"], page["more"]


async def first_file(calls: Calls, prefix: str) -> FileEntry | None:
    files, _ = await list_after(calls, prefix, "", 1)
    return next(iter(files), None)


async def find_file(calls: Calls, name: str) -> FileEntry | None:
    # An exact match sorts before every other name with this prefix.
    first = await first_file(calls, check_text(name, "file_name"))
    return first if first is not None and first["file_name"] == name else None


async def id_of_name(calls: Calls, name: str) -> str:
    found = await find_file(calls, name)
    if found is None:
        raise FileNotFound(f"no file is named {name!r}", 404, {"file_name": name})
    return found["file_id"]


def is_name(calls: Calls, file: str) -> bool:
    """With `accept_names`, text that lacks the form of an id is a name."""
    return calls.config.accept_names and not re.fullmatch(r"f_[0-9a-f]{12,}", check_text(file, "file_id"))


async def id_of(calls: Calls, file: str) -> str:
    return await id_of_name(calls, file) if is_name(calls, file) else file


async def iter_files(calls: Calls, prefix: str, page_size: int = LIST_PAGE) -> AsyncGenerator[FileEntry]:
    after, has_more = "", True
    while has_more:
        files, has_more = await list_after(calls, prefix, after, page_size)
        for file in files:
            after = file["file_name"]
            yield file


async def iter_folder(calls: Calls, prefix: str) -> AsyncGenerator[Any]:
    """Yields the files and folders directly below a prefix."""
    after = None
    while True:
        page = await calls.data("GET", path_of("folders", prefix=prefix or None, after=after, page_size=CURSOR_PAGE))
        for entry in page["entries"]:
            after = entry.get("folder_name") or entry["file_name"]
            yield entry
        if not page["more"]:
            return
