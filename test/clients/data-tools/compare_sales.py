"""Fails unless the Parquet files below each given folder have exactly the rows of sales.parquet."""

import sys
from pathlib import Path

import pyarrow.dataset
import pyarrow.parquet

wanted = pyarrow.parquet.read_table("sales.parquet")
for folder in sys.argv[1:]:
    files = [str(path) for path in Path(folder).rglob("*.parquet")]
    found = pyarrow.dataset.dataset(files, partitioning="hive").to_table(columns=wanted.column_names)
    assert found.cast(wanted.schema).sort_by("total").equals(wanted), f"{folder} has other rows"
