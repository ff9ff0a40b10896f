"""
What transfers cost on a link with latency.

The number of requests bounds the sequential round trips, however slow the machine is. `Proxy.barrier` shows that
requests are concurrent.
"""

import asyncio
import resource
from random import Random

import fsspec
import httpx
import lumeofs
import numpy as np
import pyarrow
import pyarrow.parquet
import pytest
from cairn.fs.local_files import replacing
from cairn.wire import _direct_bytes
from directories import read, write
from fsspec.callbacks import Callback
from lumeofs import AsyncClient, ClientConfig, Digest

MIB = 2**20

pytestmark = pytest.mark.filterwarnings("error:cairn")


@pytest.fixture
def options(options):
    return options | {"max_connections": 16}


@pytest.mark.parametrize("top", ["files", "trees"])
def test_parquet_of_64_mib(fs, server, options, proxy, tmp_path, top):
    # pyarrow makes three long reads of two columns each. Their order varies, but each is one request in any order.
    # With this content, the read of the footer is within one chunk.
    column = np.random.default_rng(2).random(64 * MIB // 6 // 8)
    table, path = pyarrow.table({f"c{i}": column for i in range(6)}), tmp_path / "table"
    pyarrow.parquet.write_table(table, path, compression="none", use_dictionary=False, row_group_size=len(column))
    with lumeofs.Client(ClientConfig(**options | {"master_addrs": [server.url]})) as direct:
        direct.upload("large/table", path) if top == "files" else direct.sync(tmp_path, name="large")
    with proxy.at_most(10):
        assert pyarrow.parquet.read_table(f"{top}/large/table", filesystem=fs).equals(table)
    assert 64 * MIB < proxy.received < 85 * MIB


@pytest.mark.parametrize("top", ["files", "trees"])
def test_96_small_files_in_folders(fs, proxy, tmp_path, top):
    files = {f"{i % 8}/{i}/part": b"%d" % i for i in range(96)}
    root, source, progress = f"{top}/folders", write(tmp_path / "source", files), Callback()
    remote = {f"{root}/{path}": data for path, data in files.items()}
    with proxy.at_most(10):
        fs.put(str(source), root, recursive=True) if top == "files" else fs.client.sync(source, name="folders")
    with proxy.at_most(10):
        fs.get(root, str(tmp_path / "copy"), recursive=True, callback=progress)
    assert read(tmp_path / "copy") == files
    assert progress.value == progress.size == 201
    for call, want in [
        (lambda: fs.find(root), sorted(remote)),
        (lambda: fs.du(root), sum(map(len, files.values()))),
        (lambda: fs.cat(f"{root}/*/*/part"), remote),
        (lambda: fs.cat(list(remote)), remote),
    ]:
        with proxy.at_most(6):
            assert call() == want


@pytest.mark.parametrize("top", ["files", "trees"])
def test_whole_file_streams(fs, proxy, tmp_path, top):
    data, path = Random("stream").randbytes(5 * MIB), f"{top}/streamed/a"
    fs.pipe(path, data) if top == "files" else fs.client.sync(write(tmp_path, {"a": data}), name="streamed")
    with proxy.at_most(4):
        fs.get(path, str(tmp_path / "copy"))
    assert (tmp_path / "copy").read_bytes() == data
    proxy.flip("/", size_min=100_000)
    with pytest.raises(OSError, match="does not match"):
        fs.get_file(path, tmp_path / "copy")
    assert (tmp_path / "copy").read_bytes() == data


@pytest.mark.parametrize("arguments", [{}, {"block_size": 100_000}])
@pytest.mark.parametrize("before", [{}, {"copy": b""}, {"copy": b"old"}])
def test_failed_get_changes_nothing(fs, proxy, tmp_path, before, arguments):
    data, target = Random("failed get").randbytes(MIB + 1), write(tmp_path / "target", {"other": b"", **before})
    fs.client.sync(write(tmp_path / "source", {"a": data}), name="failed-get")
    proxy.flip("/", size_min=100_000)
    with pytest.raises(OSError, match="does not match"):
        fs.get_file("trees/failed-get/a", target / "copy", **arguments)
    assert read(target) == {"other": b"", **before}
    proxy.reset()
    fs.get_file("trees/failed-get/a", target / "copy", **arguments)
    assert read(target) == {"other": b"", "copy": data}


def test_get_keeps_links_modes_and_open_empty_files(fs, tmp_path):
    fs.pipe("files/replacement", b"new")
    file = write(tmp_path, {"file": b"old"}) / "file"
    file.chmod(0o660)
    (tmp_path / "link").symlink_to("file")
    fs.get_file("files/replacement", tmp_path / "link")
    assert (file.read_bytes(), file.stat().st_mode & 0o777) == (b"new", 0o660)
    file.write_bytes(b"older")
    (tmp_path / "hard").hardlink_to(file)
    fs.get_file("files/replacement", tmp_path / "hard")
    assert file.read_bytes() == b"new"
    with open(tmp_path / "empty", "w+b") as empty:
        fs.get_file("files/replacement", empty.name)
        assert empty.read() == b"new"


@pytest.mark.parametrize("old", [b"o", b"old", b"much older"])
def test_get_keeps_the_inode_of_an_existing_file(fs, tmp_path, old):
    fs.pipe("files/replacement", b"new")
    with open(write(tmp_path, {"file": old}) / "file", "rb") as held:
        fs.get_file("files/replacement", held.name)
        assert held.read() == b"new"
    assert read(tmp_path) == {"file": b"new"}


def test_get_leaves_a_file_as_it_was_if_it_cannot_grow(tmp_path):
    target = write(tmp_path, {"file": b"old"}) / "file"
    unlimited = resource.getrlimit(resource.RLIMIT_FSIZE)
    try:
        with pytest.raises(OSError, match="too large"), replacing(str(target)) as staged:
            staged.write(b"new" * 1000)
            staged.flush()
            resource.setrlimit(resource.RLIMIT_FSIZE, (1000, unlimited[1]))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, unlimited)
    assert target.read_bytes() == b"old"


