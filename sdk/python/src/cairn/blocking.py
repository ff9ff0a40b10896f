"""
Runs coroutines that never suspend.

All calls are implemented once, as coroutines over a `Wire`. With a blocking wire, such a coroutine runs to completion
in one step, so the blocking client shares the code without needing an event loop.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Coroutine, Generator
from typing import Any, TypeVar

T = TypeVar("T")


def run(steps: Coroutine[Any, Any, T]) -> T:
    try:
        steps.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("a coroutine of the blocking client suspended")


def iterate(pieces: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    """Adapts an async generator to a blocking one. Closing the result closes `pieces`."""
    try:
        while True:
            try:
                piece = run(_next(pieces))
            except StopAsyncIteration:
                return
            yield piece
    finally:
        run(pieces.aclose())


async def _next(pieces: AsyncGenerator[T, None]) -> T:
    return await pieces.__anext__()
