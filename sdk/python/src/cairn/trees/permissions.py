"""The permissions of the files that a checkout writes. A tree records only the owner's write and execute bits."""

import os
from contextlib import suppress

from ..formats.tree_entry import TreeEntry


def mode_of(entry: TreeEntry) -> int:
    """The mode of a new file, before the umask."""
    return (0o777 if entry.executable else 0o666) & (0o555 if entry.readonly else 0o777)


def inherit_permissions(descriptor: int, entry: TreeEntry, replaced: os.stat_result) -> None:
    """
    Gives a private file the group, mode and owner of the one that it replaces, as far as the process may.

    The group and others gain nothing, except that readers may execute a file that becomes executable.
    """
    execute = 0 if replaced.st_mode & 0o100 else (replaced.st_mode & 0o044) >> 2
    mode = mode_of(entry) & (0o700 | replaced.st_mode | execute)
    try:
        os.fchown(descriptor, -1, replaced.st_gid)
    except OSError:
        # With another group, users move between the two classes, so each gets only what both had.
        common = mode & (mode >> 3) & 0o007
        mode = (mode & 0o700) | (common << 3) | common
    # Some file systems have neither owners nor modes. A failure leaves the file more private.
    with suppress(OSError):
        os.fchmod(descriptor, mode)
        os.fchown(descriptor, replaced.st_uid, -1)
