"""`cairn://`: fsspec's own suite, trees, and the libraries that read through fsspec."""

import pickle
from concurrent.futures import ThreadPoolExecutor
from random import Random
from uuid import uuid4

import duckdb
import fsspec
import numpy as np
import pandas as pd
import pyarrow.dataset
import pyarrow.parquet
import pytest
from fsspec.tests import abstract


class TestAbstractSuite(
    abstract.AbstractFixtures,
    abstract.AbstractCopyTests,
    abstract.AbstractGetTests,
    abstract.AbstractPutTests,
    abstract.AbstractOpenTests,
    abstract.AbstractPipeTests,
):
    @pytest.fixture
    def fs(self, server, storage_options):
        return fsspec.filesystem("cairn", **storage_options | {"server": server.url})

    @pytest.fixture
    def fs_path(self):
        return f"files/{uuid4()}"

    @pytest.fixture
    def fs_target(self, fs_path):
        """Each test has its own path, so nothing needs removing."""
        return f"{fs_path}/target"

    @pytest.fixture
    def fs_glob_edge_cases_files(self, fs, fs_join):
        """Dozens of tests only read these files, so they share them."""
        source = "files/globs/source"
        return source if fs.exists(source) else self._glob_edge_cases_files(fs, fs_join, "files/globs")

    @pytest.fixture
    def fs_bulk_operations_scenario_0(self, fs, fs_join):
        source = "files/scenario/source"
        return source if fs.exists(source) else self._bulk_operations_scenario_0(fs, fs_join, "files/scenario")

    @pytest.fixture
    def supports_empty_directories(self, request):
        """Only a directory from `mkdir` outlasts its files. These tests make theirs by copying."""
        return "same_name_prefix" not in request.node.name


def test_trees(fs, tmp_path):
    paths = [f"{directory}/{i}.txt" for directory in ("a", "a-b", "a/c", "a0") for i in range(60)]
    for path in paths:
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(path)
    (tmp_path / "empty").mkdir()
    for name, target in {"a/up": "..", "loop": "loop", "link": "a/up/a0/1.txt"}.items():
        (tmp_path / name).symlink_to(target)
    tree = fs.client.sync(tmp_path, name="fs/tree")
    assert "trees/fs%2Ftree" in fs.ls("cairn://trees", detail=False)
    with pytest.raises(FileNotFoundError, match="%2F"):
        fs.ls("cairn://trees/fs/tree")
    for root in ("trees/fs%2Ftree", "trees/fs%2Ftree@1", "trees/@fs%2Ftree@1", f"trees/{tree}"):
        assert fs.find(root) == sorted(f"{root}/{path}" for path in [*paths, "link"])
    assert fs.glob(f"{root}/a/**/7.txt") == [f"{root}/a/7.txt", f"{root}/a/c/7.txt"]
    assert fs.ls(f"{root}/empty") == []
    assert fs.cat_file(f"{root}/link", 1, -1) == b"0/1.tx"
    assert not any(map(fs.exists, [f"{root}/loop", f"{root}/a/1", "trees/absent", "other"]))
    fs.cp(f"{root}/link", "files/from-tree")
    assert fs.cat("files/from-tree") == b"a0/1.txt"
    for change in (fs.touch, fs.rm):
        with pytest.raises(PermissionError):
            change(f"{root}/link")


def test_open_file_keeps_its_version_and_verifies(fs, proxy):
    data = Random("pinned").randbytes(3_000_000)
    fs.pipe("files/pinned", data)
    with fs.open("files/pinned") as file:
        fs.pipe("files/pinned", b"newer")
        file.seek(400_000)
        assert pickle.loads(pickle.dumps(file)).read() == data[400_000:]
        proxy.flip("/blobs/")
        with pytest.raises(OSError, match="does not match"):
            file.read(10)


def test_reads_and_seeks(fs):
    random = Random("seeks")
    data = random.randbytes(200_000)
    fs.pipe("files/seeks", data)
    with fs.open("files/seeks") as file:
        assert b"".join(file) == data
        at = 0
        for _ in range(30):
            at, size = file.seek(max(0, at + random.choice([0, 0, -3000, 20_000]))), random.randrange(9000)
            assert file.read(size) == data[at : at + size]
            at += size


def test_threads_share_an_open_file(fs):
    fs.pipe("files/shared", b"0123456789")
    with fs.open("files/shared") as file, ThreadPoolExecutor(1) as other:
        file.seek(1)
        other.submit(file.seek, 5).result()
        assert (file.read(2), other.submit(file.read, 2).result()) == (b"12", b"56")
        file.seek(0)
        assert (other.submit(file.read, 2).result(), file.read(2)) == (b"01", b"23")


def test_failed_write_stores_nothing(fs):
    with pytest.raises(KeyError), fs.open("files/unfinished", "wb") as file:
        file.write(b"half")
        raise KeyError
    with fs.transaction:
        fs.touch("files/unfinished")
        assert not fs.exists("files/unfinished")
    assert fs.exists("files/unfinished")


