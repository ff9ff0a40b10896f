"""
fsspec's operations on many paths. The inherited ones would make several requests for each path, one after another.

The inherited `get` and `put` still decide which source goes where: with the option `_plan`, `get_file` and `put_file`
only record their arguments.
"""

import os
from collections.abc import Callable, Iterable
from typing import Any

from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.utils import isfilelike

from ..blocking import iterate, run
from ..calls import Calls
from .bulk_reader import BulkReader, Range
from .bulk_writer import read_if_small, try_batches
from .catalog import Catalog
from .content_reader import ContentReader
from .file_names import NameChecker
from .literal_paths import LiteralPaths
from .local_files import LocalFiles, replacing
from .options import VERSION_NAMES, are_plain, pop_version, refuse_restrictions, warn_of_unknown
from .os_errors import os_errors


class BulkOperations(LiteralPaths):
    _calls: Calls
    _catalog: Catalog
    _names: NameChecker
    _reader: ContentReader
    _version: int | None

    def find(
        self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **kwargs: Any
    ) -> Any:
        with self._catalog.memoized():
            with os_errors(path):
                run(self._catalog.preload_folders(self._canonical(path), maxdepth))
            return super().find(path, maxdepth, withdirs, detail, **kwargs)

    def expand_path(self, *args: Any, **kwargs: Any) -> Any:
        with self._catalog.memoized():
            return super().expand_path(*args, **kwargs)

    def du(self, *args: Any, **kwargs: Any) -> Any:
        with self._catalog.memoized():
            return super().du(*args, **kwargs)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        content: bytes = self._read_ranges([(path, start, end)], False, kwargs)[0]
        return content

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **kwargs: Any) -> Any:
        start, end = kwargs.pop("start", None), kwargs.pop("end", None)
        with self._catalog.memoized():
            paths = self.expand_path(path, recursive, kwargs.pop("maxdepth", None), **kwargs)
            if not isinstance(path, list) and len(paths) == 1 and paths[0] == self._strip_protocol(path):
                return self.cat_file(paths[0], start, end, **kwargs)
            results = self._read_ranges([(each, start, end) for each in paths], on_error != "raise", kwargs)
        return {each: got for each, got in zip(paths, results) if on_error == "return" or isinstance(got, bytes)}

    def cat_ranges(
        self, paths: Any, starts: Any, ends: Any, max_gap: int | None = None, on_error: str = "return", **kwargs: Any
    ) -> list[Any]:
        if max_gap is not None:
            raise NotImplementedError("max_gap is not supported")
        if not isinstance(paths, list):
            raise TypeError("paths must be a list")
        starts, ends = (each if isinstance(each, list) else [each] * len(paths) for each in (starts, ends))
        if not len(paths) == len(starts) == len(ends):
            raise ValueError("paths, starts and ends must have the same length")
        return self._read_ranges(zip(paths, starts, ends), on_error == "return", kwargs)

    def get_file(
        self, rpath: str, lpath: Any = None, callback: Any = DEFAULT_CALLBACK, outfile: Any = None, **kwargs: Any
    ) -> None:
        refuse_restrictions(kwargs, VERSION_NAMES)
        if "_plan" in kwargs:
            kwargs["_plan"].append((self._strip_protocol(rpath), lpath))
        elif outfile is None and _is_streamable(lpath) and are_plain(kwargs):
            path = self._strip_protocol(rpath)
            run(self._look_up([path], False, kwargs).save([(path, lpath)], LocalFiles(callback, counts_files=False)))
        elif outfile is None and _is_streamable(lpath) and not self.isdir(rpath):
            with replacing(lpath) as file:
                super().get_file(rpath, lpath, callback, file, **kwargs)
        else:
            super().get_file(rpath, lpath, callback, outfile, **kwargs)

    def get(
        self,
        rpath: Any,
        lpath: Any,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **kwargs: Any,
    ) -> None:
        with self._catalog.memoized():
            plan = plan_of(super().get, rpath, lpath, recursive, maxdepth=maxdepth, **kwargs)
            sources, targets = [source for source, _ in plan], [target for _, target in plan]
            is_bulk = are_plain(kwargs) and all(map(_is_streamable, targets)) and _are_distinct(targets)
            reader = self._look_up(sources, False, kwargs) if is_bulk else None
        if reader is None:
            return super().get(sources, targets, callback=callback, **kwargs)
        callback.set_size(len(plan))
        run(reader.save(plan, LocalFiles(callback, counts_files=True)))

    def pipe(self, path: Any, value: bytes | None = None, **kwargs: Any) -> None:
        if isinstance(path, dict) and not kwargs:
            contents = (each if isinstance(each, bytes) else None for each in path.values())
            stored = dict(self._store_small(list(path), contents))
            path = {each: content for each, content in path.items() if each not in stored}
        super().pipe(path, value, **kwargs)

    def put(
        self,
        lpath: Any,
        rpath: Any,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **kwargs: Any,
    ) -> None:
        if kwargs or self._intrans:
            super().put(lpath, rpath, recursive, callback, maxdepth, **kwargs)
            return
        plan = plan_of(super().put, lpath, rpath, recursive, maxdepth=maxdepth)
        callback.set_size(len(plan))
        files = [(target, source) for source, target in plan if not os.path.isdir(source)]
        sources, stored = dict(files), set()
        contents = (read_if_small(source) for _, source in files)
        for target, size in self._store_small([target for target, _ in files], contents):
            stored.add((sources[target], target))
            callback.relative_update(1)
            with callback.branched(sources[target], target) as branch:
                branch.set_size(size)
                branch.relative_update(size)
        for source, target in callback.wrap(pair for pair in plan if pair not in stored):
            with callback.branched(source, target) as branch:
                self.put_file(source, target, callback=branch)

    def _store_small(self, paths: list[str], contents: Iterable[bytes | None]) -> Iterable[tuple[str, int]]:
        """Yields the paths that batches have stored, with their sizes."""
        # A form is not compressed, and the versions of a repeated name must keep their order.
        if len(paths) < 2 or self._calls.config.compression:
            return
        names = {self._writable_name(path): path for path in paths}
        if len(names) < len(paths):
            return
        with os_errors(paths[0]):
            run(self._names.check(list(names)))
        for name, size in iterate(try_batches(self._calls, zip(names, contents))):
            yield names[name], size

    def _read_ranges(self, given: Iterable[Range], returns_errors: bool, options: dict[str, Any]) -> list[Any]:
        ranges = [(self._strip_protocol(path), start, end) for path, start, end in given]
        return run(self._look_up([path for path, _, _ in ranges], returns_errors, options).read(ranges))

    def _look_up(self, paths: list[str], returns_errors: bool, options: dict[str, Any]) -> BulkReader:
        version = pop_version(options) or self._version
        warn_of_unknown(options)
        reader = BulkReader(self._calls, self._catalog, self._reader, returns_errors)
        run(reader.look_up(paths, version))
        return reader

    def _writable_name(self, path: str) -> str:
        """The name of the file, or `PermissionError`."""
        raise NotImplementedError


def plan_of(operation: Callable[..., object], *args: Any, **kwargs: Any) -> list[tuple[str, Any]]:
    """Returns the sources and targets of an inherited `get`, `put` or `copy`, and transfers nothing."""
    plan: list[tuple[str, Any]] = []
    operation(*args, _plan=plan, **kwargs)
    return plan


def _is_streamable(target: Any) -> bool:
    """Whether unverified bytes can be taken back, which an open file, a pipe or a device does not allow."""
    return not isfilelike(target) and (os.path.isfile(target) or os.path.isdir(target) or not os.path.exists(target))


def _are_distinct(targets: list[Any]) -> bool:
    """Concurrent writes to one file would mix their contents. The file system may ignore case."""
    return len({os.path.realpath(target).casefold() for target in targets}) == len(targets)
