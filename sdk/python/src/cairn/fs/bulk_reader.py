"""Reads many paths concurrently, and small files in batches. Each name is looked up once, before the first read."""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from ..batch import download_batch
from ..batching import in_batches
from ..blobs.read import read_blobs
from ..calls import Calls
from ..errors import CairnError
from ..limits import BATCH_BYTES_MAX, BATCH_FILES_MAX, BATCH_ITEM_BYTES_MAX, SHORT_REQUESTS_MAX, TRANSFERS_MAX
from .catalog import Catalog
from .content_reader import ContentReader
from .file_names import canonical_path
from .infos import Info, digest_of
from .local_files import LocalFiles
from .os_errors import os_errors

Range = tuple[str, int | None, int | None]


class BulkReader:
    """Serves one call. With `returns_errors`, a failure becomes the result for its path, instead of ending the call."""

    def __init__(self, calls: Calls, catalog: Catalog, reader: ContentReader, returns_errors: bool) -> None:
        self._calls = calls
        self._catalog = catalog
        self._reader = reader
        self._returns_errors = returns_errors
        self._infos: dict[str, Info] = {}
        self._errors: dict[object, Exception] = {}

    async def look_up(self, paths: Sequence[str], version: int | None) -> None:
        """Must precede the reads."""

        async def find(path: str) -> None:
            with self._attempt(path):
                self._infos[path] = await self._catalog.source(await canonical_path(self._calls, path), version)

        unique = list(dict.fromkeys(paths))
        with self._catalog.memoized():
            await self._catalog.preload_files(unique)
            # Paths in trees share nodes, which concurrent lookups would each request.
            has_trees = any(path.startswith("trees/") for path in unique)
            await self._calls.map(find, unique, 1 if has_trees else SHORT_REQUESTS_MAX)

    async def read(self, ranges: Sequence[Range]) -> list[bytes | Exception]:
        results: dict[Range, bytes] = {}
        partial = [each for each in dict.fromkeys(ranges) if each[1] or each[2] is not None]
        whole: dict[str, bytes] = {}

        async def pin(path: str) -> None:
            with self._attempt(path):
                self._infos[path] = await self._catalog.content(self._infos[path])
                await self._reader.prefetch(self._infos[path])

        async def read_range(each: Range) -> None:
            with self._attempt(each[0], each):
                results[each] = await self._reader.read(self._infos[each[0]], *each[1:])

        async def keep(path: str, content: bytes | Info) -> None:
            whole[path] = content if isinstance(content, bytes) else await self._reader.read(content, 0, None)

        await self._calls.map(pin, self._found([path for path, _, _ in partial]), SHORT_REQUESTS_MAX)
        await self._calls.map(read_range, [each for each in partial if each[0] not in self._errors], SHORT_REQUESTS_MAX)
        await self._each_file(self._found([path for path, start, end in ranges if not start and end is None]), keep)
        return [
            results[each] if each in results else self._errors.get(each) or self._errors.get(each[0]) or whole[each[0]]
            for each in ranges
        ]

    async def save(self, pairs: Sequence[tuple[str, str]], local: LocalFiles) -> None:
        """Takes pairs of a remote and a local path."""
        targets: dict[str, list[str]] = {}
        for path, target in pairs:
            if self._infos[path]["type"] == "file":
                targets.setdefault(path, []).append(target)
            else:
                local.make_directory(path, target)

        async def save_file(path: str, content: bytes | Info) -> None:
            for target in targets[path]:
                if isinstance(content, bytes):
                    with local.create(path, target, len(content)) as write:
                        write(content)
                else:
                    with local.create(path, target, content["size"]) as write:
                        await self._reader.copy(content, write)

        await self._each_file(list(targets), save_file)

    async def _each_file(self, paths: list[str], use: Callable[[str, bytes | Info], Awaitable[None]]) -> None:
        """Passes on the bytes of a file that a batch has delivered, and otherwise an info from which to read it."""

        async def read_batch(batch: list[str]) -> None:
            received = await self._try_batch([self._infos[path] for path in batch])
            for path in batch:
                with self._attempt(path):
                    info = self._infos[path]
                    content = received.get(info["name"])
                    await use(path, await self._catalog.content(info) if content is None else content)

        def size_of(path: str) -> int:
            # A batch delivers only latest versions.
            return BATCH_BYTES_MAX if "manifest" in self._infos[path] else self._infos[path]["size"]

        batches = in_batches(sorted(paths, key=size_of, reverse=True), size_of, BATCH_FILES_MAX)
        await self._calls.map(read_batch, list(batches), TRANSFERS_MAX)

    async def _try_batch(self, infos: list[Info]) -> dict[str, bytes]:
        """Omits what fails. A request of its own then retries the file, or raises its exact error."""
        small = [info for info in infos if info["size"] <= BATCH_ITEM_BYTES_MAX and "manifest" not in info]
        names = {info["file_id"]: info["name"] for info in small if "file_id" in info}
        blobs = [info for info in small if "digest" in info]
        received = {}
        with suppress(CairnError):
            # The files may have grown since they were listed.
            async for file in download_batch(self._calls, list(names), BATCH_BYTES_MAX):
                if file.error is None:
                    received[names[file.file_id]] = file.content
            pending = iter(blobs)
            async for content in read_blobs(self._calls, map(digest_of, blobs)):
                received[next(pending)["name"]] = content
        return received

    def _found(self, paths: list[str]) -> list[str]:
        return [path for path in dict.fromkeys(paths) if path not in self._errors]

    @contextmanager
    def _attempt(self, path: str, key: Range | None = None) -> Iterator[None]:
        try:
            with os_errors(path):
                yield
        except Exception as error:
            if not self._returns_errors:
                raise
            self._errors[key or path] = error
