"""
Runs coroutines that never suspend.

All calls are implemented once, as coroutines over a `Wire`. With a blocking wire, such a coroutine runs to completion
in one step, so the blocking client shares the code without needing an event loop.
"""

from collections.abc import AsyncGenerator, Coroutine, Generator
from typing import Any


def run[T](steps: Coroutine[Any, Any, T]) -> T:
    try:
        steps.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("a coroutine of the blocking client suspended")


def iterate[T](pieces: AsyncGenerator[T]) -> Generator[T]:
    """Adapts an async generator to a blocking one. Closing the result closes `pieces`."""
    try:
        while True:
            try:
                piece = run(anext(pieces))
            except StopAsyncIteration:
                return
            yield piece
    finally:
        run(pieces.aclose())
