"""The fsspec file system `cairn://`. It needs the extra `lumeofs[fsspec]`."""

from .file_system import CairnFileSystem

__all__ = ["CairnFileSystem"]