@pytest.mark.parametrize("old_size", [2000, 3000, 4000])
def test_an_interrupted_get_leaves_no_mix_of_versions(tmp_path, old_size):
    target = write(tmp_path, {"file": b"o" * old_size}) / "file"
    unlimited = resource.getrlimit(resource.RLIMIT_FSIZE)
    try:
        with pytest.raises(OSError, match="too large"), replacing(str(target)) as staged:
            staged.write(b"n" * 3000)
            staged.flush()
            resource.setrlimit(resource.RLIMIT_FSIZE, (2999, unlimited[1]))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, unlimited)
    assert target.read_bytes() in (b"n" * 2999, b"o" * old_size)


def test_ranges_of_a_file(fs, proxy):
    data, path = Random("ranges").randbytes(6 * MIB), "files/ranges"
    fs.pipe(path, data)
    starts = list(range(7, len(data), 400_000))
    with proxy.at_most(24), proxy.barrier("/blobs/", 16, skip=1):
        assert fs.cat_ranges([path] * 16, starts, [at + 5 for at in starts]) == [data[at : at + 5] for at in starts]
    with fs.open(path) as file:
        file.seek(100_000)
        with proxy.at_most(1):
            assert file.read(5 * MIB) == data[100_000:][: 5 * MIB]
        # Damage, and then the deletion of the file, make it read the chunks as blobs.
        for start, change in [(2, lambda: proxy.flip("?version=")), (1, lambda: fs.rm(path))]:
            change()
            file.seek(start)
            assert file.read(2 * MIB) == data[start:][: 2 * MIB]


@pytest.mark.parametrize("change", [("DELETE", "", None), ("POST", "/rename", {"file_name": "renamed"})])
def test_open_follows_the_name_after_a_check(fs, server, change):
    method, action, body = change
    file_id = fs.client.upload("checked", b"old")
    assert fs.isfile("files/checked")
    server.request(method, f"/api/v1/files/{file_id}{action}", body)
    fs.client.upload("checked", b"new")
    with fs.open("files/checked") as file:
        assert file.read() == b"new"


def test_interrupted_range_of_a_blob_resumes(client, proxy, monkeypatch):
    monkeypatch.setattr("cairn.blobs.read.SLICE_STEP_BYTES", 20_000)
    data = Random("slices").randbytes(200_001)
    digest = client.put(data)
    with proxy.at_most(1):
        assert client.get(digest, start=1) == data[1:]
    proxy.alter = lambda path, body: body[:70_000]
    assert client.get(digest, start=1) == data[1:]


