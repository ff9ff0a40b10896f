"""Stores a file unless the server has it, and reads a range of it, with a stock gRPC client."""

import os
import sys
from pathlib import Path

import grpc
from blake3 import blake3
from cairn.v1.blob_service_pb2 import FindMissingRequest
from cairn.v1.blob_service_pb2_grpc import BlobServiceStub
from zako.v1.transport.transport_pb2 import DownloadRequest, UploadRequest
from zako.v1.transport.transport_pb2_grpc import TransportStub

CHUNK_BYTES = 1 << 20

server = os.environ.get("CAIRN_SERVER", "http://127.0.0.1:9000")
token = os.environ.get("CAIRN_TOKEN")
headers = [("authorization", f"Bearer {token}")] if token else []

data = Path(sys.argv[1]).read_bytes()
digest = {"blake3": blake3(data).digest(), "size_bytes": len(data)}


def upload_requests():
    yield UploadRequest(metadata={"digest": digest})
    for start in range(0, len(data), CHUNK_BYTES):
        yield UploadRequest(chunk=data[start : start + CHUNK_BYTES])


with grpc.insecure_channel(server.removeprefix("http://")) as channel:
    blobs, transport = BlobServiceStub(channel), TransportStub(channel)

    if blobs.FindMissing(FindMissingRequest(digests=[digest]), metadata=headers).missing:
        try:
            transport.Upload(upload_requests(), metadata=headers)
        except grpc.RpcError as error:
            # Another client may have stored the blob since FindMissing.
            if error.code() != grpc.StatusCode.ALREADY_EXISTS:
                raise
        print("uploaded")
    else:
        print("already stored")

    request = DownloadRequest(metadata={"digest": digest, "range": {"start": 7, "length": 5}})
    part = b"".join(piece.data for piece in transport.Download(request, metadata=headers))
    print("bytes 7 to 11:", part.decode(errors="replace"))
