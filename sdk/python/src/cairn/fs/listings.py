"""Gets from a few prefix listings what would cost a request for each folder or file below `files/`."""

from bisect import bisect_right
from collections.abc import Iterable

from ..calls import Calls
from ..limits import CURSOR_PAGE, LISTED_PER_WANTED_MAX
from ..named_files import iter_files, list_after
from .infos import Info, directory_info, file_info, is_segment


async def list_folders(calls: Calls, path: str, depth_max: int | None) -> dict[str, list[Info]]:
    """Returns the children of a folder and of those below it, or nothing if many files are deeper than `depth_max`."""
    prefix = f"{path}/".removeprefix("files/")
    folders: dict[str, dict[str, Info]] = {}
    too_deep = 0
    async for file in iter_files(calls, prefix, CURSOR_PAGE):
        segments = file["file_name"][len(prefix) :].split("/")
        too_deep += depth_max is not None and len(segments) > depth_max
        if too_deep == CURSOR_PAGE:
            return {}
        parent = path
        for depth, segment in enumerate(segments[:depth_max], 1):
            children, parent = folders.setdefault(parent, {}), f"{parent}/{segment}"
            if not is_segment(segment):
                break
            if depth == len(segments):
                children[segment] = file_info(file)
            else:
                children[f"{segment}/"] = directory_info(parent)
    return {folder: list(children.values()) for folder, children in folders.items()}


async def find_neighbors(calls: Calls, names: Iterable[str]) -> list[Info]:
    """Finds files by name for as long as a page covers several of the names. A file that it omits may still exist."""
    wanted = set(names)
    pending, found = sorted(wanted), []
    while len(pending) > 1:
        page_size = min(CURSOR_PAGE, len(pending) * LISTED_PER_WANTED_MAX)
        prefix = common_prefix(pending[0], pending[-1])
        files, has_more = await list_after(calls, prefix, pending[0][:-1], page_size)
        found += [file_info(file) for file in files if file["file_name"] in wanted]
        count = bisect_right(pending, files[-1]["file_name"]) if files else 0
        if not has_more or count * LISTED_PER_WANTED_MAX < page_size:
            break
        del pending[:count]
    return found


def common_prefix(*names: str) -> str:
    first, last = min(names), max(names)
    return next((first[:at] for at, character in enumerate(first) if character != last[at]), first)
