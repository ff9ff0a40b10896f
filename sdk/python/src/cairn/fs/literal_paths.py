"""Makes an existing name win over a pattern. fsspec takes `r[1].csv` for a pattern, and so would delete `r1.csv`."""

import os
from glob import escape, has_magic
from typing import Any

from fsspec import AbstractFileSystem
from fsspec.implementations.local import make_path_posix, trailing_sep
from fsspec.utils import other_paths

from ..errors import InvalidParameter, PermissionDenied


class LiteralPaths(AbstractFileSystem):
    def glob(self, path: str, maxdepth: int | None = None, **kwargs: Any) -> Any:
        segments = self._canonical(path).split("/")
        end = "/" if trailing_sep(str(path)) else ""
        pattern = list(segments)
        for index, segment in enumerate(segments):
            if has_magic(segment):
                if not self._is_literal("/".join(segments[: index + 1])):
                    if segments[:index] == ["trees"] and len(segments) > 2 and "**" not in segment:
                        return self._glob_in_trees(segment, "/".join(segments[2:]) + end, maxdepth, **kwargs)
                    break
                pattern[index] = escape(segment)
        return super().glob("/".join(pattern) + end, maxdepth, **kwargs)

    def _glob_in_trees(self, names: str, inner: str, maxdepth: int | None, detail: bool = False, **kwargs: Any) -> Any:
        """fsspec would list every tree, and fail for an incomplete one that the pattern does not match."""
        found: dict[str, Any] = {}
        for tree in super().glob(f"trees/{names}"):
            found |= self.glob(f"{tree}/{inner}", maxdepth, detail=True, **kwargs)
        return dict(sorted(found.items())) if detail else sorted(found)

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> Any:
        if kwargs.get("assume_literal"):
            return super().expand_path(path, recursive, maxdepth, **kwargs)
        found, others = set(), []
        # `cat` returns its results under the paths that it was given.
        for each in map(self._canonical if recursive else self._strip_protocol, path_list(path)):
            if self._is_literal(each):
                found |= {each, *(self.find(each, maxdepth, withdirs=True) if recursive else ())}
            else:
                others.append(each)
        try:
            return sorted(found.union(super().expand_path(others, recursive, maxdepth)))
        except FileNotFoundError:
            if not found:
                raise
            return sorted(found)

    def copy(
        self,
        path1: Any,
        path2: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        on_error: str | None = None,
        **kwargs: Any,
    ) -> None:
        if isinstance(path2, str) and self._is_literal(path1):
            path1, path2 = self._pairs(path1, path2, self.isdir(path2), recursive, maxdepth)
        super().copy(path1, path2, recursive, maxdepth, on_error, **kwargs)

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, *args: Any, **kwargs: Any) -> None:
        if isinstance(lpath, str) and self._is_literal(rpath):
            lpath, maxdepth = make_path_posix(lpath), args[1] if len(args) > 1 else kwargs.get("maxdepth")
            rpath, lpath = self._pairs(rpath, lpath, os.path.isdir(lpath), recursive, maxdepth)
        super().get(rpath, lpath, recursive, *args, **kwargs)

    def _pairs(
        self, source: str, target: str, is_directory: bool, recursive: bool, maxdepth: int | None
    ) -> tuple[list[str], list[str]]:
        """Lists sources and targets, because fsspec takes the target of any pattern for a directory."""
        sources = self.expand_path(source, recursive, maxdepth)
        goes_inside = (is_directory or trailing_sep(target)) and not trailing_sep(source)
        return sources, other_paths(sources, target, exists=goes_inside)

    def _is_literal(self, path: object) -> bool:
        """Whether the path looks like a pattern, but exists."""
        try:
            return isinstance(path, str) and has_magic(path) and self.exists(path)
        except OSError as error:
            # A pattern need not be a valid name, or one that the caller may read.
            if not isinstance(error.__cause__, (InvalidParameter, PermissionDenied)):
                raise
            return False

    def _canonical(self, path: str) -> str:
        """The path as listings show it."""
        raise NotImplementedError


def path_list(path: Any) -> list[Any]:
    return [path] if isinstance(path, (str, os.PathLike)) else list(path)
