"""The entry point `cairn`, and the LumeoFS names over it."""

import asyncio
import importlib
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import get_args

import cairn
import fsspec
import lumeofs
import pytest

REFERENCE = (Path(__file__).parents[4] / "docs/reference/errors.md").read_text()
STATUSES = dict(re.findall(r"^\| `(\w+)` \|.*\| (\d{3}) \| `", REFERENCE, re.MULTILINE))


@pytest.fixture
def connected(server, proxy, monkeypatch):
    monkeypatch.setenv("CAIRN_SERVER", proxy.url)
    monkeypatch.setenv("CAIRN_TOKEN", server.token)
    with cairn.connect(timeout=240, retry_count=0) as client:
        yield client


def code_of(call, *args, **options):
    with pytest.raises(cairn.CairnError) as caught:
        call(*args, **options)
    return caught.value.error_code


def test_names_stand_for_ids(connected, client):
    for content in (b"one", b"two"):
        file_id = connected.upload("by/name", content)
    assert code_of(client.delete, "by/name") == "not_found"
    assert connected.download("by/name") == connected.download(file_id) == b"two"
    assert connected.restore_version("by/name", 1) == connected.get_file_info("by/name")
    assert list(connected.iter_versions("by/name")) == connected.list_versions("by/name")
    assert code_of(connected.delete, "by/nam") == "not_found"
    connected.delete("by/name")
    assert code_of(connected.download, file_id) == "not_found"


def test_arguments_override_the_environment(connected, server, proxy):
    async def list_files(**options):
        async with cairn.connect_async(f"{server.url}, {server.url}", timeout=240, **options) as client:
            await client.list_files()

    asyncio.run(list_files())
    for options in ({"token": None}, {"username": "absent", "password": "wrong"}):
        assert code_of(asyncio.run, list_files(**options)) == "unauthenticated"
    assert proxy.paths == []


def test_codes_of_the_reference(connected, proxy):
    assert list(get_args(cairn.ErrorCode)) == list(STATUSES)
    numbered = [("conflict", 3001), ("no_space", 4003), ("storage", 4003), ("too_large", 1001), ("overloaded", 3001)]
    for code, sent in [*zip(STATUSES, STATUSES), *numbered, ("conflict", "aborted"), ("corrupt", "data_loss")]:
        body = json.dumps({"code": sent, "message": ""}).encode()
        proxy.replacements["info"] = (int(STATUSES[code]), "application/json", body)
        assert code_of(connected.get_file_info, f"f_{16 * '0'}") == code


def test_codes_of_files(connected, proxy):
    connected.upload("codes", b"content")
    assert code_of(connected.upload, "codes", b"", if_exists="fail") == "already_exists"
    assert code_of(connected.download, "codes", start=100) == "out_of_range"
    proxy.flip("/files/codes")
    assert code_of(connected.download, "codes") == "corrupt"


def test_lumeofs_has_the_same_classes_but_no_modules():
    assert lumeofs.LumeoFSError is cairn.CairnError
    assert lumeofs.Client is cairn.Client
    subprocess.run([sys.executable, "-c", "import sys, lumeofs; assert 'fsspec' not in sys.modules"], check=True)
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("lumeofs.errors")


def test_the_file_system_refuses_master_addrs(options):
    with pytest.raises(cairn.CairnError, match="pass server"):
        fsspec.filesystem("cairn", **options)
