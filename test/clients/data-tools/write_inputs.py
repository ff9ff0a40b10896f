"""Writes the local files that the guide's writers upload. They are random, and so large that every tool sends them in parts."""

from pathlib import Path

import numpy
import pyarrow
import pyarrow.parquet

random = numpy.random.default_rng(1)

# One row group gives Spark one file. Above 128 MiB, Spark can rename it by copying ranges.
totals = range(140_000)
sales = {
    "year": [2026 if total > 9 else 2025 for total in totals],
    "total": totals,
    "receipt": [random.bytes(1000) for _ in totals],
}
pyarrow.parquet.write_table(pyarrow.table(sales), "sales.parquet")

# s3fs sends parts from 100 MiB on.
numpy.save("heights.npy", random.integers(2**64, size=14_000_000, dtype="uint64"))

# rclone sends parts from 200 MiB on.
Path("model.bin").write_bytes(random.bytes(210 * 2**20))
Path("models/a b+c").mkdir(parents=True)
Path("models/model.bin").hardlink_to("model.bin")
Path("models/a b+c/100% 日本.txt").write_text("first")
Path("models/empty").touch()
