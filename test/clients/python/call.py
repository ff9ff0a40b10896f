"""Makes one unary call with raw message bytes, and prints the result. See ../grpc.nightly.system.test.ts."""

import sys

import grpc

address, method, request, *authority = sys.argv[1:]
options = [("grpc.default_authority", name) for name in authority]
with grpc.insecure_channel(address, options=options) as channel:
    try:
        response = channel.unary_unary(method)(bytes.fromhex(request), timeout=60)
        print(0, response.hex(), "", sep="\n")
    except grpc.RpcError as error:
        print(error.code().value[0], "", error.details(), sep="\n")
