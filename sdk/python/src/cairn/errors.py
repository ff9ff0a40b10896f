"""`CairnError` with the codes of docs/reference/errors.md, and a subclass for each error number of the file API."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import ClassVar, Literal, cast, get_args

ErrorCode = Literal[
    "invalid_argument",
    "not_found",
    "already_exists",
    "out_of_range",
    "digest_mismatch",
    "failed_precondition",
    "no_node",
    "too_few_replicas",
    "replication_failed",
    "timeout",
    "unavailable",
    "canceled",
    "unimplemented",
    "conflict",
    "corrupt",
    "storage",
    "no_space",
    "too_large",
    "overloaded",
    "unauthenticated",
    "permission_denied",
    "internal",
]

# Several codes share an error number, and differ in their status.
_code_of_status: Mapping[int | None, ErrorCode] = {
    404: "not_found",
    405: "unimplemented",
    409: "conflict",
    412: "failed_precondition",
    413: "too_large",
    416: "out_of_range",
    429: "overloaded",
    499: "canceled",
    501: "unimplemented",
    507: "no_space",
}


class CairnError(Exception):
    """The base class of all errors. `status` is the HTTP status, or None if there was no response."""

    error_code: ErrorCode = "internal"
    """The code that all of Cairn's clients and protocols share, such as `not_found`."""
    code: ClassVar[int]
    """The less specific error number of the file API, which `name` spells out."""
    name: ClassVar[str]
    reason: str | None = None
    """Distinguishes errors of one class, such as `content_lost`. Most errors have none."""

    def __init__(self, message: str, status: int | None = None, details: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.status = status
        self.details = dict(details or {})
        if self.error_code != "already_exists":
            self.error_code = _code_of_status.get(status, self.error_code)


class InvalidParameter(CairnError):
    error_code: ErrorCode = "invalid_argument"
    code, name = 1001, "INVALID_PARAMETER"


class FileNotFound(CairnError):
    error_code = "not_found"
    code, name = 1002, "FILE_NOT_FOUND"


class FileAlreadyExists(CairnError):
    error_code = "already_exists"
    code, name = 1003, "FILE_ALREADY_EXISTS"


class ChunkNotFound(CairnError):
    error_code = "not_found"
    code, name = 1004, "CHUNK_NOT_FOUND"


class NodeNotFound(CairnError):
    error_code = "not_found"
    code, name = 1005, "NODE_NOT_FOUND"


class NoAvailableNode(CairnError):
    error_code = "no_node"
    code, name = 2001, "NO_AVAILABLE_NODE"


class InsufficientReplicas(CairnError):
    error_code = "too_few_replicas"
    code, name = 2002, "INSUFFICIENT_REPLICAS"


class ReplicationFailed(CairnError):
    error_code = "replication_failed"
    code, name = 2003, "REPLICATION_FAILED"


class NetworkError(CairnError):
    error_code = "unavailable"
    code, name = 3001, "NETWORK_ERROR"


class Timeout(CairnError):
    error_code = "timeout"
    code, name = 3002, "TIMEOUT"


class ConnectionRefused(CairnError):
    error_code = "unavailable"
    code, name = 3003, "CONNECTION_REFUSED"


class InternalError(CairnError):
    error_code = "internal"
    code, name = 4001, "INTERNAL_ERROR"


class RaftError(CairnError):
    error_code = "unavailable"
    code, name = 4002, "RAFT_ERROR"


class StorageError(CairnError):
    error_code = "corrupt"
    code, name = 4003, "STORAGE_ERROR"


class AuthenticationFailed(CairnError):
    error_code = "unauthenticated"
    code, name = 5001, "AUTHENTICATION_FAILED"


class PermissionDenied(CairnError):
    error_code = "permission_denied"
    code, name = 5002, "PERMISSION_DENIED"


error_of_code: Mapping[int, type[CairnError]] = {each.code: each for each in CairnError.__subclasses__()}

# Connect's codes, and then the further ones of docs/reference/errors.md.
_named: Mapping[str, tuple[type[CairnError], int]] = {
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


def error_of_name(name: str, message: str, status: int = 500) -> CairnError:
    """Converts an error of an RPC or of /blobs. `status` applies if the name is unknown."""
    kind, status = _named.get(name, (InternalError, status))
    error = kind(message, status, {"code": name})
    if name in get_args(ErrorCode):
        error.error_code = cast(ErrorCode, name)
    return error


def with_reason(error: CairnError, reason: str | None) -> CairnError:
    error.reason = reason
    return error


def lost_content(message: str) -> CairnError:
    return with_reason(StorageError(message), "content_lost")


@contextmanager
def referenced_content() -> Iterator[None]:
    """Surrounds reads of blobs that a file or tree references. `FileNotFound` would say that they were never written."""
    try:
        yield
    except FileNotFound as error:
        raise lost_content(f"the content is lost: {error}") from error
