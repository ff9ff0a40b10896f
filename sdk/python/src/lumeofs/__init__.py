"""Client for versioned, named files on Cairn servers, through the LumeoFS API."""

from .async_client import AsyncClient
from .batch import DownloadedFile
from .client import Client, UploadSession
from .config import ClientConfig
from .errors import (
    AuthenticationFailed,
    ChunkNotFound,
    ConnectionRefused,
    FileAlreadyExists,
    FileNotFound,
    InsufficientReplicas,
    InternalError,
    InvalidParameter,
    LumeoFSError,
    NetworkError,
    NoAvailableNode,
    NodeNotFound,
    PermissionDenied,
    RaftError,
    ReplicationFailed,
    StorageError,
    Timeout,
)
from .shapes import FileEntry, FileInfo
from .upload_session import AsyncUploadSession

__all__ = [
    "AsyncClient",
    "AsyncUploadSession",
    "AuthenticationFailed",
    "ChunkNotFound",
    "Client",
    "ClientConfig",
    "ConnectionRefused",
    "DownloadedFile",
    "FileAlreadyExists",
    "FileEntry",
    "FileInfo",
    "FileNotFound",
    "InsufficientReplicas",
    "InternalError",
    "InvalidParameter",
    "LumeoFSError",
    "NetworkError",
    "NoAvailableNode",
    "NodeNotFound",
    "PermissionDenied",
    "RaftError",
    "ReplicationFailed",
    "StorageError",
    "Timeout",
    "UploadSession",
]
