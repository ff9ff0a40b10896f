"""The package `cairn` under the names of the LumeoFS API."""

from cairn.async_client import AsyncClient
from cairn.batch import DownloadedFile
from cairn.client import Client, UploadSession
from cairn.config import ClientConfig
from cairn.errors import (
    AuthenticationFailed,
    ChunkNotFound,
    ConnectionRefused,
    FileAlreadyExists,
    FileNotFound,
    InsufficientReplicas,
    InternalError,
    InvalidParameter,
    NetworkError,
    NoAvailableNode,
    NodeNotFound,
    PermissionDenied,
    RaftError,
    ReplicationFailed,
    StorageError,
    Timeout,
)
from cairn.errors import CairnError as LumeoFSError
from cairn.formats.digest import Digest
from cairn.formats.tree_entry import TreeEntry
from cairn.links import Link
from cairn.shapes import FileEntry, FileInfo
from cairn.trees.names import NamedTree
from cairn.trees.omissions import Omissions
from cairn.upload_session import AsyncUploadSession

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
