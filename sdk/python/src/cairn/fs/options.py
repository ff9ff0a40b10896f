"""The keyword arguments that fsspec passes on without checking them."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from typing import Any

# fsspec and the libraries that use it pass these to any file system.
_GENERIC = {
    *("anon", "asynchronous", "auto_mkdir", "batch_size", "block_size", "cache_options", "cache_type", "callback"),
    *("listings_expiry_time", "loop", "max_paths", "size", "skip_instance_cache", "use_listings_cache"),
}


def pop_version(options: dict[str, Any]) -> int | None:
    """Takes `version`, or `version_id` as other file systems call it."""
    given = {str(value) for name in ("version", "version_id") if (value := options.pop(name, None)) is not None}
    if len(given) > 1 or any(not text.isdecimal() or int(text) == 0 for text in given):
        raise ValueError(f"version must be one positive integer, not {' and '.join(sorted(given))}")
    return int(given.pop()) if given else None


def are_plain(options: Iterable[str]) -> bool:
    """Whether they leave the content as it is stored, unlike `compression`."""
    return all(name in _GENERIC or name in ("version", "version_id") for name in options)


def warn_of_unknown(options: Iterable[str]) -> None:
    for name in options:
        if name not in _GENERIC:
            warnings.warn(f"cairn:// ignores the unknown option {name!r}", stacklevel=3)