def test_long_slice_keeps_its_connection():
    request = httpx.Request("GET", "/blobs/0", headers={"range": "bytes=1-"})
    headers, extensions = {"content-length": str(32 * MIB)}, {"network_stream": None}
    assert _direct_bytes(httpx.Response(200, request=request, headers=headers, extensions=extensions), 0) == 0


def test_batch_with_a_lost_response_adds_each_version_once(fs, proxy):
    def lose(path, body):
        if "batch?" not in path:
            return body
        proxy.reset()
        fs.pipe("files/once/differs", b"old")
        return b""

    files = {"files/once/stored": b"one", "files/once/differs": b"two"}
    proxy.alter = lose
    fs.pipe(files)
    assert fs.cat(list(files)) == files
    assert [fs.info(path)["version"] for path in files] == [1, 3]


def test_each_file_of_a_batch_has_its_own_result(fs, server, proxy):
    paths = [f"files/mixed/{name}" for name in ("damaged", "grown", "lost", "absent")]
    proxy.replacements["batch?if_exists=version"] = (503, "text/plain", b"")
    fs.pipe({path: f"content of {path}".encode() for path in paths[:3]})
    assert proxy.replacements == {}
    server.remove_blob(Digest.of(b"content of files/mixed/lost"))
    proxy.alter = lambda path, body: body.replace(b"of files/mixed/damaged", b"of files/mixed/DAMAGED")
    results = fs.cat_ranges([*paths, "files/mixed"], None, None)
    assert list(map(type, results)) == [OSError, bytes, OSError, FileNotFoundError, IsADirectoryError]
    assert results[2].__cause__.reason == "content_lost"
    assert list(fs.cat(paths, on_error="omit")) == [paths[1]]

    def grow(path, body):
        proxy.reset()
        fs.pipe(paths[1], bytes(3 * MIB))
        return body

    proxy.alter = grow
    assert fs.cat(paths[1]) == bytes(3 * MIB)
    assert "batch" not in proxy.paths[-1]


def test_batched_writes_keep_the_hierarchy(fs):
    fs.pipe({"files/bulk/a": b"", "files/bulk/d/a": b""})
    for name, error in {"a/x": NotADirectoryError, "new/x": NotADirectoryError, "d": IsADirectoryError}.items():
        with pytest.raises(error):
            fs.pipe({"files/bulk/new": b"", f"files/bulk/{name}": b""})
    assert fs.find("files/bulk") == ["files/bulk/a", "files/bulk/d/a"]


def test_prefix_listing_agrees_with_a_walk(fs, monkeypatch):
    monkeypatch.setattr("cairn.fs.listings.CURSOR_PAGE", 4)
    names = ["a", "a-", "a/b", "c//d", "c/../e", "f/", *(f"g/h/{i}" for i in range(3)), "g/h/i/j"]
    fs.client.upload_batch([(f"walk/{name}", b"") for name in names])
    for depth in (None, 2, 3):
        arguments = ("files/walk", depth, True, True)
        assert fs.find(*arguments) == fsspec.AbstractFileSystem.find(fs, *arguments)


def test_sync_and_checkout_of_64_files(client, proxy, tmp_path):
    files = {f"{i % 4}/{i}": Random(f"sync {i}").randbytes(300 * 1024) for i in range(64)}
    with proxy.at_most(20), proxy.barrier("BatchWrite", 8):
        client.sync(write(tmp_path / "source", files), name="far")
    # The first request of a checkout may read nodes of the tree.
    with proxy.at_most(20), proxy.barrier("BatchRead", 8, skip=1):
        client.checkout("far", tmp_path / "copy")
    assert read(tmp_path / "copy") == files


@pytest.mark.parametrize("is_async", [False, True])
def test_failure_ends_concurrent_transfers(client, options, proxy, tmp_path, is_async):
    files = {name: name.encode() * (MIB + 1) for name in "abc"}
    tree = client.sync(write(tmp_path / "source", files))

    async def check_out():
        async with AsyncClient(ClientConfig(**options)) as waiting:
            await waiting.checkout(tree, tmp_path / "copy")

    proxy.flip(Digest.of(files["b"]).hash.hex())
    with proxy.barrier("/blobs/", 3, skip=1), pytest.raises(lumeofs.StorageError):
        asyncio.run(check_out()) if is_async else client.checkout(tree, tmp_path / "copy")
    assert read(tmp_path / "copy").items() < files.items()
