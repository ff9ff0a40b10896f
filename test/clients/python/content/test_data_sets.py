"""Changing and reading one folder of a named tree."""

import json
from pathlib import Path

import pytest
from cairn import CairnError, Client, ClientConfig, Digest
from directories import read, write

CASES = json.loads((Path(__file__).parents[4] / "sdk/checkout-cases.json").read_bytes())


def refusal(code, call, *args, **options):
    with pytest.raises(CairnError) as raised:
        call(*args, **options)
    assert raised.value.error_code == code
    return raised.value


@pytest.mark.parametrize("operations", ["write", "read,write"])
def test_into_gives_the_tree_of_a_whole_sync(client, server, options, tmp_path, operations):
    name, others = (
        f"into-{len(operations)}",
        {f"{folder}/{i}": b"x" for folder in ("a", "d/1-", "z") for i in range(99)},
    )
    whole = write(tmp_path, others | {"d/1/old": b"old"})
    client.sync(whole, name=name)
    (whole / "d/1/old").rename(whole / "d/1/new")
    (whole / "d/1/link").symlink_to("../../a/0")
    (whole / "e").mkdir()
    token = server.cairn("token", "create", "--user", "root", "--allow", operations)
    with Client(ClientConfig(**options | {"token": token})) as job:
        job.sync(whole / "e", name=name, into="e")
        result = job.sync(whole / "d/1", name=name, into="d/1", message="why")
        refusal("invalid_argument", job.sync, whole / "d/1", name=name, into="shallow")
    latest, expected = next(client.iter_tree_versions(name)), client.sync(whole)
    assert (latest.tree, latest.version, latest.message) == (str(expected), 3, "why")
    may_read = "read" in operations
    assert (result in {Digest(expected.hash, expected.size)}) == may_read
    assert (result.named.version, result.named.removed_paths) == (3, ("d/1/old",) if may_read else ())


def test_a_version_is_restricted_and_reports_its_removals(client, tmp_path):
    client.sync(write(tmp_path / "1", {"a": b"", "b": b"", "d/c": b""}), name="guarded", expected_version=0)
    less = write(tmp_path / "2", {"a": b"", "d/c": b""})
    for restriction in ({"expected_version": 0}, {"max_removed": 0}):
        refusal("failed_precondition", client.sync, less, name="guarded", **restriction)
        refusal("failed_precondition", client.remove_path, "guarded", "d", **restriction)
        refusal("invalid_argument", client.sync, less, **restriction)
    for wrong in ({"into": ""}, {"into": "../a"}, {"message": "x" * 4097}):
        refusal("invalid_argument", client.sync, less, name="guarded", **wrong)
    assert client.sync(less, name="guarded", expected_version=1).named.removed_paths == ("b",)
    named = client.remove_path("guarded", "d", message="wrong", expected_version=2, max_removed=1)
    assert (named.version, named.message, named.removed, named.removed_paths) == (3, "wrong", 1, ("d/c",))


def test_a_sync_replaces_a_version_whose_nodes_are_lost(client, server, tmp_path):
    server.remove_blob(client.sync(write(tmp_path, {"lost version": b""}), name="repaired"))
    named = client.sync(write(tmp_path, {"b": b""}), name="repaired", message="again", expected_version=1).named
    assert (named.version, named.message) == (2, "again")
    # GC refuses to run while a version is unreadable.
    server.remove_tree("repaired")


