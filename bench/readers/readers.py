"""The sample files of the recorded readers, and the readers that Python runs.

`readers.py make FILE` writes a sample, by its extension. `readers.py READER URL` reads one, and prints the reader's version.
"""

import os
import sys
from importlib.resources import files

import numpy

random = numpy.random.default_rng(1)


def make_parquet(path):
    import pyarrow.parquet

    rows = 2_000_000
    columns = {"id": numpy.arange(rows), "shop": random.integers(0, 200, rows), "total": random.random(rows)}
    columns |= {f"c{index}": random.integers(0, 4**index, rows) for index in range(1, 10)}
    pyarrow.parquet.write_table(pyarrow.table(columns), path, row_group_size=122_880)


def make_tif(path):
    import rasterio

    side = 8192
    place = {"crs": "EPSG:3857", "transform": rasterio.Affine(10, 0, 0, 0, -10, 0)}
    options = {"compress": "deflate", "level": 1, "resampling": "nearest"}
    with rasterio.open(path, "w", "COG", side, side, 1, dtype="uint8", **place, **options) as image:
        image.write(random.integers(0, 16, (1, side, side), dtype="uint8"))


def make_mp4(path):
    """Two minutes, with the index at the end, as FFmpeg writes it by default."""
    import av

    with av.open(path, "w") as video:
        stream = video.add_stream("libx264", 10, {"preset": "ultrafast", "g": "20"})
        stream.width, stream.height, stream.bit_rate = 320, 240, 4_000_000
        for _ in range(1200):
            pixels = random.integers(0, 256, (360, 320), dtype="uint8")
            video.mux(stream.encode(av.VideoFrame.from_ndarray(pixels, "yuv420p")))
        video.mux(stream.encode())


def duckdb(url):
    import duckdb

    database = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 4})
    # DuckDB verifies the extension's signature.
    database.load_extension(str(next(files("duckdb_extension_httpfs").rglob("*.duckdb_extension"))))
    database.sql(f"select shop, sum(total) from '{url}' group by shop").fetchall()
    database.sql(f"select * from '{url}' where id = 1234567").fetchall()
    return f"DuckDB {duckdb.__version__}"


def fsspec(url):
    import fsspec
    import pyarrow.parquet

    pyarrow.parquet.read_table(url, columns=["shop", "c5"], filesystem=fsspec.filesystem("http"))
    return f"fsspec {fsspec.__version__} with PyArrow {pyarrow.__version__}"


def gdal(url):
    import rasterio

    with rasterio.Env(GDAL_DISABLE_READDIR_ON_OPEN="EMPTY_DIR"), rasterio.open(url) as image:
        image.read(1, out_shape=(512, 512))
        for row, column in random.integers(0, image.width - 512, (20, 2)):
            image.read(1, window=((row, row + 512), (column, column + 512)))
    return f"GDAL {rasterio.__gdal_version__}"


action, target = sys.argv[1:]
if action == "make":
    {"parquet": make_parquet, "tif": make_tif, "mp4": make_mp4}[target.rpartition(".")[2]](target)
else:
    print({"duckdb": duckdb, "fsspec": fsspec, "gdal": gdal}[action](target), flush=True)
    # PyArrow can abort the process while the interpreter shuts down.
    os._exit(0)
