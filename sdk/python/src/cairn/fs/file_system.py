"""fsspec's operations. Errors are the `OSError`s that its callers expect, caused by a `CairnError`."""

import os
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from shutil import SameFileError, copyfileobj
from tempfile import TemporaryFile
from typing import Any, BinaryIO, cast

from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.compression import compr
from fsspec.core import get_compression

from ..arguments import wrong_argument
from ..blobs.node_cache import NodeCache
from ..blocking import run
from ..calls import path_of
from ..config import ClientConfig
from ..connection import connect
from ..content import Truncated
from ..direct_upload import NewVersion
from ..errors import FileAlreadyExists, FileNotFound, InvalidParameter, referenced_content
from ..if_match import condition
from ..limits import FILE_BLOCK_BYTES, PIECE_BYTES, SHORT_REQUESTS_MAX, SMALL_FILE_BYTES_MAX
from .bulk_operations import BulkOperations, plan_of
from .catalog import Catalog
from .content_reader import ContentReader
from .file_names import NameChecker, canonical_path
from .infos import Info
from .literal_paths import path_list
from .open_files import CompressedWriter, FileReader, FileWriter, TextWriter
from .options import are_plain, is_exclusive, pop_version, refuse_restrictions, warn_of_unknown
from .os_errors import os_errors


