"""Writes Parquet files, and queries them through S3. Reads one JSON request from each line, and prints its result."""

import json
import pathlib
import sys

import duckdb
import duckdb_extension_httpfs
import polars as pl

HTTPFS = next(pathlib.Path(duckdb_extension_httpfs.__path__[0]).rglob("httpfs.duckdb_extension"))


def write(directory: str, count: int, rows: int) -> int:
    for part in range(count):
        ids = pl.int_range(part * rows, (part + 1) * rows, eager=True)
        columns = {f"c{column}": ids.hash(column) % 1_000_000 for column in range(8)}
        path = pathlib.Path(directory, f"day={part % 20}", f"part-{part}.parquet")
        path.parent.mkdir(parents=True, exist_ok=True)
        pl.DataFrame({"id": ids, **columns}).write_parquet(path, row_group_size=rows // 4)
    return count


def query_duckdb(endpoint: str, key: str, secret: str, folder: str) -> int:
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as db:
        db.load_extension(str(HTTPFS))
        host = endpoint.removeprefix("http://")
        options = f"KEY_ID '{key}', SECRET '{secret}', ENDPOINT '{host}', URL_STYLE 'path', USE_SSL false"
        db.execute(f"CREATE SECRET (TYPE s3, REGION 'us-east-1', {options})")
        return int(db.execute(f"SELECT sum(c3) FROM '{folder}/*/*.parquet'").fetchall()[0][0])


def query_polars(endpoint: str, key: str, secret: str, folder: str) -> int:
    options = {
        "aws_endpoint_url": endpoint,
        "aws_access_key_id": key,
        "aws_secret_access_key": secret,
        "aws_region": "us-east-1",
        "aws_allow_http": "true",
    }
    frame = pl.scan_parquet(f"{folder}/*/*.parquet", storage_options=options, credential_provider=None)
    return int(frame.select(pl.col("c3").sum()).collect().item())


print("ready", flush=True)
for line in sys.stdin:
    name, *arguments = json.loads(line)
    if name == "write":
        print(write(*arguments), flush=True)
    else:
        print((query_duckdb if name == "DuckDB" else query_polars)(*arguments), flush=True)
