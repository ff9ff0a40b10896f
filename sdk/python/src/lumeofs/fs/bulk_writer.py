"""Stores many small files in batches."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, Iterable
from contextlib import suppress

from ..batch import upload_batch
from ..batching import in_batches
from ..calls import Calls
from ..errors import LumeoFSError
from ..limits import BATCH_FILES_MAX, SMALL_BYTES_MAX


async def try_batches(calls: Calls, files: Iterable[tuple[str, bytes | None]]) -> AsyncGenerator[tuple[str, int], None]:
    """
    Takes names with their contents, or with None for a file that is not small. Yields each stored name and its size.

    The caller stores the other files one by one, with retries and failover, or gets their exact errors.
    """
    small = ((name, content) for name, content in files if content is not None and len(content) <= SMALL_BYTES_MAX)
    for batch in in_batches(small, lambda file: len(file[1]), BATCH_FILES_MAX):
        try:
            results = await upload_batch(calls, batch, "version")
        except LumeoFSError:
            return
        for (name, content), result in zip(batch, results):
            if isinstance(result, str):
                yield name, len(content)


def read_if_small(path: str) -> bytes | None:
    # A pipe can be read only once, and a file in /proc has more than its reported size.
    with suppress(OSError):
        if os.path.isfile(path) and os.path.getsize(path) <= SMALL_BYTES_MAX:
            with open(path, "rb") as file:
                content = file.read(SMALL_BYTES_MAX + 1)
            return content if len(content) <= SMALL_BYTES_MAX else None
    return None
