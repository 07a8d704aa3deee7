"""Generates queries that have exactly one right answer.

Rows are limited or numbered only in an order of all columns that are shown. Estimates keep joins from growing.
"""

import itertools
import random
from dataclasses import dataclass, replace

from expressions import COMPARISONS, Expressions
from tables import Relation, Scale, Type, Value, relations

#: A join without an equality compares at most this many pairs of rows.
PAIRS_MAX = 40_000

JOINS = ["JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "SEMI JOIN", "ANTI JOIN"]
SET_OPERATIONS = ["UNION ALL", "UNION ALL", "UNION", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL"]
ROW_FRAMES = ["2 PRECEDING AND CURRENT ROW", "1 FOLLOWING AND 3 FOLLOWING", "UNBOUNDED PRECEDING AND 1 PRECEDING"]


@dataclass(frozen=True)
class Query:
    sql: str
    is_ordered: bool


def generate(dice: random.Random, scale: Scale) -> Query:
    generator = Generator(dice, scale)
    ctes = [generator.cte() for _ in range(dice.choice([0, 0, 0, 1, 1, 2]))]
    is_ordered = generator.chance(0.4)
    query = generator.query(depth=dice.choice([0, 1, 1, 2]))
    if is_ordered:
        query = generator.sort(query, has_limit=generator.chance(0.5))
    return Query(f"WITH {', '.join(ctes)} {query.sql}" if ctes else query.sql, is_ordered)


class Generator:
    """Generates the parts of one query. ``depth`` is the number of levels of subqueries that a part may have."""

    def __init__(self, dice: random.Random, scale: Scale) -> None:
        self.dice, self.tables = dice, relations(scale)
        self.weights = [8 if table.rows else 1 for table in self.tables]
        self.rows_max = max(2 * max(scale.rows.values()), 5_000)
        self.numbers = itertools.count(1)

    def chance(self, probability: float) -> bool:
        return self.dice.random() < probability

    def over(self, columns: list[Value]) -> Expressions:
        return Expressions(self.dice, columns)

    def cte(self) -> str:
        name, query = f"cte{next(self.numbers)}", self.query(depth=0)
        self.tables.append(replace(query, sql=name))
        self.weights.append(25)
        return f"{name} AS ({query.sql})"

    def query(self, depth: int) -> Relation:
        query = self.select(depth)
        while self.chance(0.13):
            source = self.source(depth=0)
            values = [self.over(source.columns).value(column.type) for column in query.columns]
            other = project(values, source.sql + self.where(source, depth), source.rows)
            sql = f"({query.sql}) {self.dice.choice(SET_OPERATIONS)} ({other.sql})"
            query = Relation(sql, query.columns, query.rows + other.rows)
        return query

    def sort(self, query: Relation, has_limit: bool) -> Relation:
        keys = self.dice.sample(query.columns, len(query.columns))
        sql = f"{query.sql} ORDER BY {self.over(keys).order(keys)}"
        if not has_limit:
            return replace(query, sql=sql)
        limit, offset = self.dice.choice([1, 4, 30, 500]), self.dice.choice(["", "", " OFFSET 3"])
        return Relation(f"{sql} LIMIT {limit}{offset}", query.columns, min(query.rows, limit))

    def select(self, depth: int) -> Relation:
        source = self.source(depth)
        rest, of = source.sql + self.where(source, depth), self.over(source.columns)
        shape = self.dice.choice(["rows", "rows", "groups", "groups", "window"])
        if shape == "groups":
            return self.groups(of, rest, source.rows)
        if shape == "window":
            return self.window(of, rest, source.rows)
        values = [of.value() for _ in range(self.dice.randint(1, 4))]
        if depth and self.chance(0.25):
            values.append(self.scalar_subquery(source, depth))
        return project(values, rest, source.rows, "DISTINCT " * self.chance(0.2))

    def groups(self, of: Expressions, rest: str, rows: int) -> Relation:
        keys = list(dict.fromkeys(of.column() for _ in range(self.dice.randint(0, 3))))
        if keys:
            form = self.dice.choice(["{}"] * 7 + ["ROLLUP ({})", "CUBE ({})", "GROUPING SETS (({}), ())"])
            rest += " GROUP BY " + form.format(", ".join(key.sql for key in keys))
            rows = rows if form == "{}" else rows << len(keys)
        aggregates = [of.aggregate() for _ in range(self.dice.randint(1, 3))]
        if self.chance(0.25):
            rest += f" HAVING {self.over([*keys, of.aggregate()]).condition()}"
        return project(keys + aggregates, rest, rows if keys else 1)

    def window(self, of: Expressions, rest: str, rows: int) -> Relation:
        shown = list(dict.fromkeys(of.column() for _ in range(self.dice.randint(2, 4))))
        of = self.over(shown)
        keys = self.dice.sample(shown, self.dice.randint(0, min(2, len(shown))))
        partition = f"PARTITION BY {', '.join(key.sql for key in keys)}" if keys else ""
        # Rows that tie in the total order look the same, so it does not matter which gets which value.
        total, partial = (f"{partition} ORDER BY {of.order(by)}" for by in (shown, [of.column()]))
        moved = of.column()
        by_position = [
            Value(f"CAST({self.dice.choice(['row_number()', 'ntile(3)'])} OVER ({total}) AS BIGINT)", Type.INTEGER, 2),
            Value(f"{self.dice.choice(['lag', 'lead', 'first_value'])}({moved.sql}) OVER ({total})", moved.type, 2),
            of.aggregate(over=f" OVER ({total} ROWS BETWEEN {self.dice.choice(ROW_FRAMES)})"),
        ]
        by_peers = [
            Value(f"CAST({self.dice.choice(['rank', 'dense_rank'])}() OVER ({partial}) AS BIGINT)", Type.INTEGER, 2),
            of.aggregate(over=f" OVER ({partition})"),
            of.aggregate(over=f" OVER ({partial})"),
        ]
        functions = self.dice.sample([self.dice.choice(by_position), *by_peers], self.dice.randint(1, 2))
        if self.chance(0.2):
            rest += f" QUALIFY {self.over(functions[:1]).condition()} OR {functions[0].sql} IS NULL"
        return project(shown + functions, rest, rows)

    def table(self, depth: int) -> Relation:
        if depth and self.chance(0.35):
            query = self.query(depth - 1)
            query = self.sort(query, has_limit=True) if self.chance(0.2) else query
            table = replace(query, sql=f"({query.sql})")
        else:
            table = self.dice.choices(self.tables, self.weights)[0]
        alias = f"t{next(self.numbers)}"
        columns = [replace(column, sql=f"{alias}.{column.sql}") for column in table.columns]
        return Relation(f"{table.sql} {alias}", columns, table.rows)

    def source(self, depth: int) -> Relation:
        left = self.table(depth)
        for _ in range(self.dice.choice([0, 0, 1, 1, 2])):
            right, join = self.table(depth), self.dice.choice(JOINS)
            if match := self.match(left, right):
                condition, rows = match
                if self.chance(0.3):
                    condition += f" AND {self.over(left.columns + right.columns).condition()}"
                columns = left.columns if join.startswith(("SEMI", "ANTI")) else left.columns + right.columns
                left = Relation(f"{left.sql} {join} {right.sql} ON {condition}", columns, rows)
        return left

    def match(self, left: Relation, right: Relation) -> tuple[str, int] | None:
        """Returns a condition on both sides and the rows of their join, or ``None`` if those would be too many."""
        pairs = left.rows * right.rows
        for _ in range(30):
            one = self.dice.choice(left.columns)
            # Columns of one name have values in common.
            namesakes = [column for column in right.columns if column.sql.split(".")[1] == one.sql.split(".")[1]]
            other = self.over(namesakes if self.chance(0.7) else right.columns).column(one.type)
            rows = pairs // max(min(one.distinct, left.rows), min(other.distinct, right.rows), 1)
            operator = "="
            if pairs <= PAIRS_MAX and self.chance(0.25):
                operator, rows = self.dice.choice([*COMPARISONS, *["IS NOT DISTINCT FROM"] * 3]), pairs
            if other in right.columns and rows <= self.rows_max:
                return f"({one.sql} {operator} {other.sql})", max(rows, left.rows, right.rows)
        return None

    def where(self, source: Relation, depth: int) -> str:
        conditions = self.conditions(source, depth)
        return f" WHERE {' AND '.join(conditions)}" if conditions else ""

    def conditions(self, source: Relation, depth: int) -> list[str]:
        of = self.over(source.columns)
        conditions = [of.condition()] if self.chance(0.5) else []
        if depth and self.chance(0.35):
            test = self.subquery_test(source, depth)
            conditions.append(f"({test} OR {of.condition()})" if self.chance(0.2) else test)
        return conditions

    def subquery_test(self, outer: Relation, depth: int) -> str:
        negation, kind = self.dice.choice(["", "NOT "]), self.dice.choice(["exists", "in", "scalar"])
        if kind == "scalar":
            value = self.scalar_subquery(outer, depth)
            return f"{self.over(outer.columns).value(value.type).sql} {self.dice.choice(COMPARISONS)} {value.sql}"
        inner = self.subquery_source(outer, depth, is_correlated=self.chance(0.9 if kind == "exists" else 0.25))
        if kind == "exists":
            return f"{negation}EXISTS (SELECT 1 FROM {inner.sql})"
        value = self.over(inner.columns).value()
        quantified = f"{self.dice.choice(COMPARISONS)} {self.dice.choice(['ANY', 'ALL'])}"
        operator = quantified if outer.rows * inner.rows <= PAIRS_MAX and self.chance(0.3) else f"{negation}IN"
        return f"{self.over(outer.columns).value(value.type).sql} {operator} (SELECT {value.sql} FROM {inner.sql})"

    def scalar_subquery(self, outer: Relation, depth: int) -> Value:
        inner = self.subquery_source(outer, depth, is_correlated=self.chance(0.6))
        value = self.over(inner.columns).aggregate()
        return replace(value, sql=f"(SELECT {value.sql} FROM {inner.sql})")

    def subquery_source(self, outer: Relation, depth: int, is_correlated: bool) -> Relation:
        """Generates all that follows FROM in a subquery."""
        inner = self.source(depth - 1)
        conditions = self.conditions(inner, depth - 1)
        if is_correlated and (match := self.match(outer, inner)):
            conditions.append(match[0])
        return replace(inner, sql=f"{inner.sql} WHERE {' AND '.join(conditions)}") if conditions else inner


def project(values: list[Value], rest: str, rows: int, quantifier: str = "") -> Relation:
    """Builds a SELECT. ``rest`` is all that follows FROM."""
    items = ", ".join(f"{value.sql} AS v{at}" for at, value in enumerate(values))
    columns = [replace(value, sql=f"v{at}") for at, value in enumerate(values)]
    return Relation(f"SELECT {quantifier}{items} FROM {rest}", columns, rows)
