"""What h5py, Zarr and checkpoints cost through `cairn://`, in requests, bytes and temporary space."""

import resource
import tempfile
import time
from contextlib import contextmanager
from random import Random
from types import SimpleNamespace

import fsspec
import numpy as np
import pytest
import zarr
from directories import write
from fsspec.callbacks import Callback

MIB = 2**20

pytestmark = pytest.mark.filterwarnings("error:cairn")


@pytest.fixture
def options(options, monkeypatch):
    """Each test gets a new file system, whose bursts of writes do not end on a slow machine."""
    monkeypatch.setattr("cairn.fs.file_names.BURST_SECONDS", 3600)
    return options | {"max_connections": 16, "skip_instance_cache": True}


def store(fs, top, folder, directory):
    """Returns the path of the directory's copy."""
    if top == "files":
        fs.put(f"{directory}/", f"files/{folder}/", recursive=True)
    else:
        fs.client.sync(directory, name=folder)
    return f"{top}/{folder}"


@contextmanager
def local_files_of_at_most(size):
    unlimited = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size, unlimited[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, unlimited)


@pytest.mark.parametrize("top", ["files", "trees"])
def test_h5py_lists_100_groups(fs, proxy, tmp_path, top):
    # The environment for Python 3.15 has no h5py, and deselects this test.
    import h5py

    values = np.random.default_rng(5).random((100, 7500))
    with h5py.File(tmp_path / "runs.h5", "w") as local:
        for index, row in enumerate(values):
            group = local.create_group(f"run-{index}")
            group.attrs.update(index=index, label=f"label {index}")
            group["values"] = row
    path = f"{store(fs, top, 'hdf5', tmp_path)}/runs.h5"
    proxy.reset()
    with proxy.at_most(120), fs.open(path) as file, h5py.File(file) as remote:
        listed = {name: dict(group.attrs) for name, group in remote.items()}
    assert listed == {f"run-{index}": {"index": index, "label": f"label {index}"} for index in range(100)}
    assert proxy.received < 0.45 * values.nbytes
    proxy.reset()
    with fs.open(path) as file, h5py.File(file) as remote:
        assert (remote["run-50/values"][:] == values[50]).all()
    assert proxy.received < 0.05 * values.nbytes


def test_a_range_with_most_of_a_blob_needs_no_proof(fs, proxy, tmp_path):
    data = Random("most").randbytes(MIB)
    path = f"{store(fs, 'trees', 'most', write(tmp_path, {'a': data}))}/a"
    assert fs.cat_file(path, 0, 1) == data[:1]
    sizes = []
    proxy.alter = lambda path, body: sizes.append(len(body)) or body
    assert fs.cat_file(path, 1000, 900_000) == data[1000:900_000]
    assert max(sizes) == len(data)
    proxy.alter = lambda path, body: body[:-1] + bytes([body[-1] ^ 1]) if len(body) == len(data) else body
    assert fs.cat_file(path, 1000, 900_000) == data[1000:900_000]


@pytest.mark.parametrize("top", ["files", "trees"])
def test_kept_blocks_give_the_right_bytes(fs, tmp_path, top):
    random = Random("kept blocks")
    data = random.randbytes(2 * MIB + 5)
    with fs.open(f"{store(fs, top, 'kept', write(tmp_path, {'a': data}))}/a") as file:
        places = [0, len(data), *(random.randrange(len(data)) for _ in range(3))]
        for _ in range(200):
            at = file.seek(max(0, random.choice(places) + random.randrange(-60_000, 60_000)))
            for size in random.choices([0, 1, 100, 16_384, 40_000], k=2):
                assert file.read(size) == data[at : at + size]
                at += size


@pytest.mark.parametrize("shape", [(200,), (20, 10), (5, 8, 5)])
def test_zarr_writes_200_chunks(storage_options, proxy, shape):
    url, values = f"cairn://files/arrays/{len(shape)}", np.arange(1, 201).reshape(shape)
    with proxy.at_most(300):
        array = zarr.create_array(
            url, shape=shape, chunks=(1,) * len(shape), dtype="i8", storage_options=storage_options
        )
        array[:] = values
    assert (zarr.open_array(url, mode="r", storage_options=storage_options)[:] == values).all()


def test_a_burst_of_writes_keeps_the_hierarchy(fs, monkeypatch):
    def burst():
        for index in range(10):
            fs.pipe(f"files/burst/{index}", b"")

    fs.client.upload("burst/old/a", b"")
    for name, error in {"old": IsADirectoryError, "old/a/b": NotADirectoryError, "new/b": NotADirectoryError}.items():
        burst()
        fs.pipe("files/burst/new", b"")
        with pytest.raises(error):
            fs.pipe(f"files/burst/{name}", b"")
    burst()
    fs.pipe({"files/burst/batch/a": b"", "files/burst/batch/b": b""})
    with pytest.raises(IsADirectoryError):
        fs.pipe("files/burst/batch", b"")
    burst()
    fs.client.delete("burst/new")
    fs.pipe("files/burst/new/b", b"")
    with pytest.raises(IsADirectoryError):
        fs.pipe("files/burst/new", b"")
    burst()
    fs.client.upload("burst/other/a", b"")
    monkeypatch.setattr("cairn.fs.file_names.time", SimpleNamespace(monotonic=lambda: time.monotonic() + 3601))
    with pytest.raises(IsADirectoryError):
        fs.pipe("files/burst/other", b"")


