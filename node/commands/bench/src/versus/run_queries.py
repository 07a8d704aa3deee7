"""Runs queries in DuckDB, in Polars or on a mesh, for `shoal bench` to compare them.

The arguments are `duckdb` or `polars`, and files of Parquet, CSV or JSON lines,
each a table of its name. In the place of files, `--s3 HOST:PORT` names the server
of DuckDB's `s3://` URLs. Or the arguments are `shoal` and the address of a peer.

A line of standard input is a query as JSON text; its answer is a line of JSON: the
seconds until all rows were there, their number, and the sums by which answers are
compared (see `summary.rs`).
"""

import importlib.util
import json
import pathlib
import sys
import time
from collections.abc import Callable
from typing import Any

#: The sum of a column, and the sum of its squares.
Totals = tuple["float | None", "float | None"]
#: What runs a query, and what sums up its answer.
Runner = tuple[Callable[[str], Any], Callable[[Any], dict[str, Any]]]


def shoal_runner(addresses: list[str]) -> Runner:
    """The mesh of a peer, which has the tables."""
    import shoal

    mesh = shoal.connect(addresses[0])

    def run(sql: str) -> Any:
        answer = mesh.sql(sql)
        answer.arrow()
        return answer

    return run, lambda answer: {**arrow_summary(answer.arrow()), "fingerprint": answer.job["fingerprint"]}


def duckdb_runner(files: list[str]) -> Runner:
    """DuckDB, with a view for each file."""
    import duckdb

    connection = duckdb.connect()
    # Long queries would draw it between the answers.
    connection.execute("SET enable_progress_bar = false")
    if files[:1] == ["--s3"]:
        connect_to_s3(connection, files[1])
        files = []
    for file in files:
        path = file.replace("'", "''")
        connection.execute(f"CREATE VIEW \"{pathlib.Path(file).stem}\" AS SELECT * FROM '{path}'")

    def run(sql: str) -> Any:
        answer = connection.sql(sql)
        # The method has another name since DuckDB 2.
        return answer.to_arrow_table() if hasattr(answer, "to_arrow_table") else answer.fetch_arrow_table()

    return run, arrow_summary


def arrow_summary(table: Any) -> dict[str, Any]:
    return summary(len(table), [arrow_totals(its) for its in table.columns])


def arrow_totals(column: Any) -> Totals:
    from pyarrow import compute, float64, types

    is_text = types.is_string(column.type)
    if not (is_text or any(test(column.type) for test in (types.is_integer, types.is_floating, types.is_decimal))):
        return None, None
    numbers = (compute.binary_length(column) if is_text else column).cast(float64(), safe=False)
    numbers = numbers.filter(compute.is_finite(numbers))
    return None if is_text else compute.sum(numbers).as_py(), compute.sum(compute.multiply(numbers, numbers)).as_py()


def connect_to_s3(connection: Any, address: str) -> None:
    """Loads httpfs: from the package `duckdb-extension-httpfs`, or from where DuckDB's `INSTALL` has put it."""
    connection.execute("SET autoinstall_known_extensions = false")
    package = importlib.util.find_spec("duckdb_extension_httpfs")
    packaged = pathlib.Path(package.origin).parent.rglob("*.duckdb_extension") if package and package.origin else []
    connection.load_extension(str(next(iter(packaged), "httpfs")))
    place = f"ENDPOINT '{address}', REGION 'us-east-1', URL_STYLE 'path', USE_SSL false"
    connection.execute(f"CREATE SECRET (TYPE s3, KEY_ID 'any', SECRET 'any', {place})")


def polars_runner(files: list[str]) -> Runner:
    """Polars, with a table for each file."""
    import polars

    scans: dict[str, Callable[[str], polars.LazyFrame]] = {".csv": polars.scan_csv, ".jsonl": polars.scan_ndjson}
    tables = polars.SQLContext(
        {path.stem: scans.get(path.suffix, polars.scan_parquet)(str(path)) for path in map(pathlib.Path, files)}
    )

    def totals(column: Any) -> Totals:
        is_text = column.dtype == polars.String
        if not (is_text or column.dtype.is_numeric()):
            return None, None
        numbers = (column.str.len_bytes() if is_text else column).cast(polars.Float64)
        numbers = numbers.filter(numbers.is_finite())
        return None if is_text else numbers.sum(), (numbers * numbers).sum()

    def summarize(frame: Any) -> dict[str, Any]:
        return summary(len(frame), [totals(its) for its in frame.get_columns()])

    return lambda sql: tables.execute(sql, eager=True), summarize


def summary(rows: int, columns: list[Totals]) -> dict[str, Any]:
    sums, squares = zip(*columns)
    return {"rows": rows, "sums": sums, "squares": squares}


def main() -> None:
    engine, *arguments = sys.argv[1:]
    run, summarize = {"duckdb": duckdb_runner, "polars": polars_runner, "shoal": shoal_runner}[engine](arguments)
    for line in sys.stdin:
        sql = json.loads(line)
        started = time.perf_counter()
        answer = run(sql)
        seconds = time.perf_counter() - started
        said = {"seconds": seconds, **summarize(answer)}
        # Freeing the rows is no part of the next query.
        del answer
        print(json.dumps(said), flush=True)


if __name__ == "__main__":
    main()
