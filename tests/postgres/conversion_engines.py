"""Asks PostgreSQL, DuckDB and Shoal, and brings their answers to one form."""

from __future__ import annotations

import datetime
import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from typing import Any, Self

import duckdb
import fastavro
import openpyxl
import psycopg
import pyarrow as pa
import pyarrow.orc
import pyarrow.parquet
import shoal
from conversion_cases import COLUMNS, INFERRED, SOURCES, TYPED, Case, rows_query
from harness.command import rows_of
from servers import Server

DIALECTS = ["shoal", "postgres"]


@dataclass(frozen=True)
class Refusal:
    message: str = field(default="", compare=False)
    is_bug: bool = field(default=False, compare=False)


REFUSED = Refusal()

Outcome = list[str] | Refusal
Engine = Callable[[list[str]], Outcome]


def plain(value: Any) -> Any:
    """Drops what the engines may choose: the width of a number, the zone of a moment, a midnight."""
    if isinstance(value, pa.MonthDayNano):
        value = datetime.timedelta(days=30 * value.months + value.days, microseconds=value.nanoseconds // 1000)
    if isinstance(value, datetime.datetime):
        utc = value.astimezone(datetime.UTC) if value.tzinfo else value
        return f"time {utc:%Y-%m-%d %H:%M:%S.%f}"
    if isinstance(value, datetime.date):
        return plain(datetime.datetime.combine(value, datetime.time()))
    if isinstance(value, datetime.timedelta):
        return f"span {value.total_seconds()}"
    if isinstance(value, int | float | Decimal) and not isinstance(value, bool):
        return float(f"{float(value):.12g}") + 0.0
    if isinstance(value, list | tuple):
        return [plain(it) for it in value]
    return value


def outcome(rows: Iterable[Any]) -> Outcome:
    return sorted(repr(plain(row)) for row in rows)


class Oracles:
    """PostgreSQL and DuckDB, each with the table `kinds`."""

    def __init__(self, server: Server) -> None:
        self.postgres = server.connect()
        self.duckdb = duckdb.connect()
        self.duckdb.execute("SET TimeZone = 'UTC'")
        for engine in self.postgres, self.duckdb:
            engine.execute(f"CREATE TEMP TABLE kinds AS {rows_query(list(COLUMNS))}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.postgres.close()

    def agreed(self, case: Case) -> Outcome | None:
        """The outcome in both, if it is the same. A refusal counts where it is for the types, not for a value."""
        statements = case.texts("kinds")
        try:
            first = outcome([self.postgres.execute(it, binary=True) for it in statements][-1].fetchall())
        except psycopg.Error as error:
            if not (error.sqlstate or "").startswith(("42", "22P02", "22007")):
                return None
            first = REFUSED
        try:
            second = outcome([self.duckdb.execute(it) for it in statements][-1].fetchall())
        except duckdb.Error:
            second = REFUSED
        return first if first == second else None


def shoal_engine(mesh: Server, dialect: str) -> Engine:
    if dialect == "postgres":
        connection = mesh.connect()
        return lambda statements: ask_by_postgres(connection, statements)
    session = shoal.connect(mesh.environment["SHOAL_PEER"])
    session.sql("SET search_path = public")
    return lambda statements: ask_by_http(session, statements)


def ask_by_postgres(connection: Any, statements: list[str]) -> Outcome:
    try:
        return outcome([connection.execute(it, binary=True) for it in statements][-1].fetchall())
    except psycopg.Error as error:
        return Refusal(str(error), is_bug=error.sqlstate == "XX000")


def ask_by_http(session: Any, statements: list[str]) -> Outcome:
    try:
        return outcome(rows_of([session.sql(it).arrow() for it in statements][-1]))
    except shoal.Error as error:
        return Refusal(f"{error.message}; {error.hint}", is_bug=error.kind == "bug")
    except OverflowError:
        return ["a time that Python does not have"]


def store_sources(mesh: Server) -> None:
    """Makes the table `kinds`, and has other programs write the files."""
    mesh.sql(f"CREATE TABLE public.kinds AS {rows_query(TYPED)}")
    writer = duckdb.connect()
    writer.execute("SET TimeZone = 'UTC'")
    folder = mesh.home / "kinds"
    folder.mkdir()
    for source, columns in SOURCES.items():
        if source.startswith("'"):
            path = mesh.home / source.strip("'")
            WRITERS[path.suffix](writer.sql(rows_query(columns)).to_arrow_table(), path)
            mesh.run("put", str(path), source.strip("'"))


def written_rows(table: pa.Table) -> list[dict[str, Any]]:
    """The rows for a format without moments, which has them as texts with their offsets."""
    return [row | {"sent": sent} for row, sent in zip(table.to_pylist(), COLUMNS["sent"][1])]


def write_csv(table: pa.Table, path: Path) -> None:
    lines = [["id", *INFERRED], *(row.values() for row in written_rows(table))]
    path.write_text("".join(",".join(map(str, line)) + "\n" for line in lines))


def write_json(table: pa.Table, path: Path) -> None:
    path.write_text("".join(json.dumps(row, default=lambda it: it.isoformat()) + "\n" for row in written_rows(table)))


def write_workbook(table: pa.Table, path: Path) -> None:
    book = openpyxl.Workbook()
    for line in [["id", *INFERRED], *(list(row.values()) for row in written_rows(table))]:
        book.active.append(line)
    book.save(path)


def write_arrow(table: pa.Table, path: Path) -> None:
    with pa.ipc.new_file(path, table.schema) as writer:
        writer.write(table)


def write_avro(table: pa.Table, path: Path) -> None:
    def type_of(of: Any) -> Any:
        if pa.types.is_decimal(of):
            return {"type": "bytes", "logicalType": "decimal", "precision": of.precision, "scale": of.scale}
        if pa.types.is_timestamp(of):
            return {"type": "long", "logicalType": "timestamp-micros" if of.tz else "local-timestamp-micros"}
        if pa.types.is_list(of):
            return {"type": "array", "items": "int"}
        names = {"bool": "boolean", "int32": "int", "int64": "long", "binary": "bytes"}
        return {"type": "int", "logicalType": "date"} if pa.types.is_date(of) else names.get(str(of), str(of))

    fields = [{"name": it.name, "type": type_of(it.type)} for it in table.schema]
    with path.open("wb") as file:
        fastavro.writer(file, {"type": "record", "name": "kind", "fields": fields}, table.to_pylist())


WRITERS: dict[str, Callable[[pa.Table, Path], None]] = {
    ".parquet": pyarrow.parquet.write_table,
    ".orc": lambda table, path: pyarrow.orc.write_table(table, str(path)),
    ".arrow": write_arrow,
    ".avro": write_avro,
    ".csv": write_csv,
    ".jsonl": write_json,
    ".xlsx": write_workbook,
}
