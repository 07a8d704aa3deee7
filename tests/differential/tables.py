"""The tables that generated queries read: one schema, at three scales."""

import enum
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import duckdb


class Type(enum.Enum):
    INTEGER = "BIGINT"
    DECIMAL = "DECIMAL(14, 2)"
    FLOAT = "DOUBLE"
    TEXT = "VARCHAR"
    DATE = "DATE"
    BOOLEAN = "BOOLEAN"


@dataclass(frozen=True)
class Value:
    """An expression, and an estimate of how many different values it has."""

    sql: str
    type: Type
    distinct: int = 1


@dataclass(frozen=True)
class Relation:
    """A table, join or query, and an estimate of its rows."""

    sql: str
    columns: list[Value]
    rows: int


@dataclass(frozen=True)
class Scale:
    name: str
    #: The rows of each table.
    rows: dict[str, int]
    #: The size of a column that no query reads. From 4 MiB on, a query is shuffled whatever its rows.
    filler_mib: int
    #: How often the scale is chosen.
    weight: int


SCALES = [
    # One partition. Empty groups and rows without a partner are common.
    Scale("tiny", {"sales": 19, "items": 11, "shops": 4, "closed": 0}, filler_mib=0, weight=28),
    # Several stages, at the cost of few rows.
    Scale("shuffled", {"sales": 1200, "items": 300, "shops": 25, "closed": 0}, filler_mib=5, weight=31),
    # Too many rows to broadcast, so both sides of a join are shuffled.
    Scale("large", {"sales": 540_000, "items": 510_000, "shops": 60, "closed": 0}, filler_mib=0, weight=1),
]

TEXTS = ["", "pear", "Pear", "plum", "Äpfel", "fig_1", "100%", "a text that is too long to be inlined"]
FILES_PER_TABLE = 3


def recipes(rows: int) -> list[tuple[str, Type, int, str]]:
    """Lists each column's name, type and number of values, and how it follows from ``n``, one of those values.

    All tables have the same names, so that a column of the wrong table gives a wrong answer and no error.
    """
    return [
        ("ref", Type.INTEGER, rows + 2, "{n}"),
        ("kind", Type.INTEGER, 4, "CAST({n} AS INTEGER)"),
        ("amount", Type.INTEGER, 30, "{n} - 8"),
        ("price", Type.DECIMAL, 900, "CAST(({n} - 100) * 0.05 AS DECIMAL(9, 2))"),
        # Sums of eighths are exact in any order.
        ("weight", Type.FLOAT, 120, "CAST({n} - 20 AS DOUBLE) * 0.125"),
        ("label", Type.TEXT, len(TEXTS), f"{TEXTS}[{{n}} + 1]"),
        ("code", Type.TEXT, rows + 2, "'article/' || {n} || '/of the catalogue'"),
        ("sold", Type.DATE, 90, "DATE '2024-01-20' + CAST({n} AS INTEGER)"),
        ("paid", Type.BOOLEAN, 2, "{n} = 1"),
    ]


def relations(scale: Scale) -> list[Relation]:
    def columns(rows: int) -> list[Value]:
        others = [Value(name, type, min(count, rows + 1)) for name, type, count, _ in recipes(rows)]
        return [Value("id", Type.INTEGER, rows + 1), *others]

    return [Relation(f"{scale.name}_{name}", columns(rows), rows) for name, rows in scale.rows.items()]


def create(oracle: duckdb.DuckDBPyConnection, scale: Scale, seed: int, folder: Path) -> Iterator[tuple[Path, str]]:
    """Creates the tables in the oracle. Yields them as Parquet files, each with its name as an object."""
    for table in relations(scale):
        columns = []
        for name, _, count, recipe in recipes(table.rows):
            drawn = f"hash(id + {zlib.crc32(f'{seed} {table.sql} {name}'.encode())})"
            value = recipe.format(n=f"CAST({drawn} % {count} AS BIGINT)")
            columns.append(f"CASE WHEN ({drawn} >> 32) % 9 > 0 THEN {value} END AS {name}")
        ids = f"range({table.rows}) ids(id)"
        oracle.execute(f"CREATE TABLE {table.sql} AS SELECT id, {', '.join(columns)} FROM {ids}")
        filler = f"id || repeat('.', {(scale.filler_mib << 20) // max(table.rows, 1)}) AS filler"
        file_rows = table.rows // FILES_PER_TABLE + 1
        for at in range(FILES_PER_TABLE):
            path = folder / f"{table.sql}-{at}.parquet"
            rows = f"SELECT *, {filler} FROM {table.sql} WHERE id // {file_rows} = {at}"
            oracle.execute(f"COPY ({rows}) TO '{path}' (COMPRESSION uncompressed)")
            yield path, f"{table.sql}/{at}.parquet"
