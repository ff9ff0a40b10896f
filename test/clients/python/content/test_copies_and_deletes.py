"""What a copy keeps, and what a delete leaves."""

import pytest


def test_copy_keeps_s3_headers(client, server):
    manifest = client.get_file_info(client.upload("headers/source", b"a"))["manifest"]
    headers = {"x-amz-meta-a": "1"}
    stored = {"file_name": "headers/object", "manifest": manifest, "s3_headers": headers}
    server.request("POST", "/api/v1/files/stored", stored)
    assert client.get_file_info(client.copy("headers/object", "headers/copy")["file_id"])["s3_headers"] == headers


@pytest.mark.parametrize("purge", [False, True])
def test_delete_leaves_a_deleted_file_unless_it_purges(client, server, purge):
    name = f"purge/{purge}"
    for content in (b"first", b"second"):
        client.upload(name, content)
    client.delete(name, purge=purge)
    assert (name.encode() in server.request("GET", "/api/v1/deleted-files?prefix=purge/")) != purge
