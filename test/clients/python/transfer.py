"""
Transfers files with one client. With a flag, it only uploads.

transfer.py [--async | --fsspec] TARGET_AS_JSON
    [put|batch|get NAME PATH | sync|checkout NAME[#FOLDER] PATH | cp NAME NEW_NAME | like BASE PATH]...
"""

import asyncio
import json
import sys
from pathlib import Path

import cairn

arguments = sys.argv[1:]
flag = arguments.pop(0) if arguments[0].startswith("--") else None
target = json.loads(arguments[0])
steps = list(zip(arguments[1::3], arguments[2::3], arguments[3::3]))
settings = {"retry_interval": 0.001, "timeout": target.get("timeoutMilliseconds", 30_000) / 1000}
if "token" in target:
    settings["token"] = target["token"]
if_exists = target.get("ifExists", "version")


def upload(client, action, name, path):
    if action == "batch":
        return client.upload_batch([(name, Path(path))], if_exists=if_exists)
    return client.upload(name, Path(path), if_exists=if_exists, if_match=target.get("ifMatch"))


def check(result):
    if isinstance(result[0], cairn.CairnError):
        raise result[0]


def with_client():
    with cairn.connect(target["url"], **settings) as client:
        for action, name, path in steps:
            tree, _, folder = name.partition("#")
            if action in ("put", "batch"):
                check(upload(client, action, name, path))
            elif action == "sync":
                guards = {"replace": target.get("replace", False), "expected_version": target.get("expectedVersion")}
                print(client.sync(path, name=tree, into=folder or None, **guards).named.version)
            elif action == "checkout":
                flags = {flag: target.get(flag, False) for flag in ("force", "delete")}
                client.checkout(tree, path, path=folder or None, **flags)
            elif action == "like":
                client.put(Path(path), like=name)
            elif action == "cp":
                client.copy(name, path, if_exists="fail")
            else:
                with open(path, "wb") as file:
                    client.download(name, to=file)


async def with_async_client():
    async with cairn.connect_async(target["url"], **settings) as client:
        for step in steps:
            check(await upload(client, *step))


def with_fsspec():
    import fsspec

    fs = fsspec.filesystem("cairn", server=target["url"], **settings)
    for _, name, path in steps:
        callback = fsspec.Callback(hooks={"print": lambda size, value: print(value)})
        try:
            fs.put_file(path, f"files/{name}", callback, mode="create" if if_exists == "fail" else "overwrite")
        except FileExistsError as error:
            sys.exit(f"already_exists: {error}")
        except OSError as error:
            raise (error.__cause__ or error) from None


try:
    {None: with_client, "--async": lambda: asyncio.run(with_async_client()), "--fsspec": with_fsspec}[flag]()
except cairn.CairnError as error:
    sys.exit(f"{error.error_code}: {error}")
