"""Converts a `CairnError` to the `OSError` that the callers of fsspec expect."""

from collections.abc import Iterator
from contextlib import contextmanager

from ..errors import AuthenticationFailed, CairnError, FileAlreadyExists, FileNotFound, PermissionDenied

_OS_ERRORS: dict[type[CairnError], type[OSError]] = {
    FileNotFound: FileNotFoundError,
    FileAlreadyExists: FileExistsError,
    AuthenticationFailed: PermissionError,
    PermissionDenied: PermissionError,
}


@contextmanager
def os_errors(path: str) -> Iterator[None]:
    try:
        yield
    except CairnError as error:
        raise _OS_ERRORS.get(type(error), OSError)(f"{path}: {error}") from error
