"""Writes a Parquet file to Cairn, and queries it in place. Every range that DuckDB reads is verified."""

import os

import duckdb
import fsspec

fs = fsspec.filesystem("cairn", server=os.environ.get("CAIRN_SERVER", "http://127.0.0.1:9000"))

with duckdb.connect() as database:
    database.register_filesystem(fs)
    database.sql("""
        copy (select i // 1000 as day, i % 100 as price, md5(i::text) as receipt from range(365_000) as sales(i))
        to 'cairn://files/examples/sales.parquet'
    """)

    # This fetches the footer, and two columns of one row group.
    [(total,)] = database.sql("select sum(price) from 'cairn://files/examples/sales.parquet' where day = 42").fetchall()
    print(f"sales on day 42: {total}")