def test_move_deletes_only_what_it_has_copied(fs):
    fs.pipe({"files/mv/from/a": b"a", "files/mv/from/deep/b": b"b"})
    fs.mv("cairn://files/mv/from/a", "files/mv/from/a")
    for source, target in [("from/a", "from/"), ("from", "from/inner")]:
        with pytest.raises(OSError, match=r"same file|into itself"):
            fs.mv(f"files/mv/{source}", f"files/mv/{target}", recursive=True)
    both = ["files/mv/from/a", "files/mv/from/deep/b"]
    for sources, targets in [(both, ["files/mv/x"]), (both, 2 * ["files/mv/x"]), ("files/mv/from", "files/mv/x")]:
        with pytest.raises((OSError, ValueError), match=r"as many|same file|recursive"):
            fs.mv(sources, targets)
    fs.mv("files/mv/from", "files/mv/to/", recursive=True, maxdepth=1)
    fs.mv(["files/mv/to/a"], ["files/mv/to/c"])
    assert fs.cat(fs.find("files/mv")) == {"files/mv/from/deep/b": b"b", "files/mv/to/c": b"a"}


def test_move_keeps_versions_and_concurrent_writes(fs, monkeypatch):
    for content in (b"one", b"two"):
        fs.pipe("files/race/a", content)
    fs.mv("files/race/a", "files/race/b")
    assert fs.info("files/race/b")["version"] == 2
    fs.pipe("files/race/c", b"target")
    copy = fs.cp_file

    def copy_then_write(old, new, **options):
        copy(old, new, **options)
        if not options:
            fs.pipe(old, b"three")

    with monkeypatch.context() as patch:
        patch.setattr(fs, "cp_file", copy_then_write)
        with pytest.raises(OSError, match="race/b"):
            fs.mv("files/race/b", "files/race/c")
    assert fs.cat(fs.find("files/race")) == {"files/race/b": b"three", "files/race/c": b"two"}
    fs.mv("files/race/b", "files/race/c")
    assert fs.cat(fs.find("files/race")) == {"files/race/c": b"three"}


def test_listing_is_complete_and_has_only_paths(fs, monkeypatch):
    for module in ("named_files", "fs.listings"):
        monkeypatch.setattr(f"cairn.{module}.CURSOR_PAGE", 10)
    names = [f"odd/{i:03}" for i in range(11)]
    fs.client.upload_batch([(name, b"") for name in [*names, "odd/../a", "odd//b", "odd/"]])
    assert fs.find("files/odd") == fs.ls("files/odd", detail=False) == [f"files/{name}" for name in names]


def test_errors_do_not_look_like_missing_files(storage_options, proxy):
    fs = fsspec.filesystem("cairn", **storage_options | {"token": None})
    for call, path in [(fs.exists, "files/a"), (fs.isfile, "files/a"), (fs.glob, "files/*")]:
        with pytest.raises(PermissionError):
            call(path)


@pytest.mark.parametrize("top", ["files", "trees"])
def test_parquet(fs, server, proxy, tmp_path, monkeypatch, top):
    monkeypatch.setenv("CAIRN_SERVER", proxy.url)
    monkeypatch.setenv("CAIRN_TOKEN", server.token)
    frame = pd.DataFrame(np.random.default_rng(1).random((40_000, 40))).add_prefix("c")
    url = f"cairn://{top}/table/data.parquet"
    frame.to_parquet(url if top == "files" else tmp_path / "data.parquet", row_group_size=10_000)
    if top == "trees":
        fs.client.sync(tmp_path, name="table")
    size = fs.size(url)
    database = duckdb.connect(config={"autoinstall_known_extensions": False})
    database.register_filesystem(fs)
    for read in (
        lambda: pd.read_parquet(url, columns=["c7"]),
        lambda: pyarrow.parquet.read_table(url, columns=["c7"], filesystem=fs).to_pandas(),
        lambda: pyarrow.dataset.dataset(f"{top}/table", filesystem=fs).to_table(["c7"]).to_pandas(),
        lambda: database.sql(f"select c7 from read_parquet('cairn://{top}/table/*.parquet')").df(),
    ):
        proxy.reset()
        assert read().equals(frame[["c7"]])
        assert proxy.received < 0.1 * size
    database.close()


def test_partitioned_export(fs):
    export = "copy (select i, i % {} as p from range(9) t(i)) to 'cairn://files/export/new' (format parquet, {})"
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        database.register_filesystem(fs)
        count = "select count(*), max(p) from 'cairn://files/export/new/*/*.parquet'"
        database.sql(export.format(3, "partition_by p"))
        assert database.sql(count).fetchall() == [(9, 2)]
        with pytest.raises(duckdb.IOException, match="not empty"):
            database.sql(export.format(3, "partition_by p"))
        database.sql(export.format(3, "partition_by p, append"))
        assert database.sql(count).fetchall() == [(18, 2)]
        database.sql(export.format(2, "partition_by p, overwrite"))
        assert database.sql(count).fetchall() == [(9, 1)]


def test_made_directory_lasts_until_it_is_removed(fs):
    def move(path):
        fs.pipe(f"{path}/inner/file", b"")
        fs.mv(path, "files/made-and-moved", recursive=True)

    for remove in (fs.rmdir, lambda path: fs.rm(path, recursive=True), move):
        fs.mkdir("cairn://files/made/inner/")
        assert (fs.isdir("files/made"), fs.ls("files/made/inner")) == (True, [])
        remove("files/made")
        assert not any(map(fs.exists, ["files/made", "files/made/inner"]))
