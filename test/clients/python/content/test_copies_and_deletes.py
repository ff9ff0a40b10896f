"""What a copy keeps, and what a delete leaves."""

import json

import pytest


def test_copy_keeps_s3_headers(client, server):
    manifest = client.get_file_info(client.upload("headers/source", b"a"))["manifest"]
    headers = {"x-amz-meta-a": "1"}
    stored = {"file_name": "headers/object", "manifest": manifest, "s3_headers": headers}
    file_id = json.loads(server.request("POST", "/api/v1/files/stored", stored))["data"]["file_id"]
    assert client.get_file_info(client.copy(file_id, "headers/copy")["file_id"])["s3_headers"] == headers


@pytest.mark.parametrize("purge", [False, True])
def test_delete_leaves_a_deleted_file_unless_it_purges(client, server, purge):
    name = f"purge/{purge}"
    client.upload(name, b"first")
    client.delete(client.upload(name, b"second"), purge=purge)
    assert (name.encode() in server.request("GET", "/api/v1/deleted-files?prefix=purge/")) != purge


def test_a_batch_yields_no_file_that_it_cannot_verify(client, proxy):
    file_id = client.upload("unverifiable", b"one")
    proxy.alter = lambda _, body: body.replace(b"ETag:", b"Else:", 1)
    first, second = client.download_batch([file_id, file_id])
    assert (first.content, first.error.error_code, second.content) == (b"", "corrupt", b"one")
