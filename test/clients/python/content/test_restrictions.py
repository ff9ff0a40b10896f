"""An argument that narrows a change is obeyed or refused."""

from random import Random

import fsspec
import pytest
from cairn import CairnError, Client, ClientConfig

CONTENT = Random("restrictions").randbytes(600_000)

CHANGES = {
    "delta": lambda client, name, _, tag: client.upload(name, CONTENT, delta=True, if_match=tag),
    "resume": lambda client, name, _, tag: client.upload(name, CONTENT, resume=True, if_match=tag),
    "stream": lambda client, name, _, tag: client.upload(name, iter([b"a"]), size=1, if_match=tag),
    "copy": lambda client, name, file_id, tag: client.copy(file_id, name, version=1, if_match=tag),
    "delete": lambda client, _, file_id, tag: client.delete(file_id, if_match=tag),
}


@pytest.mark.parametrize("kind", CHANGES)
def test_if_match(client, proxy, kind):
    name = f"if-match/{kind}"
    stale, latest = (client.get_file_info(client.upload(name, content)) for content in (b"old", CONTENT))

    def code_for(tag):
        with pytest.raises(CairnError) as raised:
            CHANGES[kind](client, name, latest["file_id"], tag)
        return raised.value.error_code

    for release in ("0.9.0", "0.11.0"):
        proxy.replacements["openapi.json"] = (200, "application/json", b'{"info":{"version":"%b"}}' % release.encode())
        with pytest.raises(CairnError, match=f"0.12.0.*{release}: upgrade") as raised:
            CHANGES[kind](client, name, latest["file_id"], latest["manifest"])
        assert (raised.value.error_code, raised.value.reason) == ("unimplemented", "old_server")
    proxy.replacements["openapi.json"] = (404, "application/json", b'{"code":1002,"message":""}')
    assert code_for(latest["manifest"]) == "unimplemented"
    assert code_for(stale["manifest"]) == "failed_precondition"
    assert code_for("") == "invalid_argument"
    assert client.get_file_info(latest["file_id"]) == latest
    assert name not in [session.file_name for session in client.list_upload_sessions()]
    CHANGES[kind](client, name, latest["file_id"], f'W/"{latest["manifest"]}"')
    assert proxy.paths.count("/api/v1/openapi.json") == 4


def test_a_narrow_token_can_check_the_release(options, server):
    token = server.cairn("token", "create", "--user", "root", "--namespace", "narrow", "--allow", "read,write")
    with Client(ClientConfig(**options | {"token": token})) as client:
        client.upload("narrow/a", b"a")
        client.upload("narrow/a", b"b", if_match="*")


def test_if_match_with_a_path_or_a_stream_of_unknown_size(client, tmp_path):
    (tmp_path / "a").write_bytes(b"a")
    for content, code in ((tmp_path / "a", "failed_precondition"), (iter([b"a"]), "invalid_argument")):
        with pytest.raises(CairnError) as raised:
            client.upload("if-match/missing", content, if_match="*")
        assert raised.value.error_code == code


A, B = "files/restricted/a", "files/restricted/b"


@pytest.mark.filterwarnings("ignore:cairn")
@pytest.mark.parametrize(
    "call",
    [
        lambda fs, _: fs.pipe(A, b"new", if_exists="fail"),
        lambda fs, _: fs.pipe(A, b"new", mode="append"),
        lambda fs, _: fs.pipe({A: b"new", B: b"new"}, dry_run=True),
        lambda fs, _: fs.open(A, "w", IfMatch="tag"),
        lambda fs, _: fsspec.open(f"cairn://{A}", "wb", if_match="tag", **fs.storage_options).open(),
        lambda fs, local: fs.put(local, A, overwrite=False),
        lambda fs, local: fs.get(A, local, overwrite=False),
        lambda fs, _: fs.cp(A, B, mode="create"),
        lambda fs, _: fs.mv(A, B, version=1),
    ],
)
def test_file_system_refuses(fs, tmp_path, call):
    fs.pipe({A: b"a", B: b"b"})
    (tmp_path / "local").write_bytes(b"mine")
    with pytest.raises(ValueError, match="does not support"):
        call(fs, str(tmp_path / "local"))
    assert (fs.cat(A), fs.cat(B), (tmp_path / "local").read_bytes()) == (b"a", b"b", b"mine")
