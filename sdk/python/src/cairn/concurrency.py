"""
Runs copies of a coroutine concurrently: in threads for the blocking client, and in tasks for the asynchronous one.

The first failure cancels the other copies, and is raised unchanged once all have ended. No thread outlives its call, so
there is no pool that a fork could break.
"""

from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import ContextVar, copy_context
from threading import Thread
from typing import Any

import anyio

from .blocking import run

Worker = Callable[[], Coroutine[Any, Any, None]]

_group_failures: ContextVar[list[BaseException] | None] = ContextVar("group_failures", default=None)


class _Cancelled(BaseException):
    """Another thread of the group has failed."""


def raise_if_cancelled() -> None:
    """A thread cannot be interrupted, so the blocking wire calls this between its steps."""
    if _group_failures.get():
        raise _Cancelled


def run_in_threads(worker: Worker, count: int) -> None:
    """The calling thread runs one copy. A nested call starts no threads, so the outer limit holds."""
    if _group_failures.get() is not None:
        return run(worker())
    failures: list[BaseException] = []
    threads = []

    def work() -> None:
        _group_failures.set(failures)
        try:
            run(worker())
        except BaseException as error:  # noqa: BLE001
            failures.append(error)

    try:
        # A process at its limit of threads, or in an exit handler, continues with those that it has.
        with suppress(RuntimeError):
            for _ in range(count - 1):
                thread = Thread(target=work, context=copy_context(), daemon=True)
                thread.start()
                threads.append(thread)
        copy_context().run(work)
        for thread in threads:
            thread.join()
    except BaseException as interrupt:
        failures.append(interrupt)
        for thread in threads:
            thread.join()
        raise
    if failures:
        raise next((each for each in failures if isinstance(each, (KeyboardInterrupt, SystemExit))), failures[0])


async def run_in_tasks(worker: Worker, count: int) -> None:
    failures: list[Exception] = []

    async def work() -> None:
        try:
            await worker()
        except Exception as error:  # noqa: BLE001
            failures.append(error)
            group.cancel_scope.cancel()

    async with anyio.create_task_group() as group:
        for _ in range(count):
            group.start_soon(work)
    if failures:
        raise failures[0]
