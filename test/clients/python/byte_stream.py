"""Runs `write SIZE` and `read SIZE` lines from stdin on one connection. See ../round-trips.nightly.system.test.ts."""

import hashlib
import sys

import grpc

PIECE_BYTES = 1 << 16


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, data):
    return varint(number << 3 | 2) + varint(len(data)) + data


def write_requests(name, size):
    for offset in range(0, size, PIECE_BYTES):
        position = b"\x10" + varint(offset) + b"\x18" + varint(offset + PIECE_BYTES == size)
        yield field(1, b"uploads/1/" + name) + position + field(10, bytes(PIECE_BYTES))


# grpcio sizes its own receive window by timing pings, which depends on the load. A fixed one leaves only the server's part.
options = [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 16 << 20), ("grpc.enable_http_proxy", 0)]
with grpc.insecure_channel(sys.argv[1], options=options) as channel:
    for line in sys.stdin:
        verb, size = line.split()[0], int(line.split()[1])
        name = f"blobs/{hashlib.sha256(bytes(size)).hexdigest()}/{size}".encode()
        if verb == "write":
            response = channel.stream_unary("/google.bytestream.ByteStream/Write")(write_requests(name, size))
            assert response == b"\x08" + varint(size)
        else:
            responses = channel.unary_stream("/google.bytestream.ByteStream/Read")(field(1, name))
            assert sum(map(len, responses)) > size
        print("done", flush=True)
