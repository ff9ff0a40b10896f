"""Response types of the API, with its field names."""

from typing import Literal, NotRequired, TypedDict

IfExists = Literal["version", "fail"]
"""The policy for an existing name: add a version, or fail with `FileAlreadyExists`."""


class FileEntry(TypedDict):
    file_id: str
    file_name: str
    file_size: int
    version: int
    created_at: str
    """When the first version was stored, in RFC 3339 format. `modified_at` is the time of this version."""
    modified_at: str
    content_type: str | None


class FileInfo(FileEntry):
    manifest: str
    """The digest of the chunk list, for `if_match`."""
    s3_headers: NotRequired[dict[str, str]]
    """Only from `get_file_info`, for a version that S3 has written: its user metadata, content headers and MD5."""
    chunk_count: int
    replica_count: int
