"""The rows that the tests read, and their files."""

from __future__ import annotations

import gzip
import io
import json
import zipfile

import pyarrow
import pyarrow.csv
import pyarrow.ipc
import pyarrow.parquet
from harness import Rows

CITIES = ["Oslo", "Rome", "São Paulo", "Kyiv", "Lagos"]

#: A query that no statistics can answer, and that shows a lost, repeated or mixed row.
TOTALS = "SELECT count(*), sum(id), sum(id * fare), count(DISTINCT city) FROM '{}'"


def trips(start: int, end: int, surcharge: int = 0) -> pyarrow.Table:
    ids = range(start, end)
    fares = [100 + (7 * it + surcharge) % 800 for it in ids]
    return pyarrow.table({"id": ids, "city": [CITIES[it % len(CITIES)] for it in ids], "fare": fares})


def totals(table: pyarrow.Table) -> Rows:
    """The answer to `TOTALS`."""
    ids, cities, fares = (table[name].to_pylist() for name in ("id", "city", "fare"))
    return [(len(ids), sum(ids), sum(it * fare for it, fare in zip(ids, fares)), len(set(cities)))]


def encode(table: pyarrow.Table, ending: str, **options: object) -> bytes:
    """The file of a table, in the format of this ending."""
    out = io.BytesIO()
    if ending.endswith(".gz"):
        return gzip.compress(encode(table, ending.removesuffix(".gz")))
    if ending.endswith(".zst"):
        return bytes(pyarrow.compress(encode(table, ending.removesuffix(".zst")), "zstd", asbytes=True))
    if ending == "parquet":
        pyarrow.parquet.write_table(table, out, **options)
    elif ending in ("csv", "tsv"):
        pyarrow.csv.write_csv(table, out, pyarrow.csv.WriteOptions(delimiter="," if ending == "csv" else "\t"))
    elif ending == "jsonl":
        out.writelines(json.dumps(row).encode() + b"\n" for row in table.to_pylist())
    elif ending == "json":
        out.write(json.dumps(table.to_pylist(), indent=1).encode())
    elif ending == "arrow":
        with pyarrow.ipc.new_file(out, table.schema) as writer:
            writer.write_table(table)
    elif ending == "avro":
        import fastavro

        fields = [{"name": it.name, "type": "string" if it.name == "city" else "long"} for it in table.schema]
        fastavro.writer(out, {"type": "record", "name": "trip", "fields": fields}, table.to_pylist())
    elif ending == "xlsx":
        import openpyxl

        book = openpyxl.Workbook()
        for row in [table.column_names, *(list(it.values()) for it in table.to_pylist())]:
            book.worksheets[0].append(row)
        book.save(out)
    else:
        assert ending == "zip"
        with zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr("trips.csv", encode(table, "csv"))
    return out.getvalue()


def union(queries: list[str]) -> str:
    """One query for many, since each process costs time. Each row begins with the number of its query."""
    parts = (f"SELECT {number} AS number, * FROM ({query}) AS t" for number, query in enumerate(queries))
    return f"FROM ({' UNION ALL '.join(parts)}) ORDER BY number"


def numbered(answers: list[Rows]) -> Rows:
    """The answer to a `union` of queries with one row each."""
    return [(number, *row) for number, (row,) in enumerate(answers)]
