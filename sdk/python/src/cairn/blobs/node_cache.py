"""A cache of the verified nodes of trees and manifests."""

from collections.abc import Sequence

from ..calls import Calls
from ..errors import InvalidParameter
from ..formats.digest import Digest
from ..limits import NODES_CACHED_MAX, TREE_NODE_BYTES_MAX
from .read import read_blob, read_blobs


class NodeCache:
    """It is emptied when full, so each access is one atomic operation, and threads need no lock."""

    def __init__(self, calls: Calls) -> None:
        self.calls = calls
        self._nodes: dict[bytes, bytes] = {}

    async def get(self, node: bytes) -> bytes:
        data = self._nodes.get(node)
        if data is None:
            data = await read_blob(self.calls, node.hex(), 0, TREE_NODE_BYTES_MAX + 1)
            if len(data) > TREE_NODE_BYTES_MAX:
                raise InvalidParameter(f"blake3:{node.hex()} is too large to be a tree or a manifest")
            self._add({node: data})
        return data

    async def prefetch(self, nodes: Sequence[Digest]) -> None:
        wanted = [n for n in nodes[:NODES_CACHED_MAX] if n.hash not in self._nodes and n.size <= TREE_NODE_BYTES_MAX]
        fetched = [data async for data in read_blobs(self.calls, wanted)]
        self._add({node.hash: data for node, data in zip(wanted, fetched)})

    def _add(self, nodes: dict[bytes, bytes]) -> None:
        if len(self._nodes) + len(nodes) > NODES_CACHED_MAX:
            self._nodes.clear()
        self._nodes.update(nodes)
