"""Stores many small files in batches."""

import os
from collections.abc import AsyncGenerator, Iterable
from contextlib import suppress
from functools import partial

from ..batch import upload_batch
from ..batching import in_batches
from ..calls import Calls, has_lost_server, path_of
from ..errors import CairnError
from ..formats.digest import Digest
from ..limits import BATCH_FILES_MAX, SHORT_REQUESTS_MAX, SMALL_BYTES_MAX
from ..named_files import find_file


async def try_batches(calls: Calls, files: Iterable[tuple[str, bytes | None]]) -> AsyncGenerator[tuple[str, int]]:
    """
    Takes names with their contents, or with None for a file that is not small. Yields each stored name and its size.

    The caller stores the other files one by one, with retries and failover, or gets their exact errors.
    """
    small = ((name, content) for name, content in files if content is not None and len(content) <= SMALL_BYTES_MAX)
    for batch in in_batches(small, lambda file: len(file[1]), BATCH_FILES_MAX):
        try:
            results = await upload_batch(calls, batch, "version")
        except CairnError as error:
            # The server may have stored some files before the response was lost. They must not get a second version.
            if has_lost_server(error):
                for stored in await _find_stored(calls, dict(batch)):
                    yield stored
            return
        for (name, content), result in zip(batch, results):
            if isinstance(result, str):
                yield name, len(content)


async def _find_stored(calls: Calls, contents: dict[str, bytes]) -> list[tuple[str, int]]:
    """Returns the names and sizes of the files whose latest version is known to have the given content."""
    try:
        found = await calls.map(partial(find_file, calls), list(contents), SHORT_REQUESTS_MAX)
        files = [file for file in found if file and file["file_size"] == len(contents[file["file_name"]])]
        body = {"files": [{"file_id": file["file_id"]} for file in files]}
        digests = (await calls.data("POST", path_of("files", "batch", "digests"), json_body=body))["digests"]
    except CairnError:
        return []
    return [
        (file["file_name"], file["file_size"])
        for file, digest in zip(files, digests)
        if digest == str(Digest.of(contents[file["file_name"]]))
    ]


def read_if_small(path: str) -> bytes | None:
    # A pipe can be read only once, and a file in /proc has more than its reported size.
    with suppress(OSError):
        if os.path.isfile(path) and os.path.getsize(path) <= SMALL_BYTES_MAX:
            with open(path, "rb") as file:
                content = file.read(SMALL_BYTES_MAX + 1)
            return content if len(content) <= SMALL_BYTES_MAX else None
    return None
