"""Lost content, failed writes and odd arguments give the right data or an error."""

from base64 import b64encode
from contextlib import suppress
from io import BytesIO
from pathlib import Path

import fsspec
import lumeofs
import pandas as pd
import pytest
import zarr
from cairn.limits import PART_BYTES

pytestmark = pytest.mark.filterwarnings("error:cairn")


def test_zarr_does_not_read_a_loss_as_zeros(fs, server, storage_options, tmp_path):
    for store, settings in [(tmp_path, None), ("cairn://files/array", storage_options)]:
        array = zarr.create_array(store, shape=3, chunks=(1,), dtype="i8", storage_options=settings, overwrite=True)
        array[:] = [101, 0, 103]
    fs.client.sync(tmp_path, name="array")
    arrays = [
        zarr.open_array(f"cairn://{p}", mode="r", storage_options=storage_options)
        for p in ("files/array", "trees/array@1")
    ]
    assert [list(array[:]) for array in arrays] == 2 * [[101, 0, 103]]
    server.remove_blob(fs.info("trees/array/c/2")["digest"])
    for array in arrays:
        with pytest.raises(OSError) as raised:
            array[2]
        assert raised.value.__cause__.reason == "content_lost"
    with pytest.raises(OSError, match="lost"):
        fs.cp("trees/array/c", "files/array-copy", recursive=True)
    with pytest.raises(lumeofs.StorageError) as raised:
        fs.client.download_by_name("array/c/2")
    assert raised.value.reason == "content_lost"
    server.remove_tree("array")
    with pytest.raises(OSError):
        arrays[1][0]
    assert not fs.exists("trees/array@1/c/0")


def test_zarr_does_not_read_a_skipped_chunk_as_zeros(fs, server, storage_options, tmp_path):
    zarr.create_array(tmp_path, shape=3, chunks=(1,), dtype="i8")[:] = [101, 0, 0]
    (tmp_path / "link").symlink_to("c")
    root = b64encode(fs.client.sync(tmp_path).hash).decode()
    for name, paths in [("skipped", ["c/2"]), ("full", ["x" * 1000] * 16), ("truncated", ["x", ""])]:
        omissions = {"paths": paths, "incomplete": True}
        server.call("TreeService/SetNamedTree", {"name": name, "tree": root, "omissions": omissions})
    array = zarr.open_array("cairn://trees/skipped", mode="r", storage_options=storage_options)
    assert list(array[:2]) == [101, 0]
    with pytest.raises(OSError, match="incomplete"):
        array[2]
    for path in ("skipped/link/2", "full/c/1", "truncated/c/1"):
        with pytest.raises(OSError, match="incomplete"):
            fs.cat(f"trees/{path}")
    assert not fs.exists("trees/skipped/c/2")


def test_no_listing_omits_an_unread_path(fs, server, tmp_path):
    for folder in ("day", "day-2"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "a.csv").write_text("1")
    root = b64encode(fs.client.sync(tmp_path).hash).decode()
    omissions = {"paths": ["day/b.csv"], "unreadPaths": ["day/b.csv"], "incomplete": True}
    server.call("TreeService/SetNamedTree", {"name": "unread", "tree": root, "omissions": omissions})
    for read, path in [(fs.ls, "day"), (fs.glob, "day/*.csv"), (fs.find, "")]:
        with pytest.raises(OSError, match=r"lacks 'day/b\.csv'"):
            read(f"trees/unread/{path}")
    assert fs.glob("trees/unread/day-2/*.csv") == ["trees/unread/day-2/a.csv"]
    fs.client.sync(tmp_path, name="intact")
    assert fs.glob("trees/intac?/day/*.csv") == ["trees/intact/day/a.csv"]
    with pytest.raises(OSError, match=r"lacks 'day/b\.csv'"):
        fs.glob("trees/unrea?/day/*.csv")


def test_tree_with_a_lost_file_or_root(fs, server, tmp_path):
    (tmp_path / "a").write_bytes(b"soon lost")
    for blob in (lumeofs.Digest.of(b"soon lost"), fs.client.sync(tmp_path, name="lossy")):
        server.remove_blob(blob)
        with pytest.raises(lumeofs.StorageError) as raised:
            fs.client.checkout("lossy", tmp_path / "out")
        assert raised.value.reason == "content_lost"
    with pytest.raises(OSError, match="lost"):
        fs.exists("trees/lossy/a")
    server.remove_tree("lossy")


