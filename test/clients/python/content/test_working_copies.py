"""A directory's base, and the syncs that it guards."""

import os
from itertools import count

import pytest
from cairn import CairnError, Client, ClientConfig
from cairn.trees.checkout_plan import CheckoutPlan
from directories import read, write


def reason_of(call, *args, **options):
    with pytest.raises(CairnError) as raised:
        call(*args, **options)
    return raised.value.reason or raised.value.error_code


@pytest.fixture
def name(request):
    return request.node.name


@pytest.fixture
def publish(client, tmp_path, name):
    """Stores the next version of the test's name from another directory."""
    numbers = count()
    return lambda files: client.sync(write(tmp_path / f"version {next(numbers)}", files), name=name, replace=True)


def test_two_edits_of_one_folder(client, server, options, proxy, tmp_path, name, publish):
    publish({"d/a": b"1", "d/b": b"1", "e/c": b"1"})
    ann, bob, eve, whole = (tmp_path / each for each in ("ann", "bob", "eve", "whole"))
    for directory, folder in ((ann, "d"), (bob, "d"), (eve, "e")):
        assert client.checkout(name, directory, path=folder).named.version == 1
    token = server.cairn("token", "create", "--user", "root", "--allow", "write")
    with Client(ClientConfig(**options | {"token": token})) as writer:
        writer.sync(write(eve, {"c": b"eve"}), name=name, into="e")
        for text in (b"first", b"ann"):
            writer.sync(write(ann, {"a": text}), name=name, into="d")
        for into in ("d", "e", None):
            proxy.reset()
            assert reason_of(writer.sync, write(bob, {"b": b"bob"}), name=name, into=into) == "unseen_changes"
            assert sum(path.endswith("EditNamedTree") for path in proxy.paths) == 1
    client.checkout(name, whole)
    assert read(whole) == {"d/a": b"ann", "d/b": b"1", "e/c": b"eve"}
    client.sync(bob, name=name, into="d", replace=True)
    client.checkout(name, whole)
    assert read(whole) == {"d/a": b"1", "d/b": b"bob", "e/c": b"eve"}


def test_a_whole_sync_neither_drops_an_edit_nor_shrinks(client, tmp_path, name):
    client.sync(job := write(tmp_path / "job", {"a": b"1"}), name=name)
    client.sync(write(tmp_path / "part", {"b": b"1"}), name=name, into="d")
    assert reason_of(client.sync, job, name=name) == "unseen_changes"
    # A directory that has stored an equal version has seen the edit.
    client.sync(write(job, {"d/b": b"1"}), name=name)
    client.sync(write(job, {"a": b"2"}), name=name)
    for path in ("a", "d/b"):
        (job / path).unlink()
    assert reason_of(client.sync, job, name=name) == "shrinks"
    assert reason_of(client.sync, job, name=name, replace="false") == "invalid_argument"
    assert client.sync(job, name=name, replace=True).named.file_bytes == 0


def test_an_interrupted_checkout_leaves_no_local_edits(client, tmp_path, monkeypatch, name, publish):
    publish({"a": b"1", "gone": b"1"})
    client.checkout(name, copy := tmp_path / "copy")
    publish({"a": b"2", "new": b"2"})
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
        patch.setattr(CheckoutPlan, "finish", lambda _: 1 / 0)
        client.checkout(name, copy)
    assert read(copy) == {"a": b"2", "gone": b"1", "new": b"2"}
    assert reason_of(client.sync, copy, name=name) == "unseen_changes"
    publish({"a": b"3"})
    client.checkout(name, copy)
    assert read(copy) == {"a": b"3"}


def test_the_only_copy_of_a_lost_version_stays(client, server, tmp_path, name, publish):
    publish({"a": b"1"})
    client.sync(copy := write(tmp_path / "copy", {"a": b"1", "only": b"copy"}), name=name)
    server.remove_tree(f"{name}@2")
    client.checkout(name, copy)
    assert read(copy) == {"a": b"1", "only": b"copy"}


def test_a_checkout_preserves_what_the_sync_of_the_directory_left_out(client, tmp_path, name, publish):
    copy = write(tmp_path / "copy", {"a": b"1", ".env": b"secret", "own": b"mine"})
    client.sync(copy, ignore=[".env"], exclude=lambda path: path == "own")
    publish({"b": b"1"})
    client.checkout(name, copy, delete=True)
    assert read(copy) == {"b": b"1", ".env": b"secret", "own": b"mine"}


def test_a_folder_that_was_renamed_in_case_stays_on_a_disk_that_ignores_case(
    client, tmp_path, monkeypatch, name, publish
):
    publish({"Data/same": b"1", "Data/changed": b"1", "Data/gone": b"1"})
    client.checkout(name, copy := tmp_path / "copy")
    publish({"data/same": b"1", "data/changed": b"2"})
    for function in ("open", "lstat", "mkdir"):
        real = getattr(os, function)
        monkeypatch.setattr(
            os, function, lambda path, *args, real=real, **more: real("Data" if path == "data" else path, *args, **more)
        )
    client.checkout(name, copy)
    assert read(copy) == {"Data/same": b"1", "Data/changed": b"2"}


def test_a_sync_succeeds_without_its_record_but_not_with_a_damaged_one(client, tmp_path, caplog, name):
    client.sync(write(tmp_path / "blocked", {".cairn": b"a file"}), name=name)
    assert "cannot record" in caplog.text
    damaged = write(tmp_path / "damaged", {".cairn/base": b'{"format":2,"folder":""}\n', "a": b""})
    assert reason_of(client.sync, damaged, name=name) == "failed_precondition"


def test_a_named_sync_and_link_options_need_a_current_server(client, proxy, tmp_path, name):
    for response in ((200, "application/proto", b"\x08\x01"), (501, "application/json", b'{"code":"unimplemented"}')):
        proxy.replacements["GetTime"] = response
        client.sync(tmp_path)
        assert reason_of(client.sync, tmp_path, name=name) == "old_server"
        for link in (lambda: client.link_file("a", inline=True), lambda: client.link_upload_file("a", 1)):
            proxy.replacements["GetTime"] = response
            assert reason_of(link) == "old_server"
    proxy.reset()
    for _ in range(2):
        client.sync(tmp_path, name=name)
    assert sum(path.endswith("GetTime") for path in proxy.paths) == 1
