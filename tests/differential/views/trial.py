"""One trial: four sources, and views and sinks that are created and read while rows arrive."""

import math
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime
from random import Random
from typing import Any

import duckdb
import shoal
from dialects import for_duckdb, for_shoal
from harness import Rows
from mortal_mesh import MortalMesh
from relations import Relation
from shapes import Shapes
from sources import Changes, Events

LABELS = "(VALUES (0, 'ant'), (1, 'one'), (1, 'uno'), (2, NULL), (17, 'bee'), (NULL, 'none')) AS t (k, label)"

#: How long views and sinks may take to catch up after the last append.
CATCH_UP_SECONDS = 90

#: A report shows this many rows of each side.
SHOWN_ROWS = 4


@dataclass
class Trial:
    mesh: MortalMesh
    dice: Random
    bucket: str
    counts: Counter[str]
    oracle: duckdb.DuckDBPyConnection = field(default_factory=lambda: duckdb.connect(config={"threads": 1}))
    relations: dict[str, Relation] = field(default_factory=dict)
    statements: dict[str, str] = field(default_factory=dict)
    with_sinks: list[str] = field(default_factory=list)
    #: The first fault of each name.
    faults: dict[str, str] = field(default_factory=dict)

    def run(self, views: int, appends: int, kills: float, pauses: float, only: list[str] | None) -> None:
        dice, bucket = self.dice, self.bucket
        start = datetime.fromisoformat(dice.choice(["2026-03-01 12:00:00", "1969-12-31 23:59:40"]))
        sources: list[Events | Changes] = [Events(dice, f"{bucket}.{name}", start) for name in ("clicks", "taps")]
        sources += [Changes(dice, f"{bucket}.{name}", start, ids) for name, ids in [("few", 30), ("many", 900)]]
        self.oracle.execute(f"CREATE SCHEMA {bucket}")
        for statement in [f"CREATE TABLE IF NOT EXISTS {bucket}.labels AS FROM {LABELS}"] + [
            it.statement for it in sources
        ]:
            self.oracle.execute(for_duckdb(statement))
            self.sql(statement)
        for source in sources:
            self.relations[source.name], self.statements[source.name] = source.relation, source.statement
        shapes = Shapes(dice, f"{bucket}.labels", [it.relation for it in sources], [])
        created_before = Counter(dice.choice([0, dice.randrange(appends)]) for _ in range(views))
        for number in range(appends):
            for _ in range(created_before[number]):
                self.create_view(shapes, shapes.query(only))
            if dice.random() < 0.7 * views / appends:
                self.create_sink(dice.choice(list(self.relations)))
            source = dice.choice(sources)
            self.append(source, number)
            # The steps for this append are under way now.
            if dice.random() < kills:
                self.mesh.kill_one()
            self.check_read(dice.choice(self.readers(source.name)))
            self.mesh.revive()
            # A later change may overwrite a wrong row.
            if pauses and dice.random() < pauses:
                self.catch_up()
                for name in self.with_sinks:
                    self.check_outputs(name)
        self.check_end()
        for source in sources:
            self.sql(f"DROP SOURCE IF EXISTS {source.name} CASCADE")

    def sql(self, text: str) -> Rows:
        return self.mesh.ask(lambda mesh: list(mesh.sql(for_shoal(text)).rows()))

    def append(self, source: Events | Changes, number: int) -> None:
        rows = source.next_append(self.oracle)
        self.mesh.ask(lambda mesh: mesh.append(source.name, rows, request_id=str(number)))
        self.counts["events" if source.relation.is_log else "changes"] += len(rows)

    def readers(self, source: str) -> list[str]:
        """The source, and all views above it."""
        found = [source]
        for name, relation in self.relations.items():
            if name != source and any(it in relation.sql for it in found):
                found.append(name)
        return found

    def create_view(self, shapes: Shapes, query: Relation) -> None:
        name = f"{self.bucket}.v{len(self.statements):03}"
        emit = " EMIT ON WINDOW CLOSE" * query.closes
        key = f" WITH (primary_key = '{', '.join(query.key)}')" * bool(query.key)
        self.statements[name] = f"CREATE MATERIALIZED VIEW IF NOT EXISTS {name}{key} AS {query.sql}{emit}"
        self.oracle.execute(f"CREATE VIEW {name} AS {for_duckdb(query.sql)}")
        try:
            self.sql(self.statements[name])
        except shoal.Error as error:
            self.faults[name] = f"is refused: {error.message}"
            return
        self.relations[name] = query
        shapes.views.append(replace(query, sql=name))
        if query.key:
            self.create_sink(name)

    def create_sink(self, name: str) -> None:
        options = f"connector = 'delta', table = '{name}_copy', interval = '1 second'"
        try:
            self.sql(f"CREATE SINK IF NOT EXISTS {name}_sink FROM {name} WITH ({options})")
            self.with_sinks.append(name)
        except shoal.Error as error:
            if self.relations[name].is_log or "primary_key" not in error.hint:
                self.faults.setdefault(name, f"has its sink refused: {error}")
            self.counts["sinks refused for lack of a key"] += 1

    def catch_up(self) -> list[dict[str, Any]]:
        """Waits for views and sinks, and returns the details of the views."""
        until, last = time.monotonic() + CATCH_UP_SECONDS, None
        while True:
            states = self.mesh.ask(lambda mesh: [it for it in mesh.streams() if it.name.startswith(f"{self.bucket}/")])
            behind = [it for it in states if any(read["behind_appends"] for read in it.details["inputs"])]
            # A listing is not taken at one moment, so two must agree.
            marks = [(it.details["appends"], it.details["inputs"]) for it in states]
            if (marks == last and (not behind or self.faults)) or time.monotonic() > until:
                break
            last = marks
            time.sleep(1)
        for state in behind:
            self.faults.setdefault(state.name.replace("/", "."), f"does not catch up: {state.error}")
        return [dict(it.details) for it in states if it.kind == "view"]

    def check_end(self) -> None:
        views = self.catch_up()
        self.counts.update(f"{it['mode']} views" for it in views)
        self.counts.update("views with lookups" for it in views if "a change touches" in (it["why_recomputed"] or ""))
        for name in self.relations:
            self.check_read(name)
            self.check_outputs(name)

    def check_read(self, name: str) -> None:
        self.compare(name, "reads", lambda: self.sql(f"FROM {name}"))

    def check_outputs(self, name: str) -> None:
        def tail(mesh: shoal.Mesh) -> Rows:
            return [tuple(row[column] for column in row if column[0] != "_") for row in mesh.tail(name, after=0)]

        def copy() -> Rows:
            try:
                return self.sql(f"FROM {name}_copy")
            except shoal.Error as error:
                # A sink creates its table with the first rows.
                if error.kind != "not_found":
                    raise
                return []

        relation, path = self.relations[name], name.replace(".", "/")
        if relation.is_log:
            self.compare(name, "tails", lambda: self.mesh.ask(tail))
        if relation.late:
            self.compare(name, "late rows", lambda: self.sql(f"SELECT DISTINCT id FROM late('{path}')"), relation.late)
        if name in self.with_sinks:
            self.compare(name, "sinks of logs" if relation.is_log else "sinks of changes", copy)

    def compare(self, name: str, what: str, ours: Callable[[], Rows], query: str | None = None) -> None:
        query = query or f"SELECT COLUMNS(lambda c: c NOT IN ('wm', '_at')) FROM {name}"
        theirs = self.oracle.execute(for_duckdb(query)).fetchall()
        try:
            fault = describe_difference(ours(), theirs)
        except shoal.Error as error:
            fault = str(error)
        if fault:
            self.faults.setdefault(name, f"is wrong in {what}: {fault}")
        else:
            self.counts[f"right {what}" if theirs else "right, but empty"] += 1


def describe_difference(ours: Rows, theirs: Rows) -> str | None:
    """Compares rows in any order. Floats, which are the last columns, may differ in their last bits."""

    def is_same(one: Any, other: Any) -> bool:
        are_floats = isinstance(one, float) and isinstance(other, float)
        return math.isclose(one, other, abs_tol=1e-6) if are_floats else bool(one == other)

    def values(rows: Rows) -> list[Any]:
        return [value for row in sorted(rows, key=lambda row: [(it is None, it) for it in row]) for value in row]

    if len(ours) == len(theirs) and all(map(is_same, values(ours), values(theirs))):
        return None
    lines = [f"{len(ours)} rows, and {len(theirs)} in DuckDB"]
    for engine, rows in [("Shoal", Counter(ours) - Counter(theirs)), ("DuckDB", Counter(theirs) - Counter(ours))]:
        lines += [f"only in {engine}: {' | '.join(map(str, row))}" for row in list(rows)[:SHOWN_ROWS]]
    return "\n    ".join(lines)