class CairnFileSystem(BulkOperations):
    """
    `cairn://files/NAME` is a file, and `cairn://trees/TREE/PATH` is read-only.

    `server` is the `url` of `connect`, whose options apply too. With `version`, it reads that version
    of each file, and is read-only. All reads are verified, unless `verify_ranges=False` exempts partial ones.
    """

    protocol = "cairn"

    def __init__(self, server: str | Sequence[str] | None = None, **options: Any) -> None:
        if "master_addrs" in options:
            raise wrong_argument("master_addrs", "is not a storage option: pass server")
        settings = {name: options.pop(name) for name in ClientConfig.__dataclass_fields__ if name in options}
        server = server or os.environ.get("CAIRN_SERVER")
        self._version = pop_version(options)
        verifies_ranges = options.pop("verify_ranges", True)
        if not isinstance(verifies_ranges, bool):
            raise wrong_argument("verify_ranges", f"must be True or False, not {verifies_ranges!r}")
        warn_of_unknown(options)
        super().__init__(**options)
        if not server:
            raise InvalidParameter("set CAIRN_SERVER, or the storage option server")
        self.client = connect(server, **settings)
        self._calls = self.client._client._calls
        nodes = NodeCache(self._calls)
        self._catalog = Catalog(nodes)
        self._reader = ContentReader(nodes, verifies_ranges)
        self._names = NameChecker(self._calls)

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        stripped = super()._strip_protocol(path)
        return stripped.lstrip("/") if isinstance(stripped, str) else stripped

    def _canonical(self, path: str) -> str:
        with os_errors(path):
            return run(canonical_path(self._calls, self._strip_protocol(path)))

    def info(self, path: str, **kwargs: Any) -> Info:
        with os_errors(path):
            return run(self._catalog.info(self._canonical(path), pop_version(kwargs) or self._version))

    def exists(self, path: str, **kwargs: Any) -> bool:
        return self._type_of(path, **kwargs) is not None

    def isfile(self, path: str) -> bool:
        return self._type_of(path) == "file"

    def isdir(self, path: str) -> bool:
        return self._type_of(path) == "directory"

    def _type_of(self, path: str, **kwargs: Any) -> str | None:
        # The inherited checks would report a missing file after any error, such as a wrong token.
        try:
            return str(self.info(path, **kwargs)["type"])
        except FileNotFoundError:
            return None

    def ls(self, path: str, detail: bool = True, **kwargs: Any) -> list[Info] | list[str]:
        with os_errors(path):
            listed = run(self._catalog.children(self._canonical(path)))
        return listed if detail else [info["name"] for info in listed]

    def walk(
        self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **kwargs: Any
    ) -> Any:
        # The inherited default would silently omit a directory after any error, and so would `find` and `glob`.
        return super().walk(path, maxdepth, topdown, on_error or _raise_unless_missing, **kwargs)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path).get("mtime", 0), UTC)

    def mkdir(self, path: str, create_parents: bool = True, **kwargs: Any) -> None:
        """Only this object sees it while it is empty. `makedirs` does nothing, since fsspec calls it for each write."""
        self._catalog.empty_directories.add(self._canonical(path))

    def rmdir(self, path: str) -> None:
        self._catalog.empty_directories.remove(self._canonical(path))

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        refuse_restrictions(kwargs)
        warn_of_unknown(kwargs)
        self._store(self._target_name(path), value, is_exclusive=is_exclusive(mode))

    def put_file(
        self, lpath: str, rpath: str, callback: Any = DEFAULT_CALLBACK, mode: str = "overwrite", **kwargs: Any
    ) -> None:
        if "_plan" in kwargs:
            kwargs["_plan"].append((lpath, rpath))
            return
        if os.path.isdir(lpath):
            return
        # A small file stays in memory, and one in /proc or /sys reports a wrong size. A transaction stores later.
        if (
            os.path.isfile(lpath)
            and os.path.getsize(lpath) > SMALL_FILE_BYTES_MAX
            and are_plain(kwargs)
            and not self._intrans
        ):
            refuse_restrictions(kwargs)
            with open(lpath, "rb") as source:
                self._put_in_place(self._target_name(rpath), source, callback, is_exclusive=is_exclusive(mode))
            return
        with open(lpath, "rb") as source, self.open(rpath, "xb" if is_exclusive(mode) else "wb", **kwargs) as target:
            callback.set_size(os.path.getsize(lpath))
            while piece := source.read(PIECE_BYTES):
                target.write(piece)
                callback.relative_update(len(piece))

    def _put_in_place(self, name: str, source: BinaryIO, callback: Any, *, is_exclusive: bool) -> None:
        """If the file changes meanwhile, uploads a temporary copy of it, which cannot change."""
        new = NewVersion(name, None, "fail" if is_exclusive else "version", None)
        reported = 0

        def report(offset: int) -> None:
            nonlocal reported
            if offset > reported:
                callback.relative_update(offset - reported)
                reported = offset

        def upload(file: BinaryIO) -> None:
            size = file.seek(0, os.SEEK_END)
            file.seek(0)
            callback.set_size(size)
            # The callback gets the last byte only when the file is stored.
            run(self.client._client._uploads.upload(new, file, None, None, None, lambda at: report(min(at, size - 1))))
            callback.relative_update(file.tell() - reported)

        with os_errors(f"files/{name}"):
            try:
                upload(source)
            except InvalidParameter as error:
                if error.error_code != "digest_mismatch" and not isinstance(error, Truncated):
                    raise
                with TemporaryFile() as copy:
                    # The buffer of `source` may have bytes of the earlier content.
                    with open(source.fileno(), "rb", buffering=0, closefd=False) as unbuffered:
                        unbuffered.seek(0)
                        copyfileobj(unbuffered, copy, PIECE_BYTES)
                    upload(cast(BinaryIO, copy))

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        """Copying a file moves no bytes, unless it comes from a tree."""
        version = pop_version(kwargs)
        refuse_restrictions(kwargs)
        try:
            info = self._content(path1, version)
        except IsADirectoryError:
            return
        name = self._target_name(path2)
        if info["name"] == f"files/{name}" and version is None:
            raise SameFileError(f"{path1} and {path2} are the same file")
        if "_plan" in kwargs:
            # `mv` checks all the pairs that `copy` resolves before it changes anything.
            kwargs["_plan"].append((f"files/{self._writable_name(path1)}", f"files/{name}"))
            return
        with os_errors(path2):
            if "manifest" in info:
                body = {key: info[key] for key in ("manifest", "content_type") if info[key] is not None}
                run(self._calls.data("POST", path_of("files", "stored"), json_body={"file_name": name, **body}))
            else:
                with self._open(path2, "wb") as file, referenced_content():
                    file.writelines(self.client.get_stream(info["digest"]))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """Moves one file at a time. The inherited method would also delete its own copies, or files beyond `maxdepth`."""
        refuse_restrictions(kwargs)
        source, target = (
            self._canonical(each) if isinstance(each, str) else self._strip_protocol(each) for each in (path1, path2)
        )
        if source == target:
            return
        if isinstance(target, list):
            if not isinstance(source, list) or len(source) != len(target):
                raise ValueError("a list of targets needs as many sources")
        elif target.startswith(f"{source}/"):
            raise OSError(f"cannot move {path1} into itself")
        if not recursive and isinstance(source, str) and self.isdir(source):
            raise IsADirectoryError(f"{path1} is a directory: pass recursive=True")
        plan = plan_of(self.copy, path1, path2, recursive=recursive, maxdepth=maxdepth, on_error="raise")
        sources, targets = {old for old, _ in plan}, {new for _, new in plan}
        if min(len(sources), len(targets)) < len(plan) or sources & targets:
            raise SameFileError(f"cannot move {path1}: two of the paths are the same file")
        for old, new in plan:
            self._move_file(old, new)
        for each in path_list(source):
            self._catalog.empty_directories.remove(each)

    def _move_file(self, old: str, new: str) -> None:
        info = self._content(old)
        with os_errors(old):
            try:
                path, body = path_of("files", info["file_id"], "rename"), {"file_name": self._writable_name(new)}
                run(self._calls.data("POST", path, json_body=body, is_repeatable=False))
                return
            except FileAlreadyExists:
                # A rename never replaces a file.
                unchanged = run(condition(self._calls, info["manifest"]))
            self.cp_file(old, new)
            # The conditions keep a source that another client has changed since it was copied.
            path = path_of("files", info["file_id"], file_name=self._writable_name(old))
            run(self._calls.data("DELETE", path, headers=unchanged, is_repeatable=False))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """A path that is missing, or a directory without `recursive`, raises an error after the others are deleted."""
        failures: list[OSError] = []
        # Expand first: once a literal name is deleted, a repetition of it would be a pattern.
        matches: dict[str, bool] = {}
        for given in map(self._canonical, path_list(path)):
            try:
                found = self.expand_path(given, recursive and maxdepth is not None, maxdepth)
                matches |= {each: found == [given] for each in found}
            except FileNotFoundError as error:
                failures.append(error)
        for each, is_explicit in sorted(matches.items(), reverse=True):
            deleted = self._delete_below(each) if recursive and maxdepth is None else 0
            try:
                self.rm_file(each)
            except (FileNotFoundError, IsADirectoryError) as error:
                if is_explicit and not deleted and not any(other.startswith(f"{each}/") for other in matches):
                    failures.append(error)
        if failures:
            raise failures[0]

    def rm_file(self, path: str) -> None:
        """Deletes a file with all its versions. A directory disappears with its last file."""
        info = self.info(f"files/{self._writable_name(path)}")
        if info["type"] != "file":
            raise IsADirectoryError(f"{path} is a directory: pass recursive=True to rm")
        with os_errors(path):
            self.client.delete(info["file_id"])

    def _delete_below(self, path: str) -> int:
        """Returns the number of files and empty directories, which include those that listings omit."""

        async def delete(file_id: str) -> None:
            with suppress(FileNotFound):
                await self.client._client.delete(file_id)

        name = self._writable_name(path)
        with os_errors(path):
            file_ids = [file["file_id"] for file in self.client.iter_files(name and f"{name}/")]
            run(self._calls.map(delete, file_ids, SHORT_REQUESTS_MAX))
        return len(file_ids) + self._catalog.empty_directories.remove(path)

    def open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        cache_options: dict[str, Any] | None = None,
        compression: str | None = None,
        **kwargs: Any,
    ) -> Any:
        if "r" in mode:
            return super().open(path, mode, block_size, cache_options, compression, **kwargs)
        # The inherited wrappers for text and compression would store the file after an exception.
        text = {name: kwargs.pop(name) for name in ("encoding", "errors", "newline") if name in kwargs}
        compression = get_compression(self._strip_protocol(path), compression)
        file = super().open(path, mode if "b" in mode else f"{mode.replace('t', '')}b", **kwargs)
        try:
            file = file if compression is None else CompressedWriter(file, compr[compression])
            return file if "b" in mode else TextWriter(cast(BinaryIO, file), **text)
        except BaseException:
            file.discard()
            raise

    def _open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        autocommit: bool = True,
        cache_options: dict[str, Any] | None = None,
        cache_type: str = "none",
        **kwargs: Any,
    ) -> FileReader | FileWriter:
        version = pop_version(kwargs)
        if mode != "rb":
            refuse_restrictions(kwargs)
        warn_of_unknown(kwargs)
        if mode == "rb":
            options = {
                "block_size": block_size or FILE_BLOCK_BYTES,
                "cache_type": cache_type,
                "cache_options": cache_options,
            }
            return FileReader(self, self._content(path, version), options)
        if mode not in ("wb", "xb"):
            raise NotImplementedError(f"mode {mode!r} is not supported")
        if version is not None:
            raise ValueError(f"{path}: a version cannot be changed")
        name = self._target_name(path)
        if mode == "xb" and self.exists(path):
            raise FileExistsError(path)
        return FileWriter(self, path, lambda spool: self._store(name, spool, is_exclusive=mode == "xb"), autocommit)

    def _content(self, path: str, version: int | None = None) -> Info:
        with os_errors(path):
            return run(self._catalog.content_at(self._canonical(path), version or self._version))

    def _read_blocks(self, info: Info, start: int, end: int) -> tuple[int, bytes]:
        with os_errors(info["name"]):
            return run(self._reader.read_blocks(info, start, end))

    def _store(self, name: str, content: bytes | BinaryIO, *, is_exclusive: bool) -> None:
        with os_errors(f"files/{name}"):
            self.client.upload(name, content, if_exists="fail" if is_exclusive else "version")

    def _target_name(self, path: str) -> str:
        name = self._writable_name(path)
        with os_errors(path):
            run(self._names.check([name]))
        return name

    def _writable_name(self, path: str) -> str:
        if self._version is not None:
            raise PermissionError(f"{path} is read-only with the option version")
        # `fsspec.open` passes its further arguments to the constructor.
        refuse_restrictions(self.storage_options)
        top, _, name = self._canonical(path).partition("/")
        if top != "files":
            raise PermissionError(f"{path} is read-only: write below cairn://files/")
        return name


def _raise_unless_missing(error: OSError) -> None:
    if not isinstance(error, FileNotFoundError):
        raise error
