"""Reads `up PATH` or `down ID` lines from stdin, and prints the file id or the byte count for each."""

import os
import sys

try:
    import cairn
except ModuleNotFoundError:
    sys.exit()  # The client's dependencies are not installed, so it gets no row.

with cairn.connect(sys.argv[1], token=os.environ["CAIRN_TOKEN"]) as client:
    print("ready", flush=True)
    for line in sys.stdin:
        verb, what = line.split()
        if verb == "up":
            with open(what, "rb") as file:
                print(client.upload("file", file), flush=True)
        else:
            print(sum(len(piece) for piece in client.download_stream(what)), flush=True)