def test_rm_deletes_concurrently(fs, proxy):
    fs.pipe({f"files/removed/{index}": b"" for index in range(16)})
    with proxy.barrier("/files/f_", 16):
        fs.rm("files/removed", recursive=True)
    assert not fs.exists("files/removed")


def test_a_further_range_takes_one_lookup(fs, proxy):
    for content in (b"first shard", b"other shard"):
        fs.pipe("files/shard", content)
        assert fs.cat_file("files/shard", 0, 5) == content[:5]
        with proxy.at_most(2):
            assert fs.cat_file("files/shard", 2, 8) == content[2:8]


def test_put_needs_no_temporary_space(fs, tmp_path):
    data, progress = Random("checkpoint").randbytes(10 * MIB), Callback()
    source = str(write(tmp_path, {"weights": data}) / "weights")
    with local_files_of_at_most(MIB):
        fs.put(source, "files/checkpoint/a")
        fs.put_file(source, "files/checkpoint/b", callback=progress)
        with pytest.raises(FileExistsError):
            fs.put(source, "files/checkpoint/a", mode="create")
        with pytest.raises(ValueError, match="version"):
            fs.put_file(source, "files/checkpoint/a", version=1)
    assert progress.value == progress.size == len(data)
    with fs.transaction:
        fs.put(source, "files/checkpoint/c")
        assert not fs.exists("files/checkpoint/c")
    assert list(fs.cat("files/checkpoint/*").values()) == [data] * 3


def test_put_of_a_caller_that_may_only_write_accepts_a_file_that_is_touched(
    server, fs, storage_options, proxy, tmp_path
):
    token = server.cairn("token", "create", "--user", "root", "--allow", "write")
    writer, source = fsspec.filesystem("cairn", **storage_options | {"token": token}), tmp_path / "weights"
    data = Random("touched").randbytes(20 * MIB)
    source.write_bytes(data)
    proxy.delay = lambda path: source.touch()
    with local_files_of_at_most(MIB):
        writer.put_file(str(source), "files/touched")
    assert fs.cat("files/touched") == data


@pytest.mark.parametrize("change", ["replaced", "deleted"])
def test_put_stores_the_first_content_of_a_file_that_is_not_overwritten(fs, proxy, tmp_path, change):
    source, name, data = tmp_path / "log", f"files/changed/{change}", Random(change).randbytes(20 * MIB)
    source.write_bytes(data)

    def apply(path):
        if "offset=0" not in path:
            return
        source.unlink()
        if change == "replaced":
            with source.open("ab") as file:
                file.write(b"more")

    proxy.delay = apply
    fs.put_file(str(source), name)
    assert not source.exists() or source.stat().st_size != len(data)
    assert fs.cat(name) == data


def test_prefetching_gives_the_right_bytes(fs):
    random = Random("prefetch")
    data = random.randbytes(2 * MIB)
    fs.pipe("files/prefetched", data)
    with fs.open("files/prefetched", cache_type="background", block_size=20_000) as file:
        for _ in range(100):
            at = file.seek(random.randrange(len(data)))
            assert file.read(30_000) == data[at : at + 30_000]


def test_open_names_the_directory_that_is_full(fs):
    with (
        local_files_of_at_most(MIB),
        pytest.raises(OSError, match=f"{tempfile.gettempdir()} .*TMPDIR"),
        fs.open("files/spooled", "wb") as file,
    ):
        file.write(bytes(10 * MIB))
    assert not fs.exists("files/spooled")


@pytest.mark.parametrize("top", ["files", "trees"])
def test_ranges_without_proofs(storage_options, proxy, tmp_path, top):
    fs, data = fsspec.filesystem("cairn", verify_ranges=False, **storage_options), Random("plain").randbytes(200_000)
    path = f"{store(fs, top, 'plain', write(tmp_path, {'a': data}))}/a"
    assert fs.cat_file(path, 100_000, 100_010) == data[100_000:100_010]
    proxy.reset()
    assert fs.cat_file(path, 1, 100) == data[1:100]
    assert proxy.received < 2000
    proxy.alter = lambda path, body: body[:30_000]
    assert fs.cat_file(path, 50_000, 150_000) == data[50_000:150_000]
    proxy.flip("/", size_min=100_000)
    with pytest.raises(OSError, match="does not match"):
        fs.cat(path)
