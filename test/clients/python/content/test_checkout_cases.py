"""sdk/checkout-cases.json: every client leaves a directory in the same state."""

import json
import os
from base64 import b64encode
from contextlib import nullcontext
from pathlib import Path

import pytest
from cairn.trees.patterns import Patterns
from directories import paths_in
from lumeofs import Digest, LumeoFSError

CASES = json.loads((Path(__file__).parents[4] / "sdk/checkout-cases.json").read_bytes())


def create(root, entries):
    for name, entry in entries.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if entry == "directory":
            path.mkdir()
        elif entry.startswith("-> "):
            path.symlink_to(entry[3:])
        else:
            path.write_text(entry[4:])
            path.chmod(int(entry[:3], 8))
    return root


def with_paths(lines, root):
    return [line.replace("TARGET", os.path.relpath(root)).replace("ABSOLUTE", str(root)) for line in lines]


def describe(path):
    if path.is_symlink():
        return f"-> {os.readlink(path)}"
    if path.is_dir():
        return None if os.listdir(path) else "directory"
    return f"{path.stat().st_mode & 0o777:o} {path.read_text()}"


@pytest.mark.parametrize("case", CASES["patterns"], ids=lambda case: str(case["patterns"]))
def test_patterns(case):
    patterns, paths = Patterns(case["patterns"]), case["excluded"] + case["included"]
    assert [path for path in paths if patterns.match(path.rstrip("/"), path.endswith("/"))] == case["excluded"]


@pytest.mark.parametrize(
    ("case", "by_option"),
    [(case, False) for case in CASES["checkouts"]]
    + [(case, True) for case in CASES["checkouts"] if "previous" in case and "previousName" not in case],
    ids=lambda value: value["name"] if isinstance(value, dict) else "previous=" * value,
)
def test_checkout(client, server, tmp_path, caplog, case, by_option):
    name = None if "lost" in case else f"{case['name']} {by_option}"
    root, previous = create(tmp_path / "directory", case["before"]), None
    if "previous" in case:
        earlier = case.get("previousName", name)
        previous = client.sync(create(tmp_path / "previous", case["previous"]), name=earlier)
        if not by_option:
            client.checkout(earlier, tmp_path / "copy")
            (tmp_path / "copy/.cairn").rename(root / ".cairn")
            previous = None
    # A version that was complete never gets unread paths.
    source = create(tmp_path / "tree", case["tree"])
    tree = client.sync(source, name=None if "unread" in case else name, ignore=case.get("syncIgnore", ()))
    if "lost" in case:
        server.request("DELETE", f"/blobs/{Digest.of(case['lost'].encode()).hash.hex()}")
    if "skipped" in case:
        omissions = {"paths": case["skipped"], "unreadPaths": case.get("unread", []), "incomplete": True}
        version = {"name": name, "tree": b64encode(tree.hash).decode(), "omissions": omissions}
        server.request("POST", "/cairn.v1.TreeService/SetNamedTree", version)
    options = {key: case[key] for key in ("force", "delete", "export") if key in case}
    options["ignore"] = with_paths(case.get("ignore", ()), root)
    with pytest.raises(LumeoFSError) if "fails" in case else nullcontext():
        client.checkout(name or tree, root, previous=previous, delete_excluded="deleteExcluded" in case, **options)
    assert {str(path.relative_to(root)): describe(path) for path in paths_in(root) if describe(path)} == case["after"]
    assert "fails" in case or (root / ".cairn").exists() != ("export" in case)
    assert len(caplog.messages) == ("warning" in case)
    assert case.get("warning", "") in caplog.text


@pytest.mark.parametrize("lines", CASES["uploads"]["refused"] + CASES["uploads"]["accepted"], ids=str)
def test_upload(client, tmp_path, monkeypatch, lines):
    monkeypatch.setenv("HOME", str(create(tmp_path, CASES["uploads"]["directory"])))
    with pytest.raises(LumeoFSError, match="not exclude") if lines in CASES["uploads"]["refused"] else nullcontext():
        client.sync(tmp_path, ignore=with_paths(lines, tmp_path))


def test_keeps_what_a_function_excluded(client, tmp_path):
    create(tmp_path, {"a": "644 a", "Gr\udcfc\udcdfe/b": "644 b"})
    client.sync(tmp_path, name="by function", exclude=lambda path: path != "a")
    client.checkout("by function", tmp_path, delete=True)
    assert sorted(os.listdir(tmp_path)) == [".cairn", "Gr\udcfc\udcdfe", "a"]
