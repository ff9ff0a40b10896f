"""`cairn.fs`, which is loaded only on request because fsspec is optional."""

from cairn.fs import CairnFileSystem

from ._aliases import alias_modules

__all__ = ["CairnFileSystem"]

alias_modules()
