"""Lets a file's attributes show that it has not changed while it was read, which saves reading it again."""

import os
import stat
import sys
import time
from tempfile import SpooledTemporaryFile
from typing import BinaryIO, NamedTuple

from .limits import COARSE_FILE_TIME_TICK_SECONDS, FILE_TIME_TICK_SECONDS, WRITEBACK_SECONDS


class Stamp(NamedTuple):
    device: int
    size: int
    mtime: float
    ctime: float


def stamp_of(file: BinaryIO) -> Stamp | None:
    """Returns None unless it is a regular file with a time of its last change."""
    # Asking a spooled file for its descriptor would write it to the disk.
    if os.name != "posix" or issubclass(type(file), SpooledTemporaryFile):
        return None
    try:
        found = os.fstat(file.fileno())
    except AttributeError, NotImplementedError, OSError, TypeError, ValueError:
        return None
    return Stamp(found.st_dev, found.st_size, found.st_mtime, found.st_ctime) if stat.S_ISREG(found.st_mode) else None


def reliable_stamp(file: BinaryIO) -> Stamp | None:
    """Returns None unless every later write will change the stamp. May block."""
    now, stamp = time.time(), stamp_of(file)
    if stamp is None:
        return None
    age = now - max(stamp.mtime, stamp.ctime)
    if sys.platform != "linux":
        return stamp if age > WRITEBACK_SECONDS else None
    tick = COARSE_FILE_TIME_TICK_SECONDS if stamp.ctime.is_integer() else FILE_TIME_TICK_SECONDS
    try:
        if age <= tick or _is_in_memory(stamp.device):
            return None
        if age <= WRITEBACK_SECONDS:
            # Once a page is written back, the next write through a memory mapping updates the times again.
            os.fdatasync(file.fileno())
    except OSError:
        return None
    return stamp


def _is_in_memory(device: int) -> bool:
    """Such a file system never writes pages back."""
    number = f"{os.major(device)}:{os.minor(device)}".encode()
    with open("/proc/self/mountinfo", "rb") as mounts:
        return any(line.split()[2] == number and (b" - tmpfs " in line or b" - ramfs " in line) for line in mounts)
