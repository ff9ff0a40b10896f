"""The rows of docs/reference/differences.md that name the Python client."""

import time
from pathlib import Path
from random import Random

import fsspec
import pytest
from cairn import CairnError
from lumeofs import Client, ClientConfig

PAGE = Path(__file__).parents[4] / "docs/reference/differences.md"


def promised(situation, route):
    rows = [line[2:-2].replace("`", "").split(" | ") for line in PAGE.read_text().splitlines()]
    return next(row[2] for row in rows if len(row) == 4 and row[0] == situation and route in row[1].split(", "))


def create_token(server, operations, seconds=0):
    grants = [{"namespace": "differences", "operations": [f"OPERATION_{each}" for each in operations]}]
    return server.call("AccountService/CreateScopedToken", {"grants": grants, "expiresIn": seconds})["accessToken"]


def test_put_needs_read(server, storage_options, proxy, tmp_path):
    (tmp_path / "a").write_bytes(b"a")
    fs = fsspec.filesystem("cairn", **storage_options | {"token": create_token(server, ["WRITE"])})
    fs.pipe("files/differences/piped", b"a")
    with pytest.raises(PermissionError) as raised:
        fs.put(str(tmp_path / "a"), "files/differences/put")
    assert raised.value.__cause__.error_code == promised("write only", "fsspec's put")


def test_upload_outlasts_its_token(server, options, proxy):
    seconds = 2
    token = create_token(server, ["READ", "WRITE"], seconds)
    proxy.delay = lambda _: time.sleep(seconds + 1) if len(proxy.paths) > 1 else None
    with Client(ClientConfig(**options | {"token": token})) as client, pytest.raises(CairnError) as raised:
        client.upload("differences/large", Random("expiry").randbytes(2_000_000))
    assert raised.value.error_code == promised("expiry", "Python's upload")
