"""What an upload does to the open file that it is given."""

import io
import mmap
import time
from random import Random

from cairn.file_stamp import reliable_stamp, stamp_of

CONTENT = Random("open files").randbytes(3_000_000)


def test_leaves_the_position_at_the_end(client):
    for content in (CONTENT, b"edit" + CONTENT):
        file = io.BytesIO(b"head" + content)
        file.seek(4)
        assert client.download(client.upload("open-files/position", file)) == content
        assert file.read() == b""


def test_trusts_no_attributes_that_hide_a_mapped_write(tmp_path):
    (tmp_path / "file").write_bytes(CONTENT)
    with open(tmp_path / "file", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        mapped[0] = 1
        time.sleep(0.2)
        stamp = reliable_stamp(file)
        mapped[0] = 2
        assert stamp != stamp_of(file)
