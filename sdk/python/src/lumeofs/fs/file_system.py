"""fsspec's operations. Errors are the `OSError`s that its callers expect, caused by a `LumeoFSError`."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timezone
from shutil import SameFileError
from typing import Any, BinaryIO, cast

from fsspec import AbstractFileSystem

from ..blocking import run
from ..calls import path_of
from ..client import Client
from ..config import ClientConfig
from ..errors import (
    AuthenticationFailed,
    FileAlreadyExists,
    FileNotFound,
    InvalidParameter,
    LumeoFSError,
    PermissionDenied,
)
from ..limits import FILE_BLOCK_BYTES
from .catalog import Catalog, Info
from .open_files import FileReader, FileWriter


class CairnFileSystem(AbstractFileSystem):
    """
    `cairn://files/NAME` is a file, and `cairn://trees/TREE/PATH` is read-only. All reads are verified.

    `master_addrs` and the further options are those of `ClientConfig`. The addresses, the token and the CA default to
    `CAIRN_SERVER`, `CAIRN_TOKEN` and `CAIRN_CA`.
    """

    protocol = "cairn"

    def __init__(self, master_addrs: str | Sequence[str] | None = None, **options: Any) -> None:
        settings = {name: options.pop(name) for name in ClientConfig.__dataclass_fields__ if name in options}
        super().__init__(**options)
        addresses = master_addrs or os.environ.get("CAIRN_SERVER")
        if not addresses:
            raise InvalidParameter("set CAIRN_SERVER, or the storage option master_addrs")
        if isinstance(addresses, str):
            addresses = [address.strip() for address in addresses.split(",")]
        if "username" not in settings:
            settings.setdefault("token", os.environ.get("CAIRN_TOKEN") or None)
        settings.setdefault("ca", os.environ.get("CAIRN_CA") or None)
        self.client = Client(ClientConfig(addresses, **settings))
        self._calls = self.client._client._calls
        self._catalog = Catalog(self._calls)

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        stripped = super()._strip_protocol(path)
        return stripped.lstrip("/") if isinstance(stripped, str) else stripped

    def info(self, path: str, **kwargs: Any) -> Info:
        with _os_errors(path):
            return run(self._catalog.info(self._strip_protocol(path)))

    def exists(self, path: str, **kwargs: Any) -> bool:
        return self._type_of(path) is not None

    def isfile(self, path: str) -> bool:
        return self._type_of(path) == "file"

    def isdir(self, path: str) -> bool:
        return self._type_of(path) == "directory"

    def _type_of(self, path: str) -> str | None:
        # The inherited checks would report a missing file after any error, such as a wrong token.
        try:
            return str(self.info(path)["type"])
        except FileNotFoundError:
            return None

    def ls(self, path: str, detail: bool = True, **kwargs: Any) -> list[Info] | list[str]:
        with _os_errors(path):
            listed = run(self._catalog.children(self._strip_protocol(path)))
        return listed if detail else [info["name"] for info in listed]

    def walk(
        self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **kwargs: Any
    ) -> Any:
        # The inherited default would silently omit a directory after any error, and so would `find` and `glob`.
        return super().walk(path, maxdepth, topdown, on_error or _raise_unless_missing, **kwargs)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path).get("mtime", 0), timezone.utc)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        info = self._content(path)
        start, end, _ = slice(start, end).indices(info["size"])
        return self._read(info, start, end)

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        self._store(path, value, is_exclusive=mode == "create")

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        """Copying a file moves no bytes, unless it comes from a tree."""
        name = self._writable_name(path2)
        try:
            info = self._content(path1)
        except IsADirectoryError:
            return
        if info["name"] == f"files/{name}":
            raise SameFileError(f"{path1} and {path2} are the same file")
        if "_plan" in kwargs:
            # `mv` checks all the pairs that `copy` resolves before it changes anything.
            kwargs["_plan"].append((f"files/{self._writable_name(path1)}", f"files/{name}"))
            return
        with _os_errors(path2):
            if "manifest" in info:
                body = {key: info[key] for key in ("manifest", "content_type") if info[key] is not None}
                run(self._calls.data("POST", path_of("files", "stored"), json_body={"file_name": name, **body}))
            else:
                with self._open(path2, "wb") as file:
                    file.writelines(self.client.get_stream(info["digest"]))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """Moves one file at a time. The inherited method would also delete its own copies, or files beyond `maxdepth`."""
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        if source == target:
            return
        if isinstance(target, list):
            if not isinstance(source, list) or len(source) != len(target):
                raise ValueError("a list of targets needs as many sources")
        elif target.startswith(f"{source}/"):
            raise OSError(f"cannot move {path1} into itself")
        if not recursive and isinstance(source, str) and self.isdir(source):
            raise IsADirectoryError(f"{path1} is a directory: pass recursive=True")
        plan: list[tuple[str, str]] = []
        self.copy(path1, path2, recursive=recursive, maxdepth=maxdepth, on_error="raise", _plan=plan)
        sources, targets = {old for old, _ in plan}, {new for _, new in plan}
        if min(len(sources), len(targets)) < len(plan) or sources & targets:
            raise SameFileError(f"cannot move {path1}: two of the paths are the same file")
        for old, new in plan:
            self._move_file(old, new)

    def _move_file(self, old: str, new: str) -> None:
        info = self._content(old)
        with _os_errors(old):
            try:
                path, body = path_of("files", info["file_id"], "rename"), {"file_name": self._writable_name(new)}
                run(self._calls.data("POST", path, json_body=body, is_repeatable=False))
                return
            except LumeoFSError as error:
                # A rename never replaces a file, and servers before 0.3.0 have none.
                if not isinstance(error, FileAlreadyExists) and error.status != 404:
                    raise
            self.cp_file(old, new)
            # The conditions keep a source that another client has changed since it was copied.
            path = path_of("files", info["file_id"], file_name=self._writable_name(old))
            run(self._calls.data("DELETE", path, headers={"if-match": f'"{info["manifest"]}"'}, is_repeatable=False))

    def rm_file(self, path: str) -> None:
        """Deletes a file with all its versions. A directory disappears with its last file."""
        with _os_errors(path):
            found = self.client.find_file(self._writable_name(path))
            if found is not None:
                self.client.delete(found["file_id"])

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
        if mode == "rb":
            options = {
                "block_size": block_size or FILE_BLOCK_BYTES,
                "cache_type": cache_type,
                "cache_options": cache_options,
            }
            return FileReader(self, self._content(path), options)
        if mode not in ("wb", "xb"):
            raise NotImplementedError(f"mode {mode!r} is not supported")
        self._writable_name(path)
        if mode == "xb" and self.exists(path):
            raise FileExistsError(path)
        return FileWriter(self, path, lambda spool: self._store(path, spool, is_exclusive=mode == "xb"), autocommit)

    def _content(self, path: str) -> Info:
        with _os_errors(path):
            return run(self._catalog.content(self._strip_protocol(path)))

    def _read(self, info: Info, start: int, end: int) -> bytes:
        with _os_errors(info["name"]):
            return run(self._catalog.read(info, start, end))

    def _store(self, path: str, content: bytes | BinaryIO, *, is_exclusive: bool) -> None:
        with _os_errors(path):
            self.client.upload(
                self._writable_name(path), content, if_exists="fail" if is_exclusive else "version", delta=True
            )

    def _writable_name(self, path: str) -> str:
        top, _, name = cast(str, self._strip_protocol(path)).partition("/")
        if top != "files":
            raise PermissionError(f"{path} is read-only: write below cairn://files/")
        return name


_OS_ERRORS: dict[type[LumeoFSError], type[OSError]] = {
    FileNotFound: FileNotFoundError,
    FileAlreadyExists: FileExistsError,
    AuthenticationFailed: PermissionError,
    PermissionDenied: PermissionError,
}


@contextmanager
def _os_errors(path: str) -> Iterator[None]:
    try:
        yield
    except LumeoFSError as error:
        raise _OS_ERRORS.get(type(error), OSError)(f"{path}: {error}") from error


def _raise_unless_missing(error: OSError) -> None:
    if not isinstance(error, FileNotFoundError):
        raise error
