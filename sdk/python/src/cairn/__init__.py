"""Client for blobs, directory trees and versioned files on Cairn servers."""

from pkgutil import extend_path

from .async_client import AsyncClient
from .batch import DownloadedFile
from .client import Client, UploadSession
from .config import ClientConfig
from .connection import connect, connect_async
from .errors import CairnError, ErrorCode
from .formats.digest import Digest
from .formats.tree_entry import TreeEntry
from .links import Link
from .shapes import FileEntry, FileInfo
from .trees.checkout import CheckoutResult
from .trees.names import NamedTree
from .trees.new_version import NewVersion
from .trees.omissions import Omissions
from .trees.sync import SyncResult
from .upload_session import AsyncUploadSession

__all__ = [
    "AsyncClient",
    "AsyncUploadSession",
    "CairnError",
    "CheckoutResult",
    "Client",
    "ClientConfig",
    "Digest",
    "DownloadedFile",
    "ErrorCode",
    "FileEntry",
    "FileInfo",
    "Link",
    "NamedTree",
    "NewVersion",
    "Omissions",
    "SyncResult",
    "TreeEntry",
    "UploadSession",
    "connect",
    "connect_async",
]

# Code that is generated from proto/ has a package `cairn.v1`, which this package must not hide.
__path__ = extend_path(__path__, __name__)
