"""Decides what a checkout writes and deletes, from the tree, the previous tree and the directory."""

import logging
import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import cached_property, partial
from posixpath import basename, dirname, join
from stat import S_ISDIR

from ..errors import FileAlreadyExists
from ..formats.tree_entry import TreeEntry
from .destination import Destination, Write, temporary_name
from .ignore_file import IGNORE_FILE_NAME, LocalIgnoreFiles, decide_by_files, is_state_directory
from .omissions import Omissions, matcher_of
from .patterns import Patterns, with_parents


@dataclass(frozen=True)
class CheckoutOptions:
    force: bool
    delete: bool
    delete_excluded: bool
    ignore: Patterns
    folder: str
    """Empty for the whole tree."""


class CheckoutPlan:
    def __init__(
        self,
        destination: Destination,
        options: CheckoutOptions,
        previous: Iterable[TreeEntry],
        omissions: Omissions,
        previous_omissions: Omissions,
        outward_links: Iterable[str],
    ) -> None:
        self.writes: list[Write] = []
        self.staged: dict[str, str] = {}
        """For each path that holds an entry of another type, the temporary path where its replacement waits."""
        self._destination = destination
        self._options = options
        self._previous = {entry.path: entry for entry in previous}
        omitted = () if options.delete_excluded else (omissions, previous_omissions)
        self._preserved: list[Callable[[str, bool], bool]] = [is_state_directory, options.ignore.match]
        self._preserved += (matcher_of(each, options.folder) for each in omitted)
        # The directory may have such a link from the sync that has stored it.
        if links := tuple(path for path in outward_links if path not in self._previous):
            self._preserved.append(matcher_of(Omissions(paths=links)))
        # The paths of an incomplete version are those that its sync could not store.
        excluded = replace(omissions, paths=()) if omissions.incomplete else omissions
        self._excluded_by_version = [matcher_of(excluded, options.folder)]
        self._entries: list[TreeEntry] = []
        # For each directory of the tree: where it is written, and the paths of its children.
        self._locations = {"": ""}
        self._children: dict[str, set[str]] = {"": set()}

    def obey_ignore_files(self, stored: dict[str, Patterns], entries: Iterable[TreeEntry]) -> None:
        """Preserves what the tree's files list, and what the directory's do before a write replaces them."""
        local = LocalIgnoreFiles(self._destination.root)
        for entry in entries:
            if basename(entry.path) == IGNORE_FILE_NAME:
                local.in_folder(dirname(entry.path))

        def by_tree(path: str, is_directory: bool) -> bool | None:
            return decide_by_files(stored.get, join(self._options.folder, path), is_directory)

        self._preserved += [partial(with_parents, by_tree), partial(with_parents, local.decide)]
        self._excluded_by_version.append(partial(with_parents, by_tree))

    def compare(self, entries: Iterable[TreeEntry]) -> None:
        """Fills `writes`, or raises `FileAlreadyExists`. Changes nothing."""
        root = self._destination.root
        if root.exists() and not root.is_dir():
            raise FileAlreadyExists(f"{str(root)!r} is not a directory", None, {"path": ""})
        for entry in entries:
            if self._options.ignore.match(entry.path, entry.kind == "directory"):
                continue
            self._entries.append(entry)
            location = self._locate(entry)
            status = self._destination.status(location)
            if status is None:
                self.writes.append(Write(entry, location, None))
            else:
                self._compare_existing(entry, status)

    def finish(self) -> None:
        """Call after all writes have succeeded."""
        for path, temporary in self.staged.items():
            if not self._may_remove(path, self._options.force):
                raise FileExistsError(f"{path!r} was modified during the checkout")
            self._remove(path)
            self._destination.rename(temporary, basename(path))
        for entry in self._entries:
            self._destination.set_time(entry)
        if self._options.delete:
            for directory, wanted in self._children.items():
                for path in self._destination.extras(directory, wanted):
                    self._remove(path)

    def _locate(self, entry: TreeEntry) -> str:
        """Returns where the entry is written, and stages the directories that something is in the way of."""
        path = location = ""
        for name in entry.path.split("/"):
            self._children[path].add(join(path, name))
            path, location = join(path, name), join(location, name)
            if path not in self._locations and (path != entry.path or entry.kind == "directory"):
                status = self._destination.status(location)
                self._locations[path] = location if status is None or S_ISDIR(status.st_mode) else self._stage(path)
                self._children[path] = set()
            location = self._locations.get(path, location)
        return location

    def _compare_existing(self, entry: TreeEntry, status: os.stat_result) -> None:
        found = self._destination.read(entry.path, times=entry.modified_at_ms is not None)
        if found is None or found.kind != entry.kind:
            self.writes.append(Write(entry, self._stage(entry.path), None))
        # `set_time` corrects a file in place, unless it has other names, which may be outside the directory.
        elif entry != (replace(found, modified_at_ms=entry.modified_at_ms) if status.st_nlink == 1 else found):
            if not self._options.force and not self._is_untouched(found):
                raise self._conflict(entry.path)
            self.writes.append(Write(entry, entry.path, status))

    def _stage(self, path: str) -> str:
        if not self._may_remove(path, self._options.force):
            raise self._conflict(path)
        return self.staged.setdefault(path, join(dirname(path), temporary_name()))

    def _conflict(self, path: str) -> FileAlreadyExists:
        remedy = "pass previous= to update an earlier checkout, or force=True to replace it"
        message = f"something else is in the place of {path!r}, so nothing was written: "
        return FileAlreadyExists(
            message + ("remove it" if self._options.force else remedy), None, {"path": self._entries[-1].path}
        )

    def _is_untouched(self, found: TreeEntry | None) -> bool:
        if found is None or found.path not in self._previous:
            return False
        before = self._previous[found.path]
        return (found.digest, found.target) == (before.digest, before.target)

    def _may_remove(self, path: str, is_forced: bool) -> bool:
        """Whether the entry may make way for one of another type."""
        is_directory = self._destination.is_directory(path)
        if any(match(path, is_directory) for match in self._preserved):
            return False
        if not is_directory:
            return is_forced or (path in self._previous and self._is_untouched(self._destination.read(path)))
        below = (
            self._may_remove(child, is_forced and self._options.delete) for child in self._destination.children(path)
        )
        return (is_forced or bool(self._previous)) and all(below)

    def _warn_of_withdrawn(self, path: str, is_directory: bool) -> None:
        """Names a preserved entry of the previous tree, since its exclusion may withdraw a secret."""
        is_excluded = any(match(path, is_directory) for match in self._excluded_by_version)
        if not is_excluded or self._options.ignore.match(path, is_directory):
            return
        if path in self._previous or (is_directory and path in self._previous_directories):
            logging.getLogger(__name__).warning(
                "kept %r of an earlier version, because this version excludes it: "
                "delete it yourself if it was published by mistake",
                path,
            )

    @cached_property
    def _previous_directories(self) -> set[str]:
        return {path[:end] for path in self._previous for end, character in enumerate(path) if character == "/"}

    def _remove(self, path: str) -> None:
        """Deletes the entry and everything below it, except what is preserved."""
        destination = self._destination
        is_directory = destination.is_directory(path)
        if any(match(path, is_directory) for match in self._preserved):
            self._warn_of_withdrawn(path, is_directory)
            return
        if is_directory:
            for child in destination.children(path):
                self._remove(child)
            if destination.children(path):
                return
        is_edited = not is_directory and path in self._previous and not self._is_untouched(destination.read(path))
        destination.remove(path)
        if is_edited:
            logging.getLogger(__name__).warning("removed %r, which was edited locally", path)
