"""Groups blobs or files into the batches that one request can carry."""

from collections.abc import Callable, Iterable, Iterator

from .limits import BATCH_BYTES_MAX, BATCH_ITEM_BYTES_MAX, DIGESTS_MAX


def in_batches[T](items: Iterable[T], size_of: Callable[[T], int], count_max: int = DIGESTS_MAX) -> Iterator[list[T]]:
    """Keeps the order. An item above `BATCH_ITEM_BYTES_MAX` is alone in its batch."""
    batch: list[T] = []
    total = 0
    for item in items:
        size = size_of(item)
        weight = size if size <= BATCH_ITEM_BYTES_MAX else BATCH_BYTES_MAX + 1
        if batch and (len(batch) == count_max or total + weight > BATCH_BYTES_MAX):
            yield batch
            batch, total = [], 0
        batch.append(item)
        total += weight
    if batch:
        yield batch