@pytest.mark.parametrize("compression", [None, "gzip", "zip", "zstd"])
@pytest.mark.parametrize("mode", ["w", "wb"])
def test_failed_csv_is_not_published(fs, mode, compression):
    path = f"files/csv/{mode}-{compression}"

    def write(words, encoding="ascii"):
        with fs.open(path, mode, compression=compression, encoding=encoding) as file:
            pd.DataFrame({"word": words}).to_csv(file, mode=mode, encoding=encoding, chunksize=1)

    write(["old"])
    with pytest.raises(UnicodeEncodeError):
        write(["new", "é"])
    with pytest.raises(LookupError):
        write(["new"], "unknown")
    with fs.open(path, compression=compression) as file:
        assert list(pd.read_csv(file)["word"]) == ["old"]


@pytest.mark.parametrize("suffix", ["csv", "csv.gz", "zip"])
def test_failed_csv_at_a_url_is_not_published(storage_options, suffix):
    url = f"cairn://files/csv/url.{suffix}"

    def write(words):
        pd.DataFrame({"word": words}).to_csv(url, encoding="ascii", chunksize=1, storage_options=storage_options)

    write(["old"])
    with pytest.raises(UnicodeEncodeError):
        write(["new", "é"])
    assert list(pd.read_csv(url, storage_options=storage_options)["word"]) == ["old"]


@pytest.mark.parametrize("compression", [None, "gzip"])
def test_interrupted_block_is_not_published(fs, storage_options, compression):
    path = f"files/interrupted/{compression}"
    with pytest.raises(KeyboardInterrupt), fsspec.open(f"cairn://{path}", "w", compression, **storage_options) as file:
        file.write("half")
        raise KeyboardInterrupt
    assert not fs.exists(path)


def test_file_opened_by_an_exception_handler_is_published(fs, storage_options):
    def write(name, error=None):
        with fsspec.open(f"cairn://files/handler/{name}", "w", **storage_options) as file:
            file.write("report")
            if error is not None:
                raise error

    with pytest.raises(KeyError):
        try:
            raise KeyError
        except KeyError:
            write("except")
            with pytest.raises(ValueError):
                write("failed", ValueError())
            try:
                raise ValueError
            except ValueError:
                nested = fs.open("files/handler/nested", "wb")
            nested.close()
            raise
        finally:
            write("finally")
    assert fs.find("files/handler") == [f"files/handler/{name}" for name in ("except", "finally", "nested")]


def test_file_closed_by_a_handler_is_stored_or_fails(fs):
    def write(name, error):
        file = fs.open(f"files/closed/{name}", "wb")
        try:
            file.write(b"rows")
            raise error
        except type(error):
            file.close()

    write("ended", StopIteration())
    with pytest.raises(EOFError, match="was not stored"):
        write("failed", EOFError())
    assert fs.find("files/closed") == ["files/closed/ended"]


def test_exception_caught_inside_the_block_publishes_the_part(fs, storage_options):
    with (
        fsspec.open("cairn://files/caught", "w", encoding="ascii", **storage_options) as file,
        suppress(UnicodeEncodeError),
    ):
        file.write("part")
        file.write("é")
    assert fs.cat("files/caught") == b"part"


def test_failed_spool_is_not_published(fs, storage_options, monkeypatch, tmp_path):
    with (
        pytest.raises(OSError),
        fsspec.open("cairn://files/spool", "wb", **storage_options) as file,
        monkeypatch.context() as patch,
    ):
        patch.setattr("tempfile.tempdir", str(tmp_path / "absent"))
        file.write(bytes(PART_BYTES + file.blocksize))
    assert not fs.exists("files/spool")


