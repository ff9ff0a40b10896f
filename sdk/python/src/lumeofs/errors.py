"""One exception class per error code of the API."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import ClassVar


class LumeoFSError(Exception):
    """The base class of all errors. `status` is the HTTP status, or None if there was no response."""

    code: ClassVar[int]
    name: ClassVar[str]
    reason: str | None = None
    """Distinguishes errors of one class, such as `content_lost`. Most errors have none."""

    def __init__(self, message: str, status: int | None = None, details: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.status = status
        self.details = dict(details or {})


class InvalidParameter(LumeoFSError):
    code, name = 1001, "INVALID_PARAMETER"


class FileNotFound(LumeoFSError):
    code, name = 1002, "FILE_NOT_FOUND"


class FileAlreadyExists(LumeoFSError):
    code, name = 1003, "FILE_ALREADY_EXISTS"


class ChunkNotFound(LumeoFSError):
    code, name = 1004, "CHUNK_NOT_FOUND"


class NodeNotFound(LumeoFSError):
    code, name = 1005, "NODE_NOT_FOUND"


class NoAvailableNode(LumeoFSError):
    code, name = 2001, "NO_AVAILABLE_NODE"


class InsufficientReplicas(LumeoFSError):
    code, name = 2002, "INSUFFICIENT_REPLICAS"


class ReplicationFailed(LumeoFSError):
    code, name = 2003, "REPLICATION_FAILED"


class NetworkError(LumeoFSError):
    code, name = 3001, "NETWORK_ERROR"


class Timeout(LumeoFSError):
    code, name = 3002, "TIMEOUT"


class ConnectionRefused(LumeoFSError):
    code, name = 3003, "CONNECTION_REFUSED"


class InternalError(LumeoFSError):
    code, name = 4001, "INTERNAL_ERROR"


class RaftError(LumeoFSError):
    code, name = 4002, "RAFT_ERROR"


class StorageError(LumeoFSError):
    code, name = 4003, "STORAGE_ERROR"


class AuthenticationFailed(LumeoFSError):
    code, name = 5001, "AUTHENTICATION_FAILED"


class PermissionDenied(LumeoFSError):
    code, name = 5002, "PERMISSION_DENIED"


error_of_code: Mapping[int, type[LumeoFSError]] = {each.code: each for each in LumeoFSError.__subclasses__()}

# Connect's codes, and then the further ones of docs/reference/errors.md.
_named: Mapping[str, tuple[type[LumeoFSError], int]] = {
    "canceled": (NetworkError, 499),
    "unknown": (InternalError, 500),
    "invalid_argument": (InvalidParameter, 400),
    "deadline_exceeded": (Timeout, 504),
    "not_found": (FileNotFound, 404),
    "already_exists": (FileAlreadyExists, 409),
    "permission_denied": (PermissionDenied, 403),
    "resource_exhausted": (StorageError, 507),
    "failed_precondition": (InvalidParameter, 412),
    "aborted": (NetworkError, 409),
    "out_of_range": (InvalidParameter, 416),
    "unimplemented": (InternalError, 501),
    "internal": (InternalError, 500),
    "unavailable": (NetworkError, 503),
    "data_loss": (StorageError, 500),
    "unauthenticated": (AuthenticationFailed, 401),
    "conflict": (NetworkError, 409),
    "corrupt": (StorageError, 500),
    "digest_mismatch": (InvalidParameter, 400),
    "no_node": (NoAvailableNode, 503),
    "no_space": (StorageError, 507),
    "overloaded": (NetworkError, 429),
    "replication_failed": (ReplicationFailed, 503),
    "storage": (StorageError, 500),
    "timeout": (Timeout, 504),
    "too_few_replicas": (InsufficientReplicas, 503),
    "too_large": (InvalidParameter, 413),
}


def error_of_name(name: str, message: str, status: int = 500) -> LumeoFSError:
    """Converts an error of an RPC or of /blobs. `status` applies if the name is unknown."""
    kind, status = _named.get(name, (InternalError, status))
    return kind(message, status, {"code": name})


def with_reason(error: LumeoFSError, reason: str | None) -> LumeoFSError:
    error.reason = reason
    return error


def lost_content(message: str) -> LumeoFSError:
    return with_reason(StorageError(message), "content_lost")


@contextmanager
def referenced_content() -> Iterator[None]:
    """Surrounds reads of blobs that a file or tree references. `FileNotFound` would say that they were never written."""
    try:
        yield
    except FileNotFound as error:
        raise lost_content(f"the content is lost: {error}") from error
