"""
Uploads content as ranges of a stored base plus new bytes (delta_service.proto).

The server verifies the digest of the result, so neither a wrong chunk list nor changing content can store wrong bytes.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from dataclasses import dataclass

from .. import limits
from ..calls import Calls
from ..content import Part
from ..errors import CairnError, StorageError
from ..formats.digest import Digest, encode_digest
from ..formats.protobuf import Message, field
from ..rpc import send_stream
from .chunk_lists import Row, average_for, list_base, local_rows, looks_unrelated


@dataclass
class Step:
    """The next bytes of the content: copied from the base, or sent if `base_start` is None."""

    length: int
    base_start: int | None = None
    reuses_chunks: bool = False


class Plan:
    """Collects the steps for content of `size` bytes. It copies up to `budget` bytes of the chunks in `offsets`."""

    def __init__(self, size: int, offsets: dict[Row, int], budget: int) -> None:
        self.steps: list[Step] = []
        self._left = size
        self._offsets = offsets
        self._budget = budget

    def add_chunk(self, row: Row) -> None:
        length = row[0]
        may_copy = min(limits.DELTA_COPY_BYTES_MIN, self._left) <= length <= self._budget
        offset = self._offsets.get(row) if may_copy else None
        if offset is not None:
            self._budget -= length
        self.add(Step(length, offset))

    def add(self, step: Step) -> None:
        self._left -= step.length
        if self.steps and _continues(self.steps[-1], step):
            self.steps[-1].length += step.length
        else:
            self.steps.append(step)

    def has_copies(self) -> bool:
        return any(step.base_start is not None for step in self.steps)


async def try_delta(calls: Calls, content: Part, digest: Digest, base: bytes, target: bytes) -> Message | None:
    """Returns None if the caller must upload everything, which either succeeds or raises the real error."""
    try:
        if await looks_unrelated(calls, content, base):
            return None
        plan = await plan_delta(calls, content, base)
        return await assemble(calls, content, digest, base, target, plan.steps) if plan.has_copies() else None
    except CairnError:
        return None


async def assemble(
    calls: Calls,
    content: Part,
    digest: Digest | None,
    base: bytes,
    target: bytes,
    steps: Sequence[Step],
    offset: int = 0,
    check: Callable[[], Awaitable[None]] | None = None,
) -> Message:
    """
    `base` is an encoded StoredContent, and `target` has the header's further fields. The steps start at `offset` of the
    content. `check` runs before the last message, so the server stores nothing if it raises. Returns the call's result.
    """

    async def check_if_last(end: int) -> None:
        if check is not None and end == content.size:
            await check()

    async def messages() -> AsyncGenerator[bytes, None]:
        yield field(1, field(1, None if digest is None else encode_digest(digest)) + field(2, base) + target)
        end = offset
        for step in steps:
            start, end = end, end + step.length
            if step.base_start is not None:
                await check_if_last(end)
                yield field(2, field(1, step.length) + field(2, step.base_start) + field(3, step.reuses_chunks or None))
                continue
            for at in range(start, end, limits.DELTA_DATA_BYTES_MAX):
                stop = min(end, at + limits.DELTA_DATA_BYTES_MAX)
                data = b"".join([piece async for piece in content.pieces(at, stop)])
                await check_if_last(stop)
                yield field(2, field(1, len(data))) + field(3, data)

    copied = sum(step.length for step in steps if step.base_start is not None)
    response = await send_stream(calls, "DeltaService/Assemble", messages, copied / limits.COPY_BYTES_PER_SECOND_MIN)
    if not response.has(1):
        raise StorageError("the server did not confirm the upload")
    return response.message(1)


async def plan_delta(calls: Calls, content: Part, base: bytes) -> Plan:
    offsets, base_size = await list_base(calls, base, average_for(content.size), content.size * limits.DELTA_RATIO_MAX)
    plan = Plan(content.size, offsets, base_size * limits.DELTA_COPY_FACTOR_MAX)
    async for row in local_rows(calls, content, 0, content.size):
        plan.add_chunk(row)
    return plan


def _continues(last: Step, step: Step) -> bool:
    if last.base_start is None:
        return step.base_start is None
    is_alike = last.reuses_chunks == step.reuses_chunks
    return is_alike and step.base_start == last.base_start + last.length and last.length < limits.DELTA_COPY_BYTES_MAX