def test_a_checkout_of_one_folder(client, proxy, tmp_path, caplog):
    others = {f"{folder}/{i}": b"x" for folder in ("a", "d/1-", "z") for i in range(500)}
    whole = write(tmp_path / "whole", others | {"d/1/a": b"1", "d/1/old": b""})
    (whole / "d/1/in").symlink_to("a")
    (whole / "d/1/out").symlink_to("../../a/0")
    client.sync(whole, name="folder", ignore=["/d/1/own"])
    proxy.reset()
    assert client.checkout("folder", tmp_path / "part", path="d/1") == ["a", "in", "old"]
    assert proxy.received < 25_000
    assert "'out', which leads out" in caplog.text
    (whole / "d/1/old").unlink()
    client.sync(write(whole, {"d/1/a": b"2"}), name="folder")
    part = write(tmp_path / "part", {"own": b""})
    client.checkout("folder", part, path="d/1", previous="folder@1", delete=True)
    assert read(part) == {"a": b"2", "in": b"2", "own": b""}
    client.checkout("folder", whole / "d/1", path="d/1", delete=True)
    assert (whole / "d/1/out").is_symlink()
    refusal("not_found", client.checkout, "folder", part, path="d/2", delete=True)
    refusal("invalid_argument", client.checkout, "folder", part, path="d/1/a", delete=True)


def test_the_history_of_a_path(client, tmp_path):
    many = {f"{folder}/{i}": b"x" for folder in ("d", "d-", "z") for i in range(300)}
    for files in (many, {"d/150": b"y"}, {"d-/299": b"y", "c": b"", "d0": b""}, {"d/new": b""}):
        client.sync(write(tmp_path, files), name="history")
    client.remove_path("history", "d/150")
    expected = {"d": [5, 4, 2, 1], "d/150": [5, 2, 1], "d/15": [1], "d-": [3, 1], "c": [3], "z": [1], "none": []}
    assert {
        path: [each.version for each in client.iter_tree_versions("history", path)] for path in expected
    } == expected


def test_the_history_blames_nobody_after_a_gap(client, server, tmp_path):
    for i, into in enumerate("abaca"):
        client.sync(write(tmp_path, {"file": b"%d" % i}), name="blame", into=into, message=into)
    server.remove_tree("blame@1")
    server.remove_tree("blame@3")
    changes = [(each.version, each.at_or_before, each.message) for each in client.iter_tree_versions("blame", "a")]
    assert changes == [(5, False, "a"), (4, True, ""), (2, True, "")]


@pytest.mark.parametrize("case", CASES["ignoreFiles"], ids=lambda case: case["name"])
def test_ignore_files(client, tmp_path, case):
    source = write(tmp_path / "source", {"a": b"", "b": b"", "d/c": b""})
    options = {"name": f"ignore {case['name']}", "ignore": case.get("ignore", [])}
    if "own" in case:
        write(source, {".cairnignore": case["own"].encode()})
    if "top" in case:
        client.sync(write(tmp_path / "top", {".cairnignore": case["top"].encode()}), name=options["name"])
        options["into"] = "f"
    if "error" in case:
        refusal(case["error"], client.sync, source, **options)
    else:
        entries = client.iter_tree(client.sync(source, **options), options.get("into", ""))
        assert [entry.path.removeprefix("f/") for entry in entries] == case["stored"]


def test_a_version_does_not_copy_the_ignore_file_which_must_be_text(client, tmp_path):
    named = client.sync(write(tmp_path, {".cairnignore": b"# own\n.env\n"}), name="recorded", ignore=["b"]).named
    assert named.omissions.patterns == ("b",)
    refusal("invalid_argument", client.sync, write(tmp_path, {".cairnignore": b"caf\xe9"}))
    refusal("too_large", client.sync, write(tmp_path, {".cairnignore": b"\n" * (2**20 + 1)}))


def test_a_previous_tree_that_is_gone_names_the_remedies(client, server, tmp_path):
    for content in (b"1", b"2"):
        client.sync(write(tmp_path / "source", {"a": content}), name="pruned")
    server.call("TreeService/PruneNamedTree", {"name": "pruned", "keepLast": 1})
    mirror = write(tmp_path / "mirror", {"a": b"1"})
    error = refusal("not_found", client.checkout, "pruned", mirror, previous="pruned@1")
    assert "previous tree pruned@1 is gone" in str(error) and "force=True" in str(error)
    assert client.checkout("pruned", mirror, force=True) == ["a"]
