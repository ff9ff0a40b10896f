"""Blobs, files by name, links and accounts."""

import asyncio
import struct
from random import Random

import cairn
import httpx
import lumeofs
import pytest
from cairn.formats import subtree_hashes
from lumeofs import AsyncClient, Client, ClientConfig, Digest
from proxy import flipped

MIB = 2**20


@pytest.mark.parametrize("size", [0, 1, 16384, 16385, 17408, 49152, 300_001])
def test_blobs_and_ranges(client, size):
    data = Random(size).randbytes(size)
    digest = client.put(iter([data[:7], data[7:]]))
    assert digest == Digest.of(data) == client.stat(str(digest))
    assert client.get(str(digest)) == b"".join(client.get_stream(digest)) == data
    assert client.get(f"{digest} {size}") == data
    for start, length in [(0, 1), (3, 0), (16383, 2), (16384, None), (size, 1), (size + 99_999, 5)]:
        assert client.get(digest, start=start, length=length) == data[start:][:length]


@pytest.mark.parametrize("numpy_inputs_min", [1, 2**30], ids=["numpy", "integers"])
def test_long_range(client, monkeypatch, numpy_inputs_min):
    monkeypatch.setattr(subtree_hashes, "NUMPY_INPUTS_MIN", numpy_inputs_min)
    data = Random("long").randbytes(4 * MIB + 70_001)
    assert client.get(client.put(data), start=20_000) == data[20_000:]


def test_batches(client, proxy):
    blobs = [b"batch %d" % i for i in range(1100)] + [Random(i).randbytes(30_000 * i) for i in range(11)] * 3
    first, second = map(Digest.of, blobs[:2])
    assert client.find_missing([first, str(second), first]) == [first, str(second)]
    digests = client.put_many(blobs)
    assert client.find_missing([*digests, str(second)]) == []
    assert list(client.get_many([str(first), *digests[1:]])) == blobs
    assert set(client.iter_blobs()) >= {digest for digest in digests if digest.size}
    proxy.reset()
    client.put_many(blobs)
    assert proxy.sent < 50 * len(blobs)


def test_missing_and_invalid(client):
    absent = Digest.of(b"never stored")
    assert client.stat(absent) is None
    for digests in ([absent], [str(absent)], [client.put(b"stored"), absent]):
        with pytest.raises(lumeofs.FileNotFound):
            list(client.get_many(digests))
    for call in (lambda: client.get("abc"), lambda: client.get(absent, start=-1), lambda: client.put("text")):
        with pytest.raises(lumeofs.InvalidParameter):
            call()


def test_damaged_responses(client, proxy):
    large, small = client.put_many([Random("damage").randbytes(100_000), b"small"])
    proxy.flip("/")
    for call in (
        lambda: client.get(large),
        lambda: client.get(large, start=1),
        lambda: list(client.get_many([large, small])),
    ):
        with pytest.raises(lumeofs.StorageError):
            call()
    # The size, the unused half of each of three parents, and the data.
    for at in (2, 50, 114, 178, 5000):
        proxy.alter = lambda path, body, at=at: flipped(body, at)
        with pytest.raises(lumeofs.StorageError):
            client.get(large, start=5, length=5)


def test_interrupted_download_resumes(client, proxy):
    data = Random("resume").randbytes(MIB)
    digest = client.put(data)
    proxy.alter = lambda path, body: body[:100_000]
    assert client.get(digest) == data


def test_retries_and_failover(server, proxy, options):
    end = b'{"error": {"code": "unavailable"}, "metadata": {"cairn-error": ["no_node"]}}'
    proxy.replacements["FindMissing"] = (429, "application/json", b'{"code": "overloaded"}')
    proxy.replacements["Assemble"] = (200, "application/connect+proto", struct.pack(">BI", 2, len(end)) + end)
    with Client(ClientConfig(**options | {"master_addrs": [proxy.url, server.url], "compression": True})) as client:
        assert client.get(client.put(b"failover" * MIB)) == b"failover" * MIB
    assert proxy.replacements == {}


def test_login_page_is_no_acknowledgment(client, proxy):
    proxy.replacements["FindMissing"] = (200, "text/html", b"")
    with pytest.raises(lumeofs.NetworkError):
        client.put_many([b"behind a login page"])


def test_compression(proxy, options):
    blobs = [b"short text " * 10_000, b"long text " * 300_000]
    with Client(ClientConfig(**options | {"compression": True})) as client:
        assert list(client.get_many(client.put_many(blobs))) == blobs
    assert proxy.sent < 10_000


