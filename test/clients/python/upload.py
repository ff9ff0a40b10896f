"""Uploads a file in chunks with tuspy, and prints its URL. See ../tus.nightly.system.test.ts."""

import sys

from tusclient.client import TusClient

endpoint, path, name = sys.argv[1:]
uploader = TusClient(endpoint).uploader(path, chunk_size=700_000, metadata={"filename": name})
uploader.upload_chunk()
# Resumes as another process would: it knows only the URL, and requests the offset.
rest = TusClient(endpoint).uploader(path, chunk_size=700_000, url=uploader.url)
rest.upload()
print(rest.url)
