"""Writes three data sets into a directory: Parquet files, a Delta table and a Zarr array.

Each has the numbers from 1 to a given count, one in each file. The Parquet files have them in the year 2026, and others in
the years around it.
"""

import sys
from pathlib import Path

import deltalake
import numpy
import pyarrow
import pyarrow.parquet
import zarr

directory, count = Path(sys.argv[1]), int(sys.argv[2])
numbers = range(1, count + 1)
odd_names = ["plain", "a b", "a+b", "100%", "a%20b", "a%2Fb", "a=b", "a&b", "São Paulo", "日本", "🪨"]


def odd_name(number: int) -> str:
    return f"{odd_names[number % len(odd_names)]}-{number}"


def write_sale(folder: str, number: int) -> None:
    path = directory / "sales" / folder / f"{odd_name(number)}.parquet"
    path.parent.mkdir(parents=True, exist_ok=True)
    # With one row, DataFusion would answer from the statistics alone.
    pyarrow.parquet.write_table(pyarrow.table({"total": [number, 0]}), path)


# Most files share one folder, whose listing then needs pages too. Writers of Hive partitions percent-encode some values.
cities = ["New York", "S%C3%A3o%20Paulo", "a+b", "東京"]
for number in numbers:
    write_sale(f"year=2026/city={cities[number % len(cities) if number <= 20 else 0]}", number)
for year in (2025, 2027):
    write_sale(f"year={year}/city=Oslo", year)

for part in (numbers[:1], numbers[1:]):
    orders = pyarrow.table({"shop": [odd_name(number) for number in part], "total": list(part)})
    deltalake.write_deltalake(directory / "orders", orders, partition_by="shop", mode="append")

# Zarr stores no chunk for the zeros, so a reader asks for missing keys too.
zarr.create_array(directory / "heights", data=numpy.array([0, 0, *numbers]), chunks=(1,))
