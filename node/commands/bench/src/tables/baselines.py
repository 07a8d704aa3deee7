"""Writes TPC-H's lineitem with DuckDB or deltalake, for `shoal bench tables` to compare with.

The arguments are `duckdb` or `deltalake`, the Parquet file of lineitem, that of
its changes, and a folder to write into. A line of standard input names a step as
JSON text. Its answer is a line of JSON: the seconds that the step took, and one
row with the number of rows written and the sum of their quantities.
"""

import json
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

import duckdb
import pyarrow
import pyarrow.parquet
from deltalake import DeltaTable, write_deltalake

#: One row in 200 gets another quantity, and one in 200 is copied under a new key.
CHANGES = """
SELECT * REPLACE ((l_quantity + 1)::DECIMAL(15, 2) AS l_quantity) FROM read_parquet($lineitem)
WHERE hash(l_orderkey, l_linenumber) % 200 = 0
UNION ALL
SELECT * REPLACE (-l_orderkey AS l_orderkey) FROM read_parquet($lineitem)
WHERE hash(l_orderkey, l_linenumber) % 200 = 1
"""

engine, lineitem, changes, folder = sys.argv[1:]
output = Path(folder) / engine
connection = duckdb.connect()
# Long queries would draw it between the answers.
connection.execute("SET enable_progress_bar = false")


def copy(query: str, file: str) -> None:
    connection.execute(f"COPY ({query}) TO $file (FORMAT parquet)", {"lineitem": lineitem, "file": file})


def write() -> None:
    if engine == "duckdb":
        copy("FROM read_parquet($lineitem)", str(output / "lineitem.parquet"))
    else:
        file = pyarrow.parquet.ParquetFile(lineitem)
        write_deltalake(output, pyarrow.RecordBatchReader.from_batches(file.schema_arrow, file.iter_batches()))


def merge() -> None:
    on = "t.l_orderkey = c.l_orderkey AND t.l_linenumber = c.l_linenumber"
    merger = DeltaTable(output).merge(pyarrow.parquet.read_table(changes), on, source_alias="c", target_alias="t")
    merger.when_matched_update_all().when_not_matched_insert_all().execute()


def totals() -> list[float]:
    """The number of rows in the output, and the sum of their quantities."""
    files = [str(output / "lineitem.parquet")] if engine == "duckdb" else DeltaTable(output).file_uris()
    [row] = connection.execute("SELECT count(*), sum(l_quantity) FROM read_parquet(?)", [files]).fetchall()
    return [float(value) for value in row]


def main() -> None:
    steps: dict[str, Callable[[], None]] = {"changes": lambda: copy(CHANGES, changes), "write": write, "merge": merge}
    for line in sys.stdin:
        step = json.loads(line)
        if step == "write":
            shutil.rmtree(output, ignore_errors=True)
            output.mkdir()
        started = time.perf_counter()
        steps[step]()
        seconds = time.perf_counter() - started
        print(json.dumps({"seconds": seconds, "rows": 1, "sums": [] if step == "changes" else totals()}), flush=True)


if __name__ == "__main__":
    main()
