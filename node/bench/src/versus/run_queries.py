"""Runs queries in DuckDB or Polars, for `shoal bench` to compare with.

The arguments are `duckdb` or `polars`, and Parquet files, each a table of its
name. In the place of files, `--s3 HOST:PORT` names the server of DuckDB's
`s3://` URLs. A line of standard input is a query as JSON text; its answer is a
line of JSON: the seconds until all rows were there, their number, and the sum
of each column of numbers.
"""

import importlib.util
import json
import pathlib
import sys
import time
from collections.abc import Callable
from decimal import Decimal
from typing import Any

Columns = list[list[object]]


def duckdb_runner(files: list[str]) -> Callable[[str], Callable[[], Columns]]:
    """What runs a query in DuckDB, and then gives its columns."""
    import duckdb

    connection = duckdb.connect()
    # Long queries would draw it between the answers.
    connection.execute("SET enable_progress_bar = false")
    if files[:1] == ["--s3"]:
        connect_to_s3(connection, files[1])
        files = []
    for file in files:
        path = file.replace("'", "''")
        connection.execute(f"CREATE VIEW \"{pathlib.Path(file).stem}\" AS SELECT * FROM read_parquet('{path}')")

    def run(sql: str) -> Callable[[], Columns]:
        answer = connection.sql(sql)
        # The method has another name since DuckDB 2.
        table = answer.to_arrow_table() if hasattr(answer, "to_arrow_table") else answer.fetch_arrow_table()
        return lambda: [column.to_pylist() for column in table.columns]

    return run


def connect_to_s3(connection: Any, address: str) -> None:
    """Loads httpfs: from the package `duckdb-extension-httpfs`, or from where DuckDB's `INSTALL` has put it."""
    connection.execute("SET autoinstall_known_extensions = false")
    package = importlib.util.find_spec("duckdb_extension_httpfs")
    packaged = pathlib.Path(package.origin).parent.rglob("*.duckdb_extension") if package and package.origin else []
    connection.load_extension(str(next(iter(packaged), "httpfs")))
    place = f"ENDPOINT '{address}', REGION 'us-east-1', URL_STYLE 'path', USE_SSL false"
    connection.execute(f"CREATE SECRET (TYPE s3, KEY_ID 'any', SECRET 'any', {place})")


def polars_runner(files: list[str]) -> Callable[[str], Callable[[], Columns]]:
    """What runs a query in Polars, and then gives its columns."""
    import polars

    tables = polars.SQLContext({pathlib.Path(file).stem: polars.scan_parquet(file) for file in files})

    def run(sql: str) -> Callable[[], Columns]:
        rows = tables.execute(sql, eager=True)
        return lambda: [column.to_list() for column in rows.get_columns()]

    return run


def total(column: list[object]) -> float | None:
    """The sum of a column of numbers; of any other, nothing."""
    numbers = [float(value) for value in column if isinstance(value, (int, float, Decimal))]
    return sum(numbers) if numbers else None


def main() -> None:
    engine, *files = sys.argv[1:]
    run = polars_runner(files) if engine == "polars" else duckdb_runner(files)
    for line in sys.stdin:
        sql = json.loads(line)
        started = time.perf_counter()
        columns_of = run(sql)
        seconds = time.perf_counter() - started
        columns = columns_of()
        rows = len(columns[0]) if columns else 0
        print(json.dumps({"seconds": seconds, "rows": rows, "sums": [total(column) for column in columns]}), flush=True)


if __name__ == "__main__":
    main()
