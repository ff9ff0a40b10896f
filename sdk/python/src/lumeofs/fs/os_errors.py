"""Converts a `LumeoFSError` to the `OSError` that the callers of fsspec expect."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ..errors import AuthenticationFailed, FileAlreadyExists, FileNotFound, LumeoFSError, PermissionDenied

_OS_ERRORS: dict[type[LumeoFSError], type[OSError]] = {
    FileNotFound: FileNotFoundError,
    FileAlreadyExists: FileExistsError,
    AuthenticationFailed: PermissionError,
    PermissionDenied: PermissionError,
}


@contextmanager
def os_errors(path: str) -> Iterator[None]:
    try:
        yield
    except LumeoFSError as error:
        raise _OS_ERRORS.get(type(error), OSError)(f"{path}: {error}") from error
