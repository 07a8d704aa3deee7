"""Sources with random rows, and tables in DuckDB that have the same."""

from datetime import datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any

import duckdb
import pyarrow as pa
from dialects import either, seconds
from relations import COLUMNS, EARLIEST, TYPES, Relation

Row = dict[str, Any]

DECLARED = ", ".join(f"{name} {kind}" for name, kind in TYPES.items())
TEXTS = ["", "ant", "bee", "Ärmel", "more than twelve bytes long"]
NULL_SHARE = 0.1


def random_values(dice: Random) -> Row:
    values = {
        "k": dice.randrange(dice.choice([4, 40])),
        "g": dice.choice(TEXTS),
        "v": dice.randrange(-10, 30),
        "d": Decimal(dice.randrange(-500, 5000)).scaleb(-2),
        # Quarters add up exactly. A sum from which the large value is subtracted has lost them.
        "f": 1e18 if dice.random() < 0.002 else dice.randrange(-40, 400) / 4,
    }
    return {name: None if dice.random() < NULL_SHARE else value for name, value in values.items()}


class Events:
    """A source that only grows. Its times are out of order, and often just at the border of a window."""

    def __init__(self, dice: Random, name: str, start: datetime) -> None:
        self.dice, self.name, self.time, self.rows = dice, name, start, 0
        delay = seconds(dice.choice([0, 2, 7]))
        self.relation = Relation(name, True, f"(SELECT coalesce(max(ts) - {delay}, {EARLIEST}) FROM {name})")
        self.statement = either(
            f"CREATE SOURCE IF NOT EXISTS {name} ({DECLARED}, WATERMARK FOR ts AS ts - {delay}) WITH (idle = 0)",
            f"CREATE TABLE {name} ({DECLARED}, wm TIMESTAMP, _at BIGINT)",
        )

    def next_append(self, oracle: duckdb.DuckDBPyConnection) -> list[Row]:
        dice, rows = self.dice, []
        self.time += timedelta(seconds=dice.choice([0, 1, 3, 8, 20]))
        for _ in range(dice.choice([1, 3, 15, 80])):
            self.rows += 1
            age = timedelta(seconds=int(dice.expovariate(0.25)), microseconds=dice.choice([0, 0, 0, 1, -1, 250_000]))
            rows.append({"id": self.rows, "ts": self.time - age, **random_values(dice)})
        oracle.register("appended", pa.Table.from_pylist(rows))
        values = f"{COLUMNS}, {self.relation.watermark}, {self.rows}"
        oracle.execute(f"INSERT INTO {self.name} SELECT {values} FROM appended")
        return rows


class Changes:
    """A source with a primary key. It gets some thousand changes, so that its log is cleaned."""

    def __init__(self, dice: Random, name: str, start: datetime, ids: int) -> None:
        self.dice, self.name, self.start, self.ids = dice, name, start, ids
        self.key = dice.choice([["id"], ["id"], ["g", "id"]])
        self.present: dict[tuple[Any, ...], Row] = {}
        self.relation = Relation(name, key=tuple(self.key))
        self.statement = either(
            f"CREATE SOURCE IF NOT EXISTS {name} ({DECLARED}, PRIMARY KEY ({', '.join(self.key)}))",
            f"CREATE TABLE {name} ({DECLARED}, wm TIMESTAMP)",
        )

    def next_append(self, oracle: duckdb.DuckDBPyConnection) -> list[Row]:
        rows = []
        if self.dice.random() < 0.2:
            # Whole groups go, or all rows.
            texts = self.dice.sample([*TEXTS, None], self.dice.choice([1, 3, len(TEXTS) + 1]))
            rows = [self.delete(key) for key, row in list(self.present.items()) if row["g"] in texts]
        rows = rows or [self.change() for _ in range(self.dice.choice([1, 10, self.ids, 2 * self.ids]))]
        oracle.execute(f"DELETE FROM {self.name}")
        if self.present:
            oracle.register("present", pa.Table.from_pylist(list(self.present.values())))
            oracle.execute(f"INSERT INTO {self.name} BY NAME FROM present")
        return rows

    def change(self) -> Row:
        dice = self.dice
        time = self.start + timedelta(seconds=dice.randrange(60))
        row = {"id": dice.randrange(self.ids), "ts": time, **random_values(dice)}
        if "g" in self.key:
            row["g"] = dice.choice(TEXTS[:2])
        key = tuple(row[name] for name in self.key)
        if dice.random() < 0.25:
            return self.delete(key)
        if key in self.present and dice.random() < 0.5:
            # One column changes, or none.
            column = dice.choice(list(TYPES))
            row = self.present[key] | {column: row[column]}
        self.present[key] = row
        return row

    def delete(self, key: tuple[Any, ...]) -> Row:
        self.present.pop(key, None)
        return {**dict(zip(self.key, key)), "_deleted": True}