@pytest.mark.parametrize("kind", ["blob", "file"])
def test_small_edit_sends_little(client, proxy, tmp_path, kind):
    old = Random(kind).randbytes(8 * MIB)
    new = old[:MIB] + b"inserted" + old[MIB : 5 * MIB] + old[5 * MIB + 100 :]
    path = tmp_path / "image"
    store = {
        "blob": lambda: client.put(path, like=Digest.of(old)),
        "file": lambda: client.upload("edited", path, delta=True),
    }[kind]
    for data in (old, new):
        path.write_bytes(data)
        proxy.reset()
        store()
    assert proxy.sent + proxy.received < 0.03 * len(new)
    assert (client.download_by_name("edited") if kind == "file" else client.get(Digest.of(new))) == new


def test_unrelated_version_is_sent_whole(client, tmp_path):
    for seed in "ab":
        (tmp_path / seed).write_bytes(Random(seed).randbytes(400_000))
        assert (
            client.download(client.upload("unrelated", tmp_path / seed, delta=True)) == (tmp_path / seed).read_bytes()
        )


def test_files_by_name(client):
    names = [f"listed/{i:03} +&é" for i in range(105)]
    ids = client.upload_batch([(name, b"x") for name in names])
    assert client.find_file(names[3])["file_id"] == ids[3]
    assert client.find_file("listed/") is None
    files = client.iter_files("listed/")
    client.delete(next(files)["file_id"])
    assert [file["file_name"] for file in files] == names[1:]
    with pytest.raises(lumeofs.FileNotFound):
        client.download_by_name(names[0])
    client.upload_batch([(names[1], b"%d" % i) for i in range(101)])
    assert [info["version"] for info in client.iter_versions(ids[1])] == list(range(102, 0, -1))


def test_links(client, tmp_path):
    (tmp_path / "a").write_bytes(b"linked")
    digest = Digest.of(b"linked")
    with httpx.Client(timeout=None) as http:
        assert http.put(client.link_upload(digest).url, content=b"linked").status_code == 201
        client.upload("linked", b"linked")
        trees = [client.link_tree(tree).url + "a" for tree in (client.sync(tmp_path, name="linked"), "linked")]
        for url in (client.link_blob(digest).url, client.link_file("linked").url, *trees):
            assert http.get(url).content == b"linked"


def test_file_link_options(client):
    with httpx.Client(timeout=None) as http:
        url = client.link_upload_file("sent", 2, content_type="a/b").url
        assert [http.put(url, content=body).status_code for body in (b"abc", b"ab", b"a")] == [413, 201, 409]
        headers = http.get(client.link_file("sent", inline=True, stable_for=60).url).headers
        assert headers["content-type"] == "a/b"
        assert "max-age" in headers["cache-control"]
        assert "b.png" in http.get(client.link_file("sent", download_as="b.png").url).headers["content-disposition"]


def test_copy_of_a_version(client):
    file_id = client.upload("original", b"one", content_type="a/b")
    client.upload("original", b"two")
    assert client.copy(file_id, "copied", version=1)["content_type"] == "a/b"
    for code, options in {"already_exists": {"if_exists": "fail"}, "failed_precondition": {"if_match": "x"}}.items():
        with pytest.raises(cairn.CairnError) as refusal:
            client.copy(file_id, "copied", **options)
        assert refusal.value.error_code == code
    assert client.download_by_name("copied") == b"one"


def test_accounts(server, proxy, options, tmp_path):
    with Client(ClientConfig(**options | {"token": None})) as anonymous, pytest.raises(lumeofs.AuthenticationFailed):
        anonymous.put(b"anonymous")
    server.cairn("user", "add", "ann", "--namespace", "team")
    (tmp_path / "a").write_bytes(Random("ann").randbytes(MIB))
    with Client(ClientConfig(**options | {"token": None, "username": "ann", "password": server.password})) as ann:
        ann.sync(tmp_path, name="team/site")
        assert ann.checkout("team/site", tmp_path / "copy") == ["a"]
        with pytest.raises(lumeofs.PermissionDenied):
            ann.sync(tmp_path, name="other/site")


def test_async_client(server, options, tmp_path):
    data = Random("async").randbytes(MIB)
    (tmp_path / "large").write_bytes(data)
    (tmp_path / "small").write_bytes(b"async")

    async def main():
        async with AsyncClient(ClientConfig(**options | {"master_addrs": [server.url]})) as client:
            await client.sync(tmp_path, name="async")
            assert await client.checkout("async", tmp_path / "copy") == ["large", "small"]
            assert await client.get(await client.put(data + b"end", like=Digest.of(data)), start=MIB) == b"end"

    asyncio.run(main())
    assert (tmp_path / "copy/large").read_bytes() == data
