"""Files at URLs, on servers that the tests start."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
from pyspark.errors import PySparkException
from server import Server, local, session


def rows(frame: Any) -> list[tuple[Any, ...]]:
    return sorted(map(tuple, frame.collect()))


@pytest.fixture
def web(tmp_path: Path) -> Iterator[str]:
    """The URL at which the files of `tmp_path` are served."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(tmp_path))) as http:
        threading.Thread(target=http.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{http.server_port}"
        http.shutdown()


def test_a_file_on_the_web_is_read_and_not_written(spark: Any, web: str, tmp_path: Path) -> None:
    (tmp_path / "days.csv").write_text("day,n\na,1\nb,2\n")
    days = spark.read.csv(f"{web}/days.csv", header=True, inferSchema=True)
    assert rows(days) == [("a", 1), ("b", 2)]
    with pytest.raises(PySparkException, match="PATH_NOT_FOUND"):
        spark.read.csv(f"{web}/other.csv").collect()
    with pytest.raises(PySparkException, match="writ"):
        days.write.csv(f"{web}/out")


@pytest.mark.slow
def test_folders_and_tables_in_s3_are_written_and_read(mesh: Server, tmp_path: Path) -> None:
    mesh.run("put", "-", "store/seed.txt", stdin=b"seed\n")
    keys = {name: value for name, value in mesh.variables.items() if name.startswith("AWS_")}
    with local(tmp_path, **keys) as server, session(server.remote) as spark:
        days = spark.createDataFrame([(1, "a"), (2, "b c")], "n int, day string")
        for kind in ["parquet", "json", "delta"]:
            url = f"s3a://store/{kind}"
            days.write.format(kind).partitionBy("day").save(url)
            with pytest.raises(PySparkException, match="PATH_ALREADY_EXISTS"):
                days.write.format(kind).save(url)
            days.filter("n = 1").write.format(kind).partitionBy("day").save(url, mode="append")
            stored = spark.read.format(kind).load(url)
            assert rows(stored) == [(1, "a"), (1, "a"), (2, "b c")]
            stored.filter("day = 'b c'").write.format(kind).partitionBy("day").save(url, mode="overwrite")
            assert rows(spark.read.format(kind).load(url)) == [(2, "b c")]
            # A DataFrame follows a table, and keeps the files of a folder.
            if kind == "delta":
                assert rows(stored) == [(2, "b c")]
            else:
                with pytest.raises(PySparkException, match="FILE_NOT_EXIST"):
                    rows(stored)
        with pytest.raises(PySparkException, match="PATH_NOT_FOUND"):
            spark.read.parquet("s3://store/other").collect()
