"""Decides what a checkout writes and deletes, from the tree, the bases and the directory."""

import logging
import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from posixpath import basename, dirname, join
from stat import S_ISDIR
from unicodedata import normalize

from ..errors import FileAlreadyExists
from ..formats.tree_entry import TreeEntry
from .destination import Destination, Write
from .directory_base import State
from .ignore_file import IGNORE_FILE_NAME, LocalIgnoreFiles, decide_by_files
from .omissions import Omissions, matcher_of
from .patterns import Patterns, with_parents
from .record_directory import is_in_record, temporary_name


@dataclass(frozen=True)
class CheckoutOptions:
    force: bool
    delete: bool
    delete_excluded: bool
    export: bool
    ignore: Patterns
    folder: str
    """Empty for the whole tree."""


class CheckoutPlan:
    def __init__(
        self,
        destination: Destination,
        options: CheckoutOptions,
        states: Iterable[State],
        omissions: Omissions,
        preserved: Iterable[Callable[[str, bool], bool]],
    ) -> None:
        """`states` are those of all bases. `preserved` matches what stays besides the version's `omissions`."""
        self.writes: list[Write] = []
        self.staged: dict[str, str] = {}
        """For each path that holds an entry of another type, the temporary path where its replacement waits."""
        self.foreign: list[str] = []
        """The paths that another name or folder has left, and that stay."""
        # The entries that a base has and the tree lacks, each directory after its contents.
        self._withdrawn: list[tuple[str, os.stat_result]] = []
        self._destination = destination
        self._options = options
        self._known = _index(states)
        self._preserved: list[Callable[[str, bool], bool]] = [
            lambda path, _: is_in_record(path),
            options.ignore.match,
            *preserved,
        ]
        if not options.delete_excluded:
            self._preserved.append(matcher_of(omissions, options.folder))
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
        if self._known and not self._options.delete and root.is_dir():
            for directory, wanted in self._children.items():
                if not directory or self._destination.is_directory(directory):
                    for path in self._destination.extras(directory, wanted):
                        self._find_withdrawn(path)

    def finish(self) -> None:
        """Call after all writes have succeeded."""
        for path, temporary in self.staged.items():
            if not self._may_remove(path, self._options.force):
                raise FileExistsError(f"{path!r} was modified during the checkout")
            self._remove(path)
            self._destination.rename(temporary, basename(path))
        for entry in self._entries:
            self._destination.set_time(entry)
        for path, status in self._withdrawn:
            self._withdraw(path, status)
        if self._options.delete:
            for directory, wanted in self._children.items():
                for path in self._destination.extras(directory, wanted):
                    self._remove(path)

    def _find_withdrawn(self, path: str) -> None:
        """Examines an entry that the tree lacks. An edited file of the base is a conflict."""
        states, status = self._states_at(path), self._destination.status(path)
        if status is None:
            return
        is_directory = S_ISDIR(status.st_mode)
        # A local file in the place of the base's directory is not the base's, and neither is the reverse.
        if not any(not state.source and (state.entry.kind == "directory") == is_directory for state in states):
            self.foreign += (state.entry.path for state in states if state.source)
            return
        if not self._preserves(path, is_directory):
            if is_directory:
                for child in sorted(self._destination.children(path)):
                    self._find_withdrawn(child)
            elif not self._options.force and not self._is_untouched(self._destination.read(path)):
                remedy = "move it away, or pass force=True to remove it"
                message = f"{path!r} was edited locally, and the tree lacks it, so nothing was written: {remedy}"
                raise FileAlreadyExists(message, None, {"path": path})
        self._withdrawn.append((path, status))

    def _withdraw(self, path: str, before: os.stat_result) -> None:
        """Leaves a directory that still has contents."""
        destination, is_directory = self._destination, self._destination.is_directory(path)
        if destination.status(path) is None:
            return
        if self._preserves(path, is_directory) or (self._options.force and not is_directory):
            self._remove(path)
        elif not is_directory and not destination.is_unchanged(path, before):
            raise FileExistsError(f"{path!r} was modified during the checkout")
        elif not (is_directory and destination.children(path)):
            destination.remove(path)

    def _preserves(self, path: str, is_directory: bool) -> bool:
        return any(match(path, is_directory) for match in self._preserved)

    def _states_at(self, path: str) -> list[State]:
        """Another spelling counts if the disk takes it for the same entry."""
        return [
            state for state in self._known.get(_fold(path), ()) if self._destination.is_same(path, state.entry.path)
        ]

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
        remedy = "move it away, or pass force=True to replace it"
        message = f"something else is in the place of {path!r}, so nothing was written: "
        return FileAlreadyExists(
            message + ("remove it" if self._options.force else remedy), None, {"path": self._entries[-1].path}
        )

    def _is_untouched(self, found: TreeEntry | None) -> bool:
        return found is not None and any(
            (found.digest, found.target) == (entry.digest, entry.target) for entry, *_ in self._states_at(found.path)
        )

    def _may_remove(self, path: str, is_forced: bool) -> bool:
        """Whether the entry may make way for one of another type."""
        is_directory = self._destination.is_directory(path)
        if self._preserves(path, is_directory):
            return False
        if not is_directory:
            return is_forced or (bool(self._states_at(path)) and self._is_untouched(self._destination.read(path)))
        below = (
            self._may_remove(child, is_forced and self._options.delete) for child in self._destination.children(path)
        )
        return (is_forced or bool(self._known)) and all(below)

    def _warn_of_withdrawn(self, path: str, is_directory: bool) -> None:
        """Names a preserved entry of a base, since its exclusion may withdraw a secret."""
        is_excluded = any(match(path, is_directory) for match in self._excluded_by_version)
        if not is_excluded or self._options.ignore.match(path, is_directory):
            return
        if self._states_at(path):
            logging.getLogger(__name__).warning(
                "kept %r of an earlier version, because this version excludes it: "
                "delete it yourself if it was published by mistake",
                path,
            )

    def _remove(self, path: str) -> None:
        """Deletes the entry and everything below it, except what is preserved."""
        destination = self._destination
        is_directory = destination.is_directory(path)
        if self._preserves(path, is_directory):
            self._warn_of_withdrawn(path, is_directory)
            return
        if is_directory:
            for child in destination.children(path):
                self._remove(child)
            if destination.children(path):
                return
        is_edited = not is_directory and self._states_at(path) and not self._is_untouched(destination.read(path))
        destination.remove(path)
        if is_edited:
            logging.getLogger(__name__).warning("removed %r, which was edited locally", path)


def _fold(path: str) -> str:
    """Paths with equal results may be one entry on a disk that ignores case or Unicode normalization."""
    return normalize("NFD", path).casefold()


def _index(states: Iterable[State]) -> dict[str, list[State]]:
    """The entries of the bases, and the directories above them, by their folded path."""
    known: dict[str, list[State]] = {}
    for state in states:
        while state.entry.path and not state.is_absent:
            found = known.setdefault(_fold(state.entry.path), [])
            if state in found:
                break
            found.append(state)
            state = State(TreeEntry(dirname(state.entry.path)), source=state.source)
    return known
