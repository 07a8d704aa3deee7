"""What a generated view reads and gives. All relations have the same columns, so any can read any other."""

from dataclasses import dataclass

from dialects import only_duckdb

TYPES = {
    "id": "BIGINT",
    "k": "BIGINT",
    "g": "VARCHAR",
    "v": "BIGINT",
    "d": "DECIMAL(18, 2)",
    "ts": "TIMESTAMP",
    "f": "DOUBLE",
}
COLUMNS = ", ".join(TYPES)

#: In DuckDB each row also has `wm`: the watermark before its append. This one makes no row late.
EARLIEST = "TIMESTAMP '1000-01-01'"


@dataclass(frozen=True)
class Relation:
    #: A name, or a query.
    sql: str
    #: Whether rows are only added.
    is_log: bool = False
    #: For DuckDB, the watermark of `ts`, if it has one.
    watermark: str | None = None
    #: Whether the view is created with EMIT ON WINDOW CLOSE.
    closes: bool = False
    #: For DuckDB, the ids of its late rows.
    late: str | None = None
    #: Its primary key, if it is declared with one. A view then gets a sink at once.
    key: tuple[str, ...] = ()


def select(of: str | None = None, wm: str = EARLIEST, **given: str) -> str:
    """A SELECT of all columns. Those that are not given come from the table `of`, or are NULL."""
    defaults = {name: f"{of}.{name}" if of else f"CAST(NULL AS {kind})" for name, kind in TYPES.items()}
    items = ", ".join(f"{value} AS {name}" for name, value in (defaults | given).items())
    return f"SELECT {items}{only_duckdb(f', {wm} AS wm')}"


def least_watermark(one: Relation, other: Relation) -> str | None:
    return one.watermark and other.watermark and f"least({one.watermark}, {other.watermark})"
