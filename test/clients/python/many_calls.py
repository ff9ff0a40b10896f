"""Repeats one call beside a download on the same channel. See ../grpc-channels.nightly.system.test.ts."""

import json
import sys
from base64 import b64decode
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

plan = json.loads(Path(sys.argv[1]).read_text())
messages = [b64decode(message) for message in plan["messages"]]


def code_of(work: Callable[[], object]) -> str:
    try:
        work()
    except grpc.RpcError as error:
        return str(error.code().value[0])
    return "0"


with grpc.insecure_channel(plan["address"]) as channel, ThreadPoolExecutor(plan["concurrency"]) as pool:

    def call() -> object:
        if len(messages) == 1:
            return channel.unary_unary(plan["method"])(messages[0])
        return channel.stream_unary(plan["method"])(iter(messages))

    download = channel.unary_stream("/zako.v1.transport.Transport/Download")(b64decode(plan["download"]))
    next(download)
    calls = Counter(pool.map(code_of, [call] * plan["count"]))
    print(json.dumps({"calls": calls, "download": code_of(lambda: list(download))}))
