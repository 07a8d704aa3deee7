"""The queries of the benchmark of breadth, by family."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from breadth_calls import Calls

TABLE = "'@t.parquet' AS t"
RANGES = "'@r.parquet' AS r"

#: Their result depends on the order of the rows.
ORDERED = re.compile(r"(first|last|list|listagg|array_agg|string_agg|group_concat|json_group_array)\(")
#: These may give any of several results.
UNSPECIFIED = re.compile(r"(any_value|arbitrary|approx_\w+|mode|arg_?(min|max)\w*|(min|max)_by|current_\w+|age)\(")
#: These are timed with every frame, and with ``DISTINCT``.
COMMON = re.compile(r"(count|sum|avg|min|max|stddev|median|list|string_agg)\(\w+\)")

EXPRESSIONS = [
    "moment + INTERVAL 3 DAY",
    "moment - INTERVAL 1 MONTH",
    "day + INTERVAL 1 YEAR",
    "day + small",
    "day - DATE '2020-01-01'",
    "moment AT TIME ZONE 'UTC' AT TIME ZONE 'Europe/Oslo'",
    "CAST(iso AS DATE)",
    "CAST(moment AS DATE)",
    "CAST(moment AS VARCHAR)",
    "CAST(n AS VARCHAR)",
    "CAST(x AS VARCHAR)",
    "CAST(price AS DOUBLE)",
    "CAST(y AS DECIMAL(12, 3))",
    "TRY_CAST(word AS INT)",
    "price * price / 7",
    "text || word",
    "text LIKE '%12%text'",
    "word ILIKE '%B1'",
    "word IN ('Word a0', 'Word c1', 'Word e0', 'Word g1')",
    "document ->> '$.user.name'",
    "numbers[2]",
    "CASE few " + " ".join(f"WHEN {number} THEN 'case {number}'" for number in range(30)) + " END",
    "CASE " + " ".join(f"WHEN x < {number / 20} THEN {number}" for number in range(20)) + " END",
]
GROUPINGS = {
    "CUBE": f"SELECT few + small + count(*) AS v FROM {TABLE} GROUP BY CUBE (few, small, flag)",
    "CUBE without aggregates": f"SELECT few + small AS v FROM {TABLE} GROUP BY CUBE (few, small, flag)",
    "ROLLUP": f"SELECT sum(n) AS v FROM {TABLE} GROUP BY ROLLUP (few, day)",
    "DISTINCT ON": f"SELECT DISTINCT ON (many) text AS v FROM {TABLE} ORDER BY many, x, id",
    "a float key": f"SELECT count(*) AS v FROM {TABLE} GROUP BY y",
    "a list key": f"SELECT count(*) AS v FROM {TABLE} GROUP BY numbers",
}
FRAMES = [
    "ROWS 20 PRECEDING",
    "ROWS UNBOUNDED PRECEDING",
    "ROWS BETWEEN 50 PRECEDING AND 50 FOLLOWING",
    "RANGE INTERVAL 10 MINUTE PRECEDING",
    "GROUPS 5 PRECEDING",
]
CONDITIONS = [
    "t.many = r.many",
    "t.word = r.word",
    "t.day = r.day",
    "t.price = r.price",
    "t.y = r.y",
    "t.many = r.many AND t.id < r.low",
    "t.n IS NOT DISTINCT FROM r.id",
    "t.id BETWEEN r.low AND r.high",
    "t.logged >= r.began AND t.logged < r.began + INTERVAL 1 MINUTE",
    "t.day = r.day AND t.moment < r.began + INTERVAL 1 YEAR",
    "t.id = r.low OR t.many = r.many",
]
JOINS = {
    "JOIN": f"SELECT t.id + r.id AS v FROM {TABLE} JOIN {RANGES} ON {{}}",
    "LEFT JOIN": f"SELECT t.id + r.id AS v FROM {TABLE} LEFT JOIN {RANGES} ON {{}}",
    "RIGHT JOIN": f"SELECT t.id + r.id AS v FROM {TABLE} RIGHT JOIN {RANGES} ON {{}}",
    "FULL JOIN": f"SELECT t.id + r.id AS v FROM {TABLE} FULL JOIN {RANGES} ON {{}}",
    "EXISTS": f"SELECT t.id AS v FROM {TABLE} WHERE EXISTS (FROM {RANGES} WHERE {{}})",
    "NOT EXISTS": f"SELECT r.id AS v FROM {RANGES} WHERE NOT EXISTS (FROM {TABLE} WHERE {{}})",
}
OTHER_JOINS = {
    "ASOF JOIN": f"SELECT t.id + r.id AS v FROM {TABLE} ASOF JOIN {RANGES} ON t.logged >= r.began",
    "NOT IN": f"SELECT id AS v FROM {TABLE} WHERE many NOT IN (SELECT many FROM {RANGES})",
    "self join": f"SELECT t.id + u.few AS v FROM {TABLE} JOIN '@t.parquet' AS u ON t.many = u.id",
    "EXCEPT": f"SELECT many AS v FROM {TABLE} EXCEPT SELECT many FROM {RANGES}",
}
WRITES = {
    "Parquet": "'@out.parquet'",
    "CSV": "'@out.csv'",
    "JSON": "'@out.jsonl' (FORMAT json)",
    "partitioned Parquet": "'@out' (FORMAT parquet, PARTITION_BY (few), OVERWRITE)",
}


class Query(NamedTuple):
    family: str
    name: str
    #: It has one column, ``v``, unless it writes files.
    sql: str
    is_comparable: bool = True


def all_queries(calls: Calls) -> Iterator[Query]:
    for call in calls.scalar + EXPRESSIONS:
        yield Query("scalars", call[:60], f"SELECT {call} AS v FROM {TABLE}", not UNSPECIFIED.match(call))
    yield from _aggregates(calls)
    yield from _windows(calls)
    for kind, sql in JOINS.items():
        yield from (Query("joins", f"{kind} {condition}", sql.format(condition)) for condition in CONDITIONS)
    yield from (Query("joins", name, sql) for name, sql in OTHER_JOINS.items())
    for file in ("t.parquet", "t.csv", "t.csv.gz", "t.jsonl"):
        yield Query("formats", f"read {file}", f"SELECT id + length(text) + year(moment) + x AS v FROM '@{file}'")
    for name, target in WRITES.items():
        rows = f"SELECT id, few, x, word, text, day, moment FROM {TABLE} WHERE id % 2 = 0"
        yield Query("formats", f"write {name}", f"COPY ({rows}) TO {target}", is_comparable=False)


def _aggregates(calls: Calls) -> Iterator[Query]:
    for call in calls.aggregate:
        forms = [(call, not UNSPECIFIED.match(call) and not ORDERED.match(call))]
        if ORDERED.match(call):
            forms.append((f"{call[:-1]} ORDER BY moment, id)", True))
        if COMMON.fullmatch(call):
            forms.append((call.replace("(", "(DISTINCT ", 1), not ORDERED.match(call)))
        for form, is_comparable in forms:
            for key in ("few", "many"):
                sql = f"SELECT {form} AS v FROM {TABLE} GROUP BY {key}"
                yield Query("aggregates", f"{form} by {key}", sql, is_comparable)
    yield from (Query("aggregates", name, sql) for name, sql in GROUPINGS.items())


def _windows(calls: Calls) -> Iterator[Query]:
    def query(call: str, key: str, frame: str) -> Query:
        sql = f"SELECT {call} OVER (PARTITION BY {key} ORDER BY logged {frame}) AS v FROM {TABLE}"
        return Query("windows", f"{call} by {key} {frame}".strip(), sql, not UNSPECIFIED.match(call))

    yield from (query(call, key, "") for call in calls.window for key in ("few", "many"))
    one_of_each = {call.partition("(")[0]: call for call in reversed(calls.aggregate)}
    for call in sorted(one_of_each.values()):
        # Long frames of lists and texts have a result of quadratic size.
        has_all_frames = COMMON.fullmatch(call) and not ORDERED.match(call)
        yield from (query(call, "few", frame) for frame in FRAMES[: None if has_all_frames else 1])
