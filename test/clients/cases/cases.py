"""
Reads the shared cases from standard input, runs their steps, and prints the results of the Python client.

With `--async`, uses the asyncio client.
"""

import asyncio
import hashlib
import inspect
import json
import sys
import tempfile
from pathlib import Path

from lumeofs import AsyncClient, AsyncUploadSession, Client, ClientConfig, LumeoFSError


class Blocking:
    """Runs each call of an asynchronous object to completion on an event loop."""

    def __init__(self, waiting, loop):
        self._waiting = waiting
        self._loop = loop

    def __getattr__(self, name):
        value = getattr(self._waiting, name)
        if not callable(value):
            return value
        return lambda *args, **named: self._seen(self._loop.run_until_complete(self._end(value(*args, **named))))

    def close(self):
        self._loop.run_until_complete(self._waiting.close())
        self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        self._loop.close()

    async def _end(self, result):
        return [each async for each in result] if inspect.isasyncgen(result) else await result

    def _seen(self, result):
        if isinstance(result, list):
            return [self._seen(each) for each in result]
        return Blocking(result, self._loop) if isinstance(result, AsyncUploadSession) else result


def open_client(config):
    if "--async" not in sys.argv:
        return Client(config)
    return Blocking(AsyncClient(config), asyncio.new_event_loop())


class Steps:
    def __init__(self, client):
        self.client = client
        self.named = {}

    def upload(self, name, content, ifExists="version", ifMatch=None):
        manifest = ifMatch and self.client.get_file_info(self.named[ifMatch])["manifest"]
        return self.client.upload(name, content_of(content), if_exists=ifExists, if_match=manifest)

    def resume(self, name, content):
        return self.client.upload(name, content_of(content), resume=True)

    def uploadFile(self, name, path):
        with open(path, "rb") as file:
            return self.client.upload(name, file)

    def sync(self, name, content):
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "a.txt").write_bytes(content_of(content))
            self.client.sync(directory, name=name or None)

    def downloadFile(self, file, path):
        with open(path, "wb") as target:
            target.writelines(self.client.download_stream(self.named[file]))

    def download(self, file, **part):
        return shown(self.client.download(self.named[file], **part))

    def info(self, file):
        info = self.client.get_file_info(self.named[file])
        return [info[field] for field in ("file_name", "file_size", "version", "chunk_count")]

    def list(self, prefix, page=1, pageSize=20):
        return [file["file_name"] for file in self.client.list_files(prefix, page, pageSize)]

    def versions(self, file):
        return [version["version"] for version in self.client.list_versions(self.named[file])]

    def restore(self, file, version):
        return self.client.restore_version(self.named[file], version)["version"]

    def delete(self, file):
        self.client.delete(self.named.get(file, file))

    def begin(self, name, size, chunkSize=None):
        return self.client.create_upload_session(name, size, chunk_size=chunkSize)

    def find(self, name):
        return next(each for each in self.client.list_upload_sessions() if each.file_name == name)

    def chunk(self, session, content):
        self.named[session].upload_chunk(content_of(content))
        return self.named[session].uploaded_size

    def complete(self, session):
        return self.named[session].complete()

    def abort(self, session):
        self.named[session].abort()

    def sessions(self):
        return [[each.file_name, each.file_size, each.uploaded_size] for each in self.client.list_upload_sessions()]

    def uploadBatch(self, files):
        return self.client.upload_batch([(file["name"], content_of(file["content"])) for file in files])

    def downloadBatch(self, files):
        found = self.client.download_batch([self.named.get(file, file) for file in files])
        return [shown(file.content) if file.error is None else file.error.code for file in found]


def content_of(given):
    return given.encode() if isinstance(given, str) else given["repeat"].encode() * given["times"]


def shown(content):
    return content.decode() if len(content) <= 100 else f"{len(content)} {hashlib.sha256(content).hexdigest()}"


def seen(steps, step):
    names = step.get("as")
    arguments = {name: value for name, value in step.items() if name not in ("do", "as")}
    try:
        result = getattr(steps, step["do"])(**arguments)
    except LumeoFSError as error:
        return {"error": error.code}
    if step["do"] == "uploadBatch":
        steps.named.update(zip(names or [], result))
        return [each.code if isinstance(each, LumeoFSError) else "stored" for each in result]
    if step["do"] in ("upload", "uploadFile", "resume", "begin", "find", "complete"):
        steps.named[names] = result
        return None
    return result


def run(case):
    options = case.get("options", {})
    config = ClientConfig(
        case["addresses"],
        retry_interval=0.2,
        compression=options.get("compression", False),
        enable_cache=options.get("cache", False),
        max_connections=options.get("maxConnections", 16),
        username=options.get("username"),
        password=options.get("password"),
        token=options.get("token"),
        ca=options.get("ca"),
    )
    client = open_client(config)
    steps = Steps(client)
    saw = [seen(steps, step) for step in case["steps"]]
    client.close()
    return saw


print(json.dumps([run(case) for case in json.load(sys.stdin)]))
