"""Generates the queries of views. For DuckDB, the rules of docs/guides/streams/sql.md are spelled out in plain SQL."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random

from dialects import either, only_duckdb, seconds, shifted
from relations import TYPES, Relation, least_watermark, select

CONDITIONS = ["a.v > 3", "a.k < 3 OR a.k IS NULL", "a.g <> 'bee'", "a.id % 3 <> 1", "a.d BETWEEN 0 AND 30"]

#: What each column of a group may be. No other view reads `x`, whose last bits are not fixed.
SUMS = {
    "id": ["count(*)"],
    "k": ["count(a.g)"],
    "v": ["sum(a.v)", "count(a.v)", "sum(a.v * a.k)"],
    "d": ["sum(a.d)"],
    "x": ["avg(a.v)", "avg(a.d)", "count(a.f)"],
}
AGGREGATES = {
    "id": ["count(*)", "max(a.id)"],
    "k": ["count(DISTINCT a.g)", "min(a.k)"],
    "g": ["min(a.g)", "max(a.g)"],
    "v": ["sum(a.v)", "sum(DISTINCT a.v)", "max(a.v)", "bit_xor(a.v)", "bool_or(a.v > 25)"],
    "d": ["sum(a.d)", "min(a.d)"],
    "ts": ["max(a.ts)"],
    "f": ["sum(a.f)", "max(a.f)"],
    "x": ["avg(a.f)", "avg(a.v)", "avg(DISTINCT a.v)", "count(*)", "var_pop(a.v)"],
}

#: Rows that tie in this order are equal.
TOTAL_ORDER = ", ".join(f"a.{name}" for name in TYPES)


@dataclass
class Shapes:
    dice: Random
    #: A table with the columns `k` and `label`.
    labels: str
    sources: list[Relation]
    views: list[Relation]

    def query(self, only: list[str] | None) -> Relation:
        [shape] = self.dice.choices(only or list(SHAPES), None if only else list(SHAPES.values()))
        relation: Relation = getattr(self, shape)()
        return relation

    def input(self, fits: Callable[[Relation], object] = lambda _: True) -> Relation:
        # A view over one that is no log runs whole, which shows less.
        views = [it for it in self.views if fits(it) and (it.is_log or self.dice.random() < 0.15)]
        found = self.dice.choice(views if views and self.dice.random() < 0.5 else list(filter(fits, self.sources)))
        if self.dice.random() < 0.75:
            return found
        inner = self.rows(found)
        return replace(inner, sql=f"({inner.sql})")

    def timed_input(self) -> Relation:
        return self.input(lambda it: it.watermark)

    def rows(self, a: Relation | None = None) -> Relation:
        a, dice = a or self.input(), self.dice
        join = f"{dice.choice(['', 'LEFT '])}JOIN {self.labels} b ON a.k = b.k"
        choices = [
            f"{select('a', 'a.wm', v='a.v - 2')} FROM {a.sql} a WHERE {dice.choice(CONDITIONS)}",
            f"{select('a', 'a.wm', g='b.label')} FROM {a.sql} a {join}",
            f"{select('a', 'a.wm', v='unnest([a.v, a.k])')} FROM {a.sql} a",
            f"{select('a', 'a.wm')} FROM {a.sql} a WHERE a.k IN (SELECT k FROM {self.labels})",
        ]
        return Relation(dice.choices(choices, [5, 2, 1, 1])[0], a.is_log, a.watermark)

    def union(self) -> Relation:
        a, b = self.input(), self.input()
        sql = " UNION ALL ".join(f"{select('a', 'a.wm')} FROM {it.sql} a" for it in (a, b))
        return Relation(sql, a.is_log and b.is_log, least_watermark(a, b))

    def grouped(self, rows: str, keys: dict[str, str]) -> str:
        dice, calls = self.dice, {}
        for name, choices in dice.choice([SUMS, AGGREGATES]).items():
            condition = f" FILTER (WHERE {dice.choice(CONDITIONS)})" * (dice.random() < 0.15)
            if name in ("id", "v") or dice.random() < 0.7:
                calls[name] = f"CAST({dice.choice(choices)}{condition} AS {TYPES.get(name, 'DOUBLE')})"
        grouping = f" GROUP BY {', '.join(keys.values())}" * bool(keys)
        return f"{select(**calls | keys)} FROM {rows}{grouping}{' HAVING count(*) % 3 > 0' * (dice.random() < 0.2)}"

    def groups(self) -> Relation:
        keys = [{}, {"k": "a.k"}, {"g": "a.g"}, {"k": "a.k", "g": "a.g"}, {"id": "a.id % 300"}]
        rows = f"({self.join().sql})" if self.dice.random() < 0.15 else self.input().sql
        return Relation(self.grouped(f"{rows} a", self.dice.choice(keys)))

    def distinct(self) -> Relation:
        a, b = self.input().sql, self.input().sql
        operator = self.dice.choice(["UNION", "EXCEPT", "INTERSECT"])
        choices = [f"SELECT DISTINCT k, g FROM {a} a", f"SELECT k, g FROM {a} a {operator} SELECT k, g FROM {b} b"]
        return Relation(f"{select(k='a.k', g='a.g')} FROM ({self.dice.choice(choices)}) a")

    def top(self) -> Relation:
        order, count = f"ORDER BY a.v DESC NULLS LAST, {TOTAL_ORDER}", self.dice.choice([1, 3])
        choices = [f"{order} LIMIT {count * 4}", f"QUALIFY row_number() OVER (PARTITION BY a.k {order}) <= {count}"]
        return Relation(f"{select('a')} FROM {self.input().sql} a {self.dice.choice(choices)}")

    def join(self) -> Relation:
        kind = self.dice.choice(["INNER", "INNER", "LEFT", "FULL"])
        on = self.dice.choice(["a.k = b.id", "a.id = b.id", "a.k = b.id AND a.v < b.v"])
        tables = f"{self.input().sql} a {kind} JOIN {self.input().sql} b"
        return Relation(f"{select('a', k='b.id', d='b.d', v='a.v + b.v')} FROM {tables} ON {on}")

    def keyed_join(self) -> Relation:
        """A join of sources whose step can look up the rows that a change touches, or just cannot."""
        dice = self.dice
        a, b, c = dice.sample(self.sources, 3) if dice.random() < 0.3 else self.changing_sources()
        on = dice.choice(["a.k = b.id", "b.k = a.id", "a.id = b.id", "a.k = b.id AND a.g = b.g", "a.v = b.v"])
        on += dice.choice(["", "", " AND a.d < b.d"])
        kind = dice.choice(["INNER", "LEFT"])
        joined = dice.choice(
            [
                f"{a.sql} a {kind} JOIN {b.sql} b ON {on}",
                f"{b.sql} b {dice.choice(['INNER', 'RIGHT', 'LEFT', 'FULL'])} JOIN {a.sql} a ON {on}",
                f"{b.sql} b, {self.labels} c, {a.sql} a WHERE {on} AND c.k = b.k",
                f"{a.sql} a {kind} JOIN {c.sql} c ON a.k = c.id {kind} JOIN {b.sql} b ON {dice.choice('ac')}.v = b.id",
            ]
        )
        rows = f"{select('a', v='b.v', d='a.d + b.d')} FROM {joined}"
        # The ids of events are unique.
        key, group = a.key or ("id",), dice.choice([("id",), ("k",), ("k", "g"), ("v",)])
        first = f"row_number() OVER (PARTITION BY {', '.join(f'a.{it}' for it in key)} ORDER BY {TOTAL_ORDER}) = 1"
        sums = f"(SELECT k, sum(d) AS d FROM {b.sql} GROUP BY k) b ON a.id = b.k"
        exists = f"{dice.choice(['', 'NOT '])}EXISTS (SELECT 1 FROM {b.sql} b WHERE {on})"
        choices = [
            Relation(f"{select('a')} FROM ({rows}) a QUALIFY {first}", key=key),
            Relation(self.grouped(f"({rows}) a", {name: f"a.{name}" for name in group}), key=group),
            Relation(f"{select('a', d='CAST(b.d AS DECIMAL(18, 2))')} FROM {a.sql} a {kind} JOIN {sums}", key=key),
            Relation(f"{select('a')} FROM {a.sql} a WHERE {exists}", key=key),
        ]
        return dice.choices(choices, [3, 3, 1, 1])[0]

    def changing_sources(self) -> list[Relation]:
        a, b = self.dice.sample([it for it in self.sources if it.key], 2)
        return [a, b, b]

    def windows(self) -> Relation:
        dice = self.dice
        closes, slide = dice.random() < 0.75, dice.choice([2, 5])
        a = self.timed_input() if closes else self.input()
        size, offset = dice.choice([slide, slide, 2 * slide, 7]), dice.choice([0, 0, 0, 1, -3])
        lengths = ", ".join(map(seconds, [slide] * (slide != size) + [size] + [offset] * (offset != 0)))
        last = f"time_bucket({seconds(slide)}, ts, TIMESTAMP '1970-01-01' + {seconds(offset)})"
        ends = f"SELECT a.*, {last} + to_seconds({size} - n * {slide}) AS window_end FROM {a.sql} a, range(4) t(n)"
        held = f"FROM ({ends}) WHERE ts < window_end"
        rows = either(
            f"{'TUMBLE' if slide == size else 'HOP'}({a.sql}, ts, {lengths})",
            f"({held}{f' AND wm < window_end AND window_end <= {a.watermark}' * closes})",
        )
        sql = self.grouped(f"{rows} a", {"ts": "a.window_end"} | dice.choice([{}, {"k": "a.k"}, {"g": "a.g"}]))
        late = f"SELECT DISTINCT id {held} AND window_end <= wm"
        return Relation(sql, True, a.watermark, closes, late=late) if closes else Relation(sql)

    def sessions(self) -> Relation:
        a, gap, closes = self.timed_input(), seconds(self.dice.choice([1, 3])), self.dice.random() < 0.6
        rows = on_time(a) if closes else a.sql
        is_last = f"coalesce(lead(ts) OVER (PARTITION BY g ORDER BY ts) >= ts + {gap}, true)"
        end = f"min(ts + {gap}) FILTER (is_last) OVER (PARTITION BY g ORDER BY ts DESC)"
        theirs = f"SELECT *, {end} AS window_end FROM (SELECT *, {is_last} AS is_last FROM {rows})"
        closed = f" QUALIFY window_end <= {a.watermark}" * closes
        rows = either(f"SESSION({a.sql}, ts, {gap}, g)", f"({theirs}{closed})")
        sql = self.grouped(f"{rows} a", {"ts": "a.window_end", "g": "a.g"})
        return Relation(sql, True, a.watermark, closes) if closes else Relation(sql)

    def interval_join(self) -> Relation:
        a, b, dice = self.timed_input(), self.timed_input(), self.dice
        low, high = sorted(dice.sample([-9, -2, 0, 1, 4, 15], 2))
        bounds = [
            f"b.ts BETWEEN {shifted('a.ts', low)} AND {shifted('a.ts', high)}",
            f"{shifted('b.ts', -low)} > a.ts AND a.ts >= {shifted('b.ts', -high)}",
        ]
        keys = ["a.k = b.k", "a.k = b.k AND b.g = a.g", "a.k + 1 = b.v AND a.id <> b.id", "a.v > b.v + 25"]
        on, now = f"{dice.choice(keys)} AND {dice.choice(bounds)}", least_watermark(a, b)
        kind = dice.choice([",", "INNER", "LEFT", "LEFT", "RIGHT", "FULL"])
        rows = f"{on_time(a)} a, {on_time(b)} b WHERE {on}"
        if kind != ",":
            is_due = f"{shifted('a.ts', max(high, 0))} < {now} OR {shifted('b.ts', max(-low, 0))} < {now}"
            rows = f"{on_time(a)} a {kind} JOIN {on_time(b)} b ON {on}"
            rows += only_duckdb(f" WHERE a.ts IS NOT NULL AND b.ts IS NOT NULL OR {is_due}")
        time = "b.ts" if kind == "RIGHT" else "a.ts"
        watermark = None if kind == "FULL" else f"({now} - {seconds(max(high, -low))})"
        late = f"{late_ids(a)} UNION {late_ids(b)}"
        return Relation(f"{select('a', v='b.id', d='b.d', ts=time)} FROM {rows}", True, watermark, True, late=late)

    def first_to_arrive(self) -> Relation:
        a = self.dice.choice([it for it in self.sources if it.is_log])
        # The ids count up within an append.
        order = self.dice.choice([either("a._at", "a.id"), "a._at, a.v DESC NULLS LAST, a.id"])
        return Relation(self.first(select("a", "a.wm"), a.sql, order), True, a.watermark)

    def first_in_time(self) -> Relation:
        a = self.timed_input()
        rows = either(a.sql, f"(FROM {on_time(a)} WHERE ts < {a.watermark})")
        sql = self.first(select("a"), rows, f"a.ts, {TOTAL_ORDER}")
        return Relation(sql, True, a.watermark, True, late=late_ids(a))

    def first(self, items: str, rows: str, order: str) -> str:
        keys = self.dice.choice(["a.k", "a.k, a.g", "a.id % 50"])
        number = f"row_number() OVER (PARTITION BY {keys} ORDER BY {order})"
        choices = [
            f"{items} FROM {rows} a QUALIFY {number} = 1",
            f"{items} FROM (SELECT *, {number} AS n FROM {rows} a) a WHERE n <= 1 AND ({self.dice.choice(CONDITIONS)})",
            f"{items.replace('SELECT', f'SELECT DISTINCT ON ({keys})')} FROM {rows} a ORDER BY {keys}, {order}",
        ]
        return self.dice.choice(choices)


#: The methods that give a query, each with its weight.
SHAPES = {
    "rows": 3,
    "union": 1,
    "groups": 7,
    "distinct": 1,
    "top": 1,
    "join": 3,
    "keyed_join": 3,
    "windows": 3,
    "sessions": 1,
    "interval_join": 2,
    "first_to_arrive": 1,
    "first_in_time": 1,
}


def on_time(rows: Relation) -> str:
    return either(rows.sql, f"(FROM {rows.sql} WHERE ts >= wm)")


def late_ids(rows: Relation) -> str:
    return f"SELECT DISTINCT id FROM {rows.sql} WHERE ts < wm"
