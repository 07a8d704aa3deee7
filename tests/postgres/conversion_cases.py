"""Every pair of types in every context, as literals and as the columns of tables and files."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from dataclasses import dataclass

#: For each column its type and three values. Equal numbers and times recur, and so do neighbours that a type confuses.
COLUMNS = {
    "flag": ("BOOLEAN", ["true", "false", "true"]),
    "small": ("SMALLINT", ["7", "-3", "0"]),
    "whole": ("INTEGER", ["7", "20458", "16777217"]),
    "big": ("BIGINT", ["7", "-20", "20260105"]),
    "price": ("DECIMAL(10, 2)", ["7.00", "8.37", "20.46"]),
    "fine": ("DECIMAL(30, 18)", ["7", "8.37", "0.000000000000000003"]),
    "single": ("REAL", ["7", "2.25", "16777216"]),
    "ratio": ("DOUBLE PRECISION", ["7", "8.37", "1e20"]),
    "word": ("VARCHAR", ["tea", "Ab c", "zebra"]),
    "digits": ("VARCHAR", ["7", "100", "-20"]),
    "spelled": ("VARCHAR", ["2026-01-05", "2026-01-05 08:30:00", "1999-12-31"]),
    "born": ("DATE", ["2026-01-05", "1970-01-08", "9999-12-30"]),
    "opens": ("TIME", ["08:30:00", "00:00:00", "23:59:59.5"]),
    "seen": ("TIMESTAMP", ["2026-01-05 08:30:00", "2026-01-05 00:00:00", "1970-01-08 00:00:00"]),
    "sent": ("TIMESTAMPTZ", ["2026-01-05T10:30:00+02:00", "2026-01-04T19:00:00-05:00", "2026-01-05T09:00:00Z"]),
    "pause": ("INTERVAL", ["7 days", "90 minutes", "25 hours"]),
    "raw": ("BYTEA", ["tea", "7", "zz"]),
    "items": ("INTEGER[]", ["7", "7, 8", "1, 2"]),
}

#: Literals that have no type of their own.
BARE = ["7", "8.37", "20260105", "'7'", "'8.37'", "'tea'", "'2026-01-05'", "'2026-01-05 08:30:00'", "'08:30:00'"]
BARE += ["'true'", "'7 days'", "NULL"]

INFERRED = ["flag", "big", "ratio", "word", "born", "seen", "sent"]
TYPED = [name for name in COLUMNS if name not in ("opens", "pause")]

#: Where Shoal has the columns, and which of them. The oracles always have them in the table `kinds`.
SOURCES = {
    "kinds": TYPED,
    "'kinds/a.parquet'": [*TYPED, "opens"],
    "'kinds/a.arrow'": list(COLUMNS),
    "'kinds/a.orc'": TYPED,
    "'kinds/a.avro'": [name for name in TYPED if name != "small"],
    "'kinds/a.csv'": INFERRED,
    "'kinds/a.jsonl'": INFERRED,
    "'kinds/a.xlsx'": INFERRED,
}

OPERATORS = ["=", "<", ">=", "IS DISTINCT FROM", "+", "-", "*", "/", "%", "||"]
EXPRESSIONS = {operator: f"{{a}} {operator} {{b}}" for operator in OPERATORS} | {
    "BETWEEN": "{a} BETWEEN {b} AND {b}",
    "IN": "{a} IN ({b}, {b})",
    "CASE WHEN": "CASE {a} WHEN {b} THEN 1 ELSE 0 END",
    "CASE THEN": "CASE WHEN x.id = 1 THEN {a} ELSE {b} END",
    "list": "ARRAY[{a}, {b}]",
    **{name: f"{name}({{a}}, {{b}})" for name in ("coalesce", "nullif", "greatest", "power", "starts_with")},
}
ROWS = {
    "IN SELECT": "SELECT x.id FROM {t} x WHERE {a} IN (SELECT {b} FROM {t} y)",
    "ANY": "SELECT x.id FROM {t} x WHERE {a} < ANY (SELECT {b} FROM {t} y)",
    "JOIN": "SELECT x.id, y.id FROM {t} x JOIN {t} y ON {a} = {b}",
    "USING": "SELECT i, j FROM (SELECT id AS i, {a} AS k FROM {t} x) p "
    "JOIN (SELECT id AS j, {b} AS k FROM {t} y) q USING (k)",
    **{name: f"SELECT {{a}} FROM {{t}} x {name} SELECT {{b}} FROM {{t}} y" for name in ("UNION", "EXCEPT")},
    "lag": "SELECT x.id, lag({a}, 1, {b}) OVER (ORDER BY x.id) FROM {t} x JOIN {t} y ON x.id = y.id",
}
ARGUMENTS = ["abs({a})", "floor({a})", "sqrt(abs({a}))", "round({a})", "upper({a})", "length({a})", "NOT {a}", "-{a}"]
ARGUMENTS += ["date_trunc('month', {a})", "date_part('year', {a})", "substr('abcdefghi', {a})", "{a} LIKE '7%'"]
AGGREGATES = ["sum({a})", "avg({a})", "min({a})", "bool_or({a})", "stddev({a})"]


@dataclass(frozen=True)
class Case:
    context: str
    operands: tuple[str, ...]
    #: The table that Shoal reads; `None` if all operands are literals.
    source: str | None
    #: The last statement gives the answer. `{t}` stands for the table.
    statements: tuple[str, ...]

    def texts(self, table: str) -> list[str]:
        return [statement.replace("{t}", table) for statement in self.statements]


def literal(column: str, row: int) -> str:
    kind, values = COLUMNS[column]
    return f"CAST(ARRAY[{values[row]}] AS {kind})" if column == "items" else f"CAST('{values[row]}' AS {kind})"


def rows_query(columns: list[str]) -> str:
    rows = (", ".join([f"{row + 1} AS id", *(f"{literal(it, row)} AS {it}" for it in columns)]) for row in range(3))
    return " UNION ALL ".join(f"SELECT {row}" for row in rows)


def cases() -> Iterator[Case]:
    for source, columns in [(None, list(COLUMNS)), *SOURCES.items()]:
        for one, other in itertools.product(columns + BARE, repeat=2):
            if source is None or one in COLUMNS or other in COLUMNS:
                yield from pair_cases(source, one, other)
        for one in columns + (BARE if source is None else []):
            yield from single_cases(source, one)


def operand(name: str, source: str | None, table: str) -> str:
    if name not in COLUMNS:
        return name
    return f"{table}.{name}" if source else literal(name, int(table == "y"))


def pair_cases(source: str | None, one: str, other: str) -> Iterator[Case]:
    pairs = {name: f"SELECT x.id, y.id, {it} AS v FROM {{t}} x, {{t}} y" for name, it in EXPRESSIONS.items()}
    for context, query in (pairs | ROWS).items():
        text = query.format(a=operand(one, source, "x"), b=operand(other, source, "y"), t="{t}")
        yield Case(context, (one, other), source, (text,))


def single_cases(source: str | None, one: str) -> Iterator[Case]:
    value = operand(one, source, "x")
    for call in ARGUMENTS + AGGREGATES:
        yield Case(call.format(a="a"), (one,), source, (f"SELECT {call.format(a=value)} FROM {{t}} x",))
    for target in TYPED:
        create = f"CREATE TEMP TABLE assigned (v {COLUMNS[target][0]})"
        insert = f"INSERT INTO assigned SELECT {value} FROM {{t}} x"
        statements = ("DROP TABLE IF EXISTS assigned", create, insert, "SELECT v FROM assigned")
        yield Case("INSERT", (one, target), source, statements)
