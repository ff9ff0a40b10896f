"""The nodes of a tree: their canonical encoding, and the boundaries that give equal entries equal trees."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from blake3 import blake3

from ..errors import InvalidParameter, StorageError
from ..limits import TREE_NODE_BYTES_MAX
from . import pb
from .digest import Digest, decode_digest, encode_digest
from .protobuf import Message, field
from .tree_entry import EntryCheck, TreeEntry

_BOUNDARY_BITS = 0b11111
_ROW_OVERHEAD_BYTES = 80


@dataclass(frozen=True)
class Child:
    """A branch's reference to a node. `path` is that of the first entry below it."""

    node: Digest
    path: str
    entry_count: int
    file_bytes: int


def build_tree(entries: Sequence[TreeEntry]) -> tuple[Digest, dict[Digest, bytes]]:
    """Returns the root and all nodes for entries that are sorted by path."""
    rules = EntryCheck()
    for entry in entries:
        rules.check(entry)
    nodes: dict[Digest, bytes] = {}
    rows: Sequence[TreeEntry | Child] = entries
    level = 0
    while True:
        children = []
        for group in _split(rows, level):
            encoded = encode_node(group)
            digest = Digest.of(encoded)
            nodes[digest] = encoded
            children.append(child_of(digest, group))
        if len(children) == 1:
            return children[0].node, nodes
        rows, level = children, level + 1


def _split(rows: Sequence[TreeEntry | Child], level: int) -> Iterator[Sequence[TreeEntry | Child]]:
    first = total = 0
    for index, row in enumerate(rows):
        path = row.path.encode()
        target = row.target if isinstance(row, TreeEntry) else None
        weight = len(path) + len((target or "").encode()) + _ROW_OVERHEAD_BYTES
        is_boundary = blake3(path).digest()[level] & _BOUNDARY_BITS == 0 or total + weight > TREE_NODE_BYTES_MAX
        if is_boundary and index - first >= (1 if level == 0 else 2):
            yield rows[first:index]
            first, total = index, 0
        total += weight
    yield rows[first:]


def child_of(node: Digest, rows: Sequence[TreeEntry | Child]) -> Child:
    children = [row for row in rows if isinstance(row, Child)]
    files = [row.digest for row in rows if isinstance(row, TreeEntry) and row.digest is not None]
    count = sum(child.entry_count for child in children) if children else len(rows)
    size = sum(child.file_bytes for child in children) + sum(file.size for file in files)
    return Child(node, rows[0].path if rows else "", count, size)


def encode_node(rows: Sequence[TreeEntry | Child]) -> bytes:
    return b"".join(
        field(pb.TREE_PARTS, _encode_child(r)) if isinstance(r, Child) else field(pb.TREE_ITEMS, _encode_entry(r))
        for r in rows
    )


def decode_node(encoded: bytes) -> Sequence[TreeEntry | Child]:
    """Raises `InvalidParameter` unless the encoding is canonical."""
    rows: Sequence[TreeEntry | Child]
    try:
        node = Message(encoded)
        rows = [_decode_entry(row) for row in node.messages(pb.TREE_ITEMS)]
        rows = rows or [_decode_child(row) for row in node.messages(pb.TREE_PARTS)]
    except StorageError as error:
        raise not_a_tree() from error
    if encode_node(rows) != encoded:
        raise not_a_tree()
    return rows


def not_a_tree() -> InvalidParameter:
    return InvalidParameter("the blob is not a valid tree")


def _encode_child(child: Child) -> bytes:
    counts = field(pb.TREE_PART_ITEM_COUNT, child.entry_count or None)
    counts += field(pb.TREE_PART_FILE_BYTES, child.file_bytes or None)
    return field(pb.TREE_PART_NODE, encode_digest(child.node)) + field(pb.TREE_PART_FIRST_PATH, child.path) + counts


def _decode_child(row: Message) -> Child:
    return Child(
        decode_digest(row.message(pb.TREE_PART_NODE)),
        row.text(pb.TREE_PART_FIRST_PATH),
        row.integer(pb.TREE_PART_ITEM_COUNT),
        row.integer(pb.TREE_PART_FILE_BYTES),
    )


def _encode_entry(entry: TreeEntry) -> bytes:
    path = field(pb.VIRTUAL_FS_ITEM_RELATIVE_PATH, entry.path)
    if entry.digest is None:
        return path + (
            field(pb.VIRTUAL_FS_ITEM_EMPTY_DIRECTORY, True)
            if entry.target is None
            else field(pb.VIRTUAL_FS_ITEM_SYMLINK_TARGET, entry.target)
        )
    time = entry.modified_at_ms
    zigzag = None if time is None else (time << 1) ^ (time >> 127)
    modes = field(pb.VIRTUAL_FS_ITEM_IS_EXECUTABLE, entry.executable or None)
    modes += field(pb.VIRTUAL_FS_ITEM_IS_READONLY, entry.readonly or None)
    return (
        path
        + field(pb.VIRTUAL_FS_ITEM_DIGEST, encode_digest(entry.digest))
        + modes
        + field(pb.VIRTUAL_FS_ITEM_MODIFIED_AT_MS, zigzag)
    )


def _decode_entry(row: Message) -> TreeEntry:
    if not row.has(pb.VIRTUAL_FS_ITEM_DIGEST):
        return TreeEntry(
            row.text(pb.VIRTUAL_FS_ITEM_RELATIVE_PATH),
            target=row.text(pb.VIRTUAL_FS_ITEM_SYMLINK_TARGET) if row.has(pb.VIRTUAL_FS_ITEM_SYMLINK_TARGET) else None,
        )
    zigzag = row.integer(100)
    time = (zigzag >> 1) ^ -(zigzag & 1) if row.has(pb.VIRTUAL_FS_ITEM_MODIFIED_AT_MS) else None
    return TreeEntry(
        row.text(pb.VIRTUAL_FS_ITEM_RELATIVE_PATH),
        decode_digest(row.message(pb.VIRTUAL_FS_ITEM_DIGEST)),
        None,
        row.has(pb.VIRTUAL_FS_ITEM_IS_EXECUTABLE),
        row.has(pb.VIRTUAL_FS_ITEM_IS_READONLY),
        time,
    )
