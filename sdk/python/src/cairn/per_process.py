"""State that a forked child must not share with its parent: connections, locks and sender ids."""

import os
from collections.abc import Callable


class PerProcess[T]:
    """
    One value for each process, created at its first use there.

    A child keeps its parent's value untouched: closing it could end a connection that the parent still uses.
    """

    def __init__(self, create: Callable[[], T], first: T | None = None) -> None:
        self._create = create
        self._values = {os.getpid(): create() if first is None else first}

    def get(self) -> T:
        pid = os.getpid()
        if pid in self._values:
            return self._values[pid]
        # No lock, because one could have been held during the fork. `setdefault` gives all threads the same value.
        return self._values.setdefault(pid, self._create())
