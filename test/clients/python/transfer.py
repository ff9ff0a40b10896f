"""Transfers files with one client: transfer.py URL [put|get|sync NAME PATH | cp NAME NEW_NAME | like BASE PATH]..."""

import sys
from pathlib import Path

import cairn

url, *steps = sys.argv[1:]
with cairn.connect(url, retry_interval=0.001) as client:
    try:
        for action, name, path in zip(steps[::3], steps[1::3], steps[2::3]):
            if action == "put":
                client.upload(name, Path(path))
            elif action == "sync":
                client.sync(path, name=name)
            elif action == "like":
                client.put(Path(path), like=name)
            elif action == "cp":
                client.copy(name, path, if_exists="fail")
            else:
                with open(path, "wb") as file:
                    client.download(name, to=file)
    except cairn.CairnError as error:
        sys.exit(f"{error.error_code}: {error}")
