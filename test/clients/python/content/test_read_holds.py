"""A checkout outlasts the deletion of its tree, and a cache's incomplete tree is a miss."""

import pytest
from lumeofs import Digest, FileNotFound, StorageError

# The response of a cache, which has the end of a lease.
AS_CACHE = (200, "application/proto", b"\x10\x01")


def test_checkout_of_a_deleted_tree(client, server, proxy, tmp_path):
    content = b"read while deleted" * 200_000
    (tmp_path / "a").write_bytes(content)
    client.sync(tmp_path, name="deleted")

    def delete(path):
        if Digest.of(content).hash.hex() in path:
            server.remove_tree("deleted")
            server.cairn("gc")

    proxy.delay = delete
    client.checkout("deleted", tmp_path / "copy")
    assert (tmp_path / "copy/a").read_bytes() == content
    proxy.reset()
    server.cairn("gc")
    with pytest.raises(FileNotFound):
        client.get(Digest.of(content))


def test_evicted_tree(client, server, proxy, tmp_path):
    (tmp_path / "a").write_bytes(b"soon evicted")
    tree = client.sync(tmp_path)
    proxy.delay = lambda path: path.endswith("/CheckTree") and server.remove_blob(Digest.of(b"soon evicted"))
    proxy.replacements["ExtendLease"] = AS_CACHE
    with pytest.raises(StorageError) as raised:
        client.sync(tmp_path)
    assert raised.value.error_code == "no_space"
    proxy.replacements["ExtendLease"] = AS_CACHE
    with pytest.raises(FileNotFound):
        client.checkout(tree, tmp_path / "copy")
    assert not (tmp_path / "copy").exists()
