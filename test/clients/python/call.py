"""Makes one unary call with bytes for messages, and prints how it ended. See ../grpc.system.test.ts."""

import sys

import grpc

address, method, request, *authority = sys.argv[1:]
options = [("grpc.default_authority", name) for name in authority]
with grpc.insecure_channel(address, options=options) as channel:
    try:
        answer = channel.unary_unary(method)(bytes.fromhex(request), timeout=60)
        print(0, answer.hex(), "", sep="\n")
    except grpc.RpcError as error:
        print(error.code().value[0], "", error.details(), sep="\n")
