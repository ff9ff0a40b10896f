"""The keyword arguments that fsspec passes on without checking them."""

import warnings
from collections.abc import Iterable, Mapping
from typing import Any

# fsspec and the libraries that use it pass these to any file system.
_GENERIC = {
    *("anon", "asynchronous", "auto_mkdir", "batch_size", "block_size", "cache_options", "cache_type", "callback"),
    *("listings_expiry_time", "loop", "max_paths", "size", "skip_instance_cache", "use_listings_cache"),
}

VERSION_NAMES = ("version", "version_id")

# Options that would narrow a change, without case and underscores, and their values that narrow nothing.
_RESTRICTIONS: Mapping[str, tuple[object, ...]] = {
    **dict.fromkeys(("ifmatch", "ifnonematch", "ifunmodifiedsince", "ifversion", "expectedversion"), ()),
    **dict.fromkeys(("version", "versionid", "fileversion"), ()),
    **dict.fromkeys(("exclude", "ignore", "only"), ([], ())),
    **dict.fromkeys(("dryrun", "failifexists"), (False,)),
    "ifexists": ("version",),
    "overwrite": (True,),
    "mode": ("overwrite", "w", "wb", "r", "rb"),
}


def refuse_restrictions(options: Mapping[str, Any], obeyed: Iterable[str] = ()) -> None:
    """For calls that delete or overwrite, where a warning would come too late."""
    for name, value in options.items():
        harmless = _RESTRICTIONS.get(name.replace("_", "").lower())
        if harmless is not None and name not in obeyed and value not in (None, *harmless):
            raise ValueError(f"cairn:// does not support {name}={value!r} in this call")


def is_exclusive(mode: str) -> bool:
    """Whether the `mode` of `pipe` or `put` forbids replacing a file."""
    if mode in ("create", "x", "xb"):
        return True
    refuse_restrictions({"mode": mode})
    return False


def pop_version(options: dict[str, Any]) -> int | None:
    """Takes `version`, or `version_id` as other file systems call it."""
    given = {str(value) for name in VERSION_NAMES if (value := options.pop(name, None)) is not None}
    if len(given) > 1 or any(not text.isdecimal() or int(text) == 0 for text in given):
        raise ValueError(f"version must be one positive integer, not {' and '.join(sorted(given))}")
    return int(given.pop()) if given else None


def are_plain(options: Iterable[str]) -> bool:
    """Whether they leave the content as it is stored, unlike `compression`."""
    return all(name in _GENERIC or name in VERSION_NAMES for name in options)


def warn_of_unknown(options: Iterable[str]) -> None:
    for name in options:
        if name not in _GENERIC:
            warnings.warn(f"cairn:// ignores the unknown option {name!r}", stacklevel=3)
