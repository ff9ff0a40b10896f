"""sdk/content-cases.json: every client gives the same digests, chunks and trees."""

import json
from hashlib import sha256
from pathlib import Path

import pytest
from cairn.formats.chunks import Chunker
from cairn.formats.tree_nodes import build_tree
from lumeofs import Digest, TreeEntry

CASES = json.loads((Path(__file__).parents[4] / "sdk/content-cases.json").read_bytes())


def content(seed, size):
    if not seed:
        return bytes(size)
    return b"".join(sha256(f"{seed}:{i}".encode()).digest() for i in range(size // 32 + 1))[:size]


@pytest.mark.parametrize("case", CASES["digests"])
def test_digest(case):
    assert str(Digest.of(content(case["seed"], case["size"]))) == case["digest"]


@pytest.mark.parametrize("case", CASES["chunks"])
def test_chunks(case):
    data = content(case["seed"], case["size"])
    for step in (10_001, len(data) + 1):
        chunker = Chunker(case["averageBytes"])
        chunks = [chunk for at in range(0, len(data), step) for chunk in chunker.feed(data[at : at + step])]
        assert [chunk.size for chunk in chunks + chunker.finish()] == case["lengths"]


@pytest.mark.parametrize("case", CASES["trees"], ids=lambda case: case["name"])
def test_tree(case):
    entries = []
    for each in case["entries"]:
        for index in range(each.get("count", 1)):
            path = each["path"].replace("#", str(index))
            digest = Digest.of(content(path, each["size"])) if "size" in each else None
            target = each.get("target", "") * each.get("targetRepeat", 1) or None
            entries.append(TreeEntry(path, digest, target, each.get("executable", False), each.get("readonly", False)))
    root, nodes = build_tree(sorted(entries, key=lambda entry: entry.path))
    assert (str(root), len(nodes)) == (case["digest"], case["nodeCount"])