def test_literal_name_wins_over_pattern(fs, tmp_path):
    fs.pipe({f"files/magic/{name}": name.encode() for name in ("r[1]", "r1", "d[1]/a", "d[1]/b", "d1/a")})
    assert fs.cat("files/magic/r[1]") == b"r[1]"
    assert fs.glob("files/magic/r[12]") == ["files/magic/r1"]
    assert fs.glob("trees/absent*/a") == []
    fs.get("files/magic/r[1]", str(tmp_path / "file"))
    fs.get("files/magic/d[1]", str(tmp_path), recursive=True)
    assert [(tmp_path / name).read_text() for name in ("file", "d[1]/a")] == ["r[1]", "d[1]/a"]
    fs.cp("files/magic/r[1]", "files/magic/copy")
    fs.mv("files/magic/d[1]/b", "files/magic/moved")
    fs.rm(["files/magic/r[1]", "files/magic/r[1]", "files/magic/d[1]/*"])
    assert fs.find("files/magic") == [f"files/magic/{name}" for name in ("copy", "d1/a", "moved", "r1")]


def test_written_files_are_listed(fs):
    fs.pipe({"files/join//b": b"b", "files/join/./d/a": b"a"})
    assert fs.find("files/join") == ["files/join/b", "files/join/d/a"]
    assert fs.cat("files/join//b") == b"b"
    for name, error in {"b/x/y": NotADirectoryError, "d": IsADirectoryError, "d/../c": OSError}.items():
        for write in (fs.touch, lambda path: fs.pipe(path, b""), lambda path: fs.cp_file("files/join/b", path)):
            with pytest.raises(error):
                write(f"files/join/{name}")
    fs.client.upload("join//b", b"exact")
    assert fs.cat("files/join//b") == b"exact"
    fs.rm("files/join", recursive=True)
    assert not fs.exists("files/join")


def test_rm_reports_what_it_did_not_delete(fs):
    fs.pipe({f"files/rm/{name}": b"" for name in ("a", "b", "d/c", "d2")})
    with pytest.raises(IsADirectoryError):
        fs.rm("files/rm")
    for recursive in (False, True):
        with pytest.raises(FileNotFoundError):
            fs.rm(["files/rm/a", "files/rm/missing"], recursive)
    fs.rm("files/rm/d", recursive=True)
    assert fs.find("files/rm") == ["files/rm/b", "files/rm/d2"]
    fs.touch("files/rm/d/c")
    fs.rm("files/rm", recursive=True, maxdepth=1)
    assert fs.find("files/rm") == ["files/rm/d/c"]


def test_versions(fs, storage_options):
    path = "files/versions.csv"
    for content in (b"first", b"the second"):
        fs.pipe(path, content)
    with fs.open(path, "r", version_id="1") as file:
        assert (file.read(), fs.cat(path, version=1), fs.info(path, version=1)["size"]) == ("first", b"first", 5)
    assert list(pd.read_csv(f"cairn://{path}", storage_options=storage_options | {"version": 1})) == ["first"]
    with pytest.raises(FileNotFoundError):
        fs.cat_file(path, version=3)
    for other, mode, version in [(path, "rb", 0), (path, "wb", 1), ("trees/a/b", "rb", 1)]:
        with pytest.raises(ValueError):
            fs.open(other, mode, version=version)
    with pytest.raises(PermissionError):
        fsspec.filesystem("cairn", version=1, **storage_options).rm(path)
    fs.cp(path, path, version=1)
    assert fs.cat(path) == b"first"


def test_unknown_options_get_a_warning(fs, storage_options):
    with pytest.warns(UserWarning, match="'endpoint'"):
        fsspec.filesystem("cairn", endpoint="other", **storage_options)
    with pytest.warns(UserWarning, match="'revision'"):
        fs.open("files/warned", "wb", revision=1).close()


def test_uploads_store_what_was_given(fs, client):
    file_id = client.upload("typed", iter([b"a"]), content_type="text/csv")
    assert client.get_file_info(file_id)["content_type"] == "text/csv"
    with pytest.raises(lumeofs.InvalidParameter):
        client.upload("refused", iter([b"a"]), content_type="text/csv\r\n\r\nb")
    for size in (10, 200):
        for content in (BytesIO(bytes(100)), iter([bytes(100)])):
            with pytest.raises(lumeofs.LumeoFSError):
                client.upload("refused", content, size=size)
    assert client.find_file("refused") is None
    sizeless = Path("/proc/sys/kernel/ostype")
    fs.put_file(sizeless, "files/sizeless")
    assert fs.cat("files/sizeless") == sizeless.read_bytes()
