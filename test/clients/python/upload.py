"""Uploads a file by tus with tuspy, in parts, and says where it went. See ../tus.system.test.ts."""

import sys

from tusclient.client import TusClient

endpoint, path, name = sys.argv[1:]
uploader = TusClient(endpoint).uploader(path, chunk_size=700_000, metadata={"filename": name})
uploader.upload_chunk()
# Another process would go on like this: it knows the place alone, and asks how far it came.
rest = TusClient(endpoint).uploader(path, chunk_size=700_000, url=uploader.url)
rest.upload()
print(rest.url)
