"""Tests input types and fork, which only Python has. Takes the address of a server, and prints the checks that passed."""

import array
import asyncio
import io
import multiprocessing
import os
import sys
import tempfile
from pathlib import Path

from lumeofs import AsyncClient, Client, ClientConfig, InvalidParameter, NetworkError

config = ClientConfig([sys.argv[1]], enable_cache=True)
client = Client(config)
fork = multiprocessing.get_context("fork")


def upload_in_batch(name, content):
    [result] = client.upload_batch([(name, content)])
    return result


def converts_content():
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "a")
        path.write_bytes(b"abcd")
        forms = [
            lambda: path,
            lambda: array.array("H", b"abcd"),
            lambda: memoryview(b"a-b-c-d-")[::2],
            lambda: [bytearray(b"ab"), array.array("H", b"cd")],
        ]
        for make in forms:
            for upload in (client.upload, upload_in_batch, lambda name, content: client.upload(name, content, size=4)):
                assert client.download(upload("converted", make())) == b"abcd", make()


def reads_files_that_claim_no_size():
    class Sizeless(io.BytesIO):
        def seek(self, offset, whence=0):
            return super().seek(0 if whence == 2 else offset)

    assert client.download(client.upload("sizeless", Sizeless(b"abcd"))) == b"abcd"


def refuses_by_name():
    wrong = ["text", "", 5, None, {}, [1, 2], ["text"], io.StringIO("text"), Path("/no/such/file")]
    wrong.append(io.BufferedWriter(io.BytesIO()))
    calls = [("content", upload, "wrong", each) for each in wrong for upload in (client.upload, upload_in_batch)]
    calls += [
        ("file_name", upload, each, b"")
        for each in (Path("wrong"), "\udce9")
        for upload in (client.upload, upload_in_batch)
    ]
    calls += [("file_id", client.download, 5), ("file_ids", lambda ids: list(client.download_batch(ids)), "f_0")]
    for name, call, *arguments in calls:
        try:
            call(*arguments)
        except InvalidParameter as error:
            assert name in error.message, error
        else:
            raise AssertionError(f"{arguments} was accepted")
    assert client.list_files("wrong") == []


def in_children(count, work):
    children = [fork.Process(target=work, args=(i,)) for i in range(count)]
    for child in children:
        child.start()
    for child in children:
        child.join()
    assert [child.exitcode for child in children] == [0] * count


def downloads_in_forked_workers():
    ids = [client.upload(f"sample{i}", bytes([i]) * 2000) for i in range(4)]
    together = fork.Barrier(4, timeout=120)

    def work(i):
        together.wait()
        assert client.download(ids[i], start=1) == bytes([i]) * 1999
        assert client.get_file_info(ids[i])["file_name"] == f"sample{i}"
        client.close()

    for _ in range(10):
        # Leaves a connection for the children to inherit.
        assert len(client.list_files("sample")) == 4
        in_children(4, work)


def uses_the_async_client_after_a_fork():
    waiting = AsyncClient(config)
    loop = asyncio.new_event_loop()
    file_id = loop.run_until_complete(waiting.upload("waiting", b"abcd"))

    def work(_):
        assert asyncio.run(waiting.download(file_id)) == b"abcd"

    in_children(2, work)
    assert loop.run_until_complete(waiting.download(file_id)) == b"abcd"
    loop.run_until_complete(waiting.close())


def leaves_an_open_download_to_the_parent():
    content = os.urandom(3_000_000)
    pieces = client.download_stream(client.upload("open", content))
    first = next(pieces)

    def work(_):
        try:
            list(pieces)
        except InvalidParameter:
            return
        raise AssertionError("the child has read from the connection of its parent")

    in_children(1, work)
    assert first + b"".join(pieces) == content


def does_not_mix_the_chunks_of_parent_and_child():
    session = client.create_upload_session("shared", 4)
    in_children(1, lambda _: session.upload_chunk(b"ab"))
    try:
        session.upload_chunk(b"wxyz")
    except NetworkError:
        return
    raise AssertionError("the parent has taken the bytes of its child for its own")


for check in (
    converts_content,
    reads_files_that_claim_no_size,
    refuses_by_name,
    downloads_in_forked_workers,
    uses_the_async_client_after_a_fork,
    leaves_an_open_download_to_the_parent,
    does_not_mix_the_chunks_of_parent_and_child,
):
    check()
    print(check.__name__, flush=True)
