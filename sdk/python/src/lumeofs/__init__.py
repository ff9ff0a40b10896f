"""Client for blobs, directory trees and versioned files on Cairn servers."""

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
from .formats.digest import Digest
from .formats.tree_entry import TreeEntry
from .links import Link
from .shapes import FileEntry, FileInfo
from .trees.names import NamedTree
from .trees.omissions import Omissions
from .upload_session import AsyncUploadSession

__all__ = [
    "AsyncClient",
    "AsyncUploadSession",
    "AuthenticationFailed",
    "ChunkNotFound",
    "Client",
    "ClientConfig",
    "ConnectionRefused",
    "Digest",
    "DownloadedFile",
    "FileAlreadyExists",
    "FileEntry",
    "FileInfo",
    "FileNotFound",
    "InsufficientReplicas",
    "InternalError",
    "InvalidParameter",
    "Link",
    "LumeoFSError",
    "NamedTree",
    "NetworkError",
    "NoAvailableNode",
    "NodeNotFound",
    "Omissions",
    "PermissionDenied",
    "RaftError",
    "ReplicationFailed",
    "StorageError",
    "Timeout",
    "TreeEntry",
    "UploadSession",
]
