"""Sync and checkout, compared with the commands."""

import os
from dataclasses import replace
from random import Random

import lumeofs
import pytest
from cairn.formats.tree_nodes import child_of, encode_node
from directories import paths_in, write
from lumeofs import Digest, TreeEntry

X = Digest.of(b"x")


def snapshot(root, times=False):
    def describe(path):
        if path.is_symlink():
            return os.readlink(path)
        status = path.stat()
        return path.is_file() and (path.read_bytes(), status.st_mode & 0o700, times and status.st_mtime_ns // 10**6)

    return {str(path.relative_to(root)): describe(path) for path in paths_in(root)}


def test_times_agree_with_the_command(client, server, tmp_path):
    files = {f"d{i % 7}/file {i}": b"%d" % i for i in range(100)}
    source = write(tmp_path / "source", files | {"d0-": b"", "old": b"x"})
    os.utime(source / "d0-", (0, 0))
    os.utime(source / "old", (-5, -5))
    tree = client.sync(source, times=True)
    assert server.cairn("sync", source, "--times") == str(tree)
    client.checkout(tree, tmp_path / "copy")
    os.utime(tmp_path / "copy/old")
    assert client.checkout(tree, tmp_path / "copy") == []
    assert snapshot(tmp_path / "copy", times=True) == snapshot(source, times=True)
    assert [entry.path for entry in client.iter_tree(tree, "d0")] == sorted(p for p in files if p.startswith("d0/"))


def test_failed_sync_stores_no_root(client, proxy, tmp_path):
    data = Random("no root").randbytes(400_000)
    proxy.replacements[Digest.of(data).hash.hex()] = (400, "application/json", b"{}")
    with pytest.raises(lumeofs.LumeoFSError):
        client.sync(write(tmp_path, {"a": data}))
    assert client.stat(Digest.of(encode_node([TreeEntry("a", Digest.of(data))]))) is None


def test_named_trees(client, proxy, tmp_path):
    empty = client.sync(tmp_path, name="named")
    files = {"small": b"only in a named tree", "large": Random("named").randbytes(400_000)}
    proxy.replacements["EditNamedTree"] = (400, "application/json", b'{"code": "failed_precondition"}')
    tree = client.sync(write(tmp_path, files | {".git/a": b""}), name="named", exclude=lambda path: path == ".git")
    assert [each.tree for each in client.iter_tree_versions("named")] == [str(tree), str(empty)]
    assert ("named", 2, 2) in [(each.name, each.version, each.entry_count) for each in client.iter_trees()]
    assert list(client.iter_tree("named@1")) == []
    # Its blobs are collectable.
    assert len(client.find_missing(map(Digest.of, files.values()))) == 2
    proxy.reset()
    assert client.find_missing([client.put(files["large"])]) == []
    assert proxy.sent < 2000


@pytest.mark.parametrize("create", [os.mkfifo, lambda path: path.symlink_to("../outside")])
def test_sync_refuses_what_a_tree_cannot_contain(client, tmp_path, create):
    create(tmp_path / "odd")
    with pytest.raises(lumeofs.InvalidParameter, match="odd"):
        client.sync(tmp_path)


@pytest.mark.parametrize("obstacle", ["edit", "file", "linked directory", "linked file", "directory"])
def test_checkout_destroys_nothing_unasked(client, tmp_path, obstacle):
    source = write(tmp_path / "source", {"a": b"a", "d/f": b"new"})
    tree = client.sync(source)
    outside = write(tmp_path / "outside", {"f": b"outside"})
    path = {"edit": "d/f", "file": "d", "directory": "d/f/inner"}.get(obstacle, "extra")
    copy = write(tmp_path / "copy", {"extra": b"local", path: b"local"})
    if obstacle == "linked directory":
        (copy / "d").symlink_to(outside)
    if obstacle == "linked file":
        (copy / "d").mkdir()
        (copy / "d/f").symlink_to(outside / "f")
    before = snapshot(tmp_path)
    with pytest.raises(lumeofs.FileAlreadyExists):
        client.checkout(tree, copy, force=obstacle == "directory")
    assert snapshot(tmp_path) == before
    if obstacle != "directory":
        client.checkout(tree, copy, force=True)
        assert snapshot(copy) == snapshot(write(source, {"extra": b"local"}))
        assert (outside / "f").read_bytes() == b"outside"


@pytest.mark.parametrize(
    "entries",
    [
        lambda root: [TreeEntry("../escaped", X)],
        lambda root: [TreeEntry(f"{root}/escaped", X)],
        lambda root: [TreeEntry("a", target="..")],
        lambda root: [TreeEntry("a", target=str(root))],
        lambda root: [TreeEntry("a", target="."), TreeEntry("b", target="a/..")],
        lambda root: [TreeEntry("a", target="."), TreeEntry("a-", X), TreeEntry("a/b", X)],
        lambda root: [TreeEntry("a", X), TreeEntry("a", X)],
    ],
)
def test_checkout_refuses_invalid_entries(client, tmp_path, entries):
    tree, _ = client.put_many([encode_node(entries(tmp_path)), b"x"])
    with pytest.raises(lumeofs.InvalidParameter):
        client.checkout(tree, tmp_path / "copy", force=True)
    assert snapshot(tmp_path) == {}


def test_invalid_nodes(client):
    leaves = [[TreeEntry("a", X), TreeEntry("b", target=".")], [TreeEntry("b/c", X)]]
    first, second = (child_of(client.put(encode_node(leaf)), leaf) for leaf in leaves)
    branches = [[first, second], [second, first], [replace(first, entry_count=9)]]
    for node in (b"some text", bytes(70_000), encode_node(leaves[0]) + b"\x18\x01", *map(encode_node, branches)):
        with pytest.raises(lumeofs.InvalidParameter):
            list(client.iter_tree(client.put(node)))
    with pytest.raises(lumeofs.InvalidParameter, match="more than"):
        list(client.iter_tree(client.put(encode_node([replace(first, entry_count=10**8)]))))


def test_damaged_download_keeps_the_old_file(client, proxy, tmp_path):
    data = Random("atomic").randbytes(1_100_000)
    tree = client.sync(write(tmp_path, {"a": data}))
    before = snapshot(write(tmp_path, {"a": b"old"}))
    for blob in (tree, Digest.of(data)):
        proxy.flip(blob.hash.hex())
        with pytest.raises(lumeofs.StorageError):
            client.checkout(tree, tmp_path, force=True)
        assert snapshot(tmp_path) == before


def test_exclude_must_be_a_function(client, tmp_path):
    with pytest.raises(lumeofs.InvalidParameter, match="exclude"):
        client.sync(tmp_path, exclude=[".git"])
