"""fsspec's info dicts."""

from datetime import datetime
from typing import Any

from ..formats.digest import Digest, hash_of
from ..formats.tree_entry import TreeEntry
from ..shapes import FileEntry

Info = dict[str, Any]


def directory_info(path: str) -> Info:
    return {"name": path, "type": "directory", "size": 0}


def file_info(file: FileEntry) -> Info:
    return {
        "name": f"files/{file['file_name']}",
        "type": "file",
        "size": file["file_size"],
        "mtime": datetime.fromisoformat(file["modified_at"]).timestamp(),
        "file_id": file["file_id"],
        "version": file["version"],
    }


def tree_info(path: str, entry: TreeEntry, stored_at: datetime) -> Info:
    if entry.digest is None:
        return directory_info(path)
    mtime = stored_at.timestamp() if entry.modified_at_ms is None else entry.modified_at_ms / 1000
    return {"name": path, "type": "file", "size": entry.digest.size, "mtime": mtime, "digest": str(entry.digest)}


def digest_of(info: Info) -> Digest:
    """The digest of a file in a tree."""
    return Digest(hash_of(info["digest"]), info["size"])


def is_segment(text: str) -> bool:
    """A file's name is any text. Listing one such as `a/../b` would make a recursive download leave its directory."""
    return text not in ("", ".", "..")
