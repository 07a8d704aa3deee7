"""A Python function gives what the equal macro gives in DuckDB, wherever it is called."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import duckdb
import pytest

import shoal

ROWS = "SELECT * FROM (VALUES (1, 0, 'a'), (2, 2, 'a'), (3, 3, 'b'), (4, NULL, 'b'), (5, 6, NULL)) v(id, x, g)"

# `f` fails for the 0 in `x`, so each call on that column tests a guard.
QUERIES = """
SELECT f(4), f(NULL), f(f(5) + 1)
SELECT *, f(id), f(id) + f(id + 1) FROM s.t ORDER BY id DESC
SELECT id FROM s.t WHERE f(x) > 2 AND x <> 0 AND f(id) < 6
SELECT id FROM s.t WHERE x = 0 OR f(x) = 4
SELECT f(x) FROM s.t WHERE id IN (SELECT id FROM s.t WHERE x > 0)
SELECT CASE WHEN x = 0 THEN -1 WHEN f(x) > 4 THEN f(12 % x + 1) ELSE f(f(x)) END FROM s.t
SELECT CASE WHEN x = 0 THEN -1 WHEN 12 % x = 0 THEN f(x) END FROM s.t
SELECT CASE x WHEN 0 THEN f(id) ELSE f(x) END, if(x > 0, f(x), 0), x > 0 AND f(x) > 3 FROM s.t
SELECT coalesce(nullif(id, 2), f(x)), ifnull(id, f(x)) FROM s.t
SELECT id FROM s.t WHERE CASE WHEN id IN (SELECT x FROM s.t) THEN f(x) > 4 END
SELECT CASE WHEN x > (SELECT min(x) FROM s.t) THEN f(x) END FROM s.t
SELECT f(id) % 2, count(*), sum(f(x)) FILTER (WHERE x > 0) FROM s.t GROUP BY f(id) % 2
SELECT g, f(sum(id)::INT), count(DISTINCT f(id)) FROM s.t GROUP BY ALL HAVING f(count(*)) = 6
SELECT f(id), g, grouping(f(id)), count(*) FROM s.t GROUP BY ROLLUP (f(id), g)
SELECT f(count(*)), grouping(g), count(*) OVER () FROM s.t GROUP BY CUBE (g) HAVING f(count(*)) < 12
SELECT array_agg(id ORDER BY f(id)) FROM s.t
SELECT id FROM s.t ORDER BY f(id) LIMIT 3
SELECT f(x) FROM (FROM s.t ORDER BY id DESC LIMIT 3)
SELECT DISTINCT f(id) % 2 FROM s.t ORDER BY 1
SELECT DISTINCT ON (f(id) % 2) id FROM s.t ORDER BY f(id) % 2, id
SELECT id, sum(f(id)) OVER (PARTITION BY g ORDER BY f(id)), f(row_number() OVER (ORDER BY id)) FROM s.t
SELECT a.id, b.id FROM s.t a, s.t b WHERE f(a.id) = b.x
SELECT a.id, b.id FROM s.t a JOIN s.t b ON a.g = b.g AND f(a.id + b.id) > 2
SELECT a.id, b.id FROM s.t a FULL JOIN s.t b ON f(a.id) = b.x AND f(b.id) > 2
SELECT id FROM s.t WHERE f(id) NOT IN (SELECT f(x) FROM s.t WHERE x > 0)
SELECT id FROM s.t a WHERE EXISTS (SELECT 1 FROM s.t b WHERE b.x = a.id AND f(b.id) > 4)
SELECT id, (SELECT max(f(b.id)) FROM s.t b WHERE b.g = a.g), (SELECT min(f(id)) FROM s.t) FROM s.t a
SELECT id, (SELECT f(count(*) + 1) FROM s.t b WHERE b.x = a.id) FROM s.t a
WITH c AS (SELECT f(id) AS y FROM s.t) SELECT y FROM c WHERE y > 3 UNION ALL SELECT count(*) FROM c
WITH RECURSIVE r(n) AS (SELECT 1::BIGINT UNION ALL SELECT n + f(12) FROM r WHERE n < 3) FROM r
SELECT a.id, b.id FROM s.t a LEFT JOIN s.t b ON f(a.id) BETWEEN b.id AND b.x OR abs(f(a.id) - f(b.id)) = 1
SELECT sum(f(id)), sum(f(id::BOOLEAN::INT)), sum(f(id::INT)), sum(id::INT::BIGINT), sum(id::BIGINT) FROM s.t
SELECT unnest([f(id), 0]) FROM s.t
SELECT f(x) FROM s.t WHERE false
VALUES (f(1), 1), (2, f(2)), (f(3), NULL)
""".strip().splitlines()


@pytest.fixture(scope="module")
def engines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Any, Any]]:
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("places"))
        ours, theirs = shoal.Folder(), duckdb.connect()
        ours.sql("CREATE FUNCTION f(x BIGINT) RETURNS BIGINT LANGUAGE python STRICT AS 'return 12 // x'")
        theirs.sql("CREATE SCHEMA s; CREATE MACRO f(x) AS 12 // nullif(x, 0)")
        ours.sql(f"CREATE TABLE s.t AS {ROWS}")
        theirs.sql(f"CREATE TABLE s.t AS {ROWS}")
        yield ours, theirs


def check(engines: tuple[Any, Any], query: str) -> None:
    ours = list(zip(*(column.to_pylist() for column in engines[0].sql(query).arrow().columns)))
    theirs = engines[1].sql(query).fetchall()
    assert ours == theirs if "s.t ORDER BY" in query else sorted(ours, key=repr) == sorted(theirs, key=repr)


@pytest.mark.parametrize("query", QUERIES)
def test_a_call_gets_only_the_rows_that_reach_it(engines: tuple[Any, Any], query: str) -> None:
    check(engines, query)


def test_writes_call_functions(engines: tuple[Any, Any]) -> None:
    for statement in (
        "CREATE TABLE s.u AS SELECT id, x, f(id) AS y FROM s.t",
        "INSERT INTO s.u SELECT id + 5, x, f(x) FROM s.t WHERE x > 0",
        "INSERT INTO s.u VALUES (11, 0, f(2)), (f(1), 1, 1)",
        "UPDATE s.u SET y = f(x) + 100 WHERE x > 2",
        "DELETE FROM s.u WHERE x <> 0 AND f(x) = 6",
        "MERGE INTO s.u USING s.t ON u.id = f(t.id) WHEN MATCHED AND t.x > 0 THEN UPDATE SET y = f(t.x)",
    ):
        for engine in engines:
            engine.sql(statement)
        check(engines, "FROM s.u")


def test_a_key_with_a_call_keeps_the_hash_join(engines: tuple[Any, Any]) -> None:
    plan = engines[0].sql("EXPLAIN SELECT a.id FROM s.t a, s.t b WHERE f(a.id) = b.x")
    assert "HashJoin" in str(plan.arrow().to_pylist())


@pytest.mark.parametrize(
    "query",
    [
        "SELECT list_transform([1], v -> f(v))",
        "SELECT 1 LIMIT f(1)",
        "SELECT 1 FROM s.t a LEFT JOIN s.t b ON f(a.id + b.id) = 1",
    ],
)
def test_other_places_are_refused(engines: tuple[Any, Any], query: str) -> None:
    with pytest.raises(shoal.Error, match="Python function cannot be called"):
        engines[0].sql(query).arrow()


@pytest.mark.parametrize("keyword", ["", "MATERIALIZED"])
def test_all_readers_of_a_with_query_see_the_same_rows(engines: tuple[Any, Any], keyword: str) -> None:
    body = "import random; return random.random() < 0.5"
    engines[0].sql(f"CREATE OR REPLACE FUNCTION coin(i BIGINT) RETURNS BOOLEAN LANGUAGE python AS '{body}'")
    query = f"""
        WITH thrown AS {keyword} (SELECT i, coin(i) AS heads FROM range(200) r(i))
        SELECT count(*), count(DISTINCT i)
        FROM (SELECT i FROM thrown WHERE heads UNION ALL SELECT i FROM thrown WHERE NOT heads)"""
    assert engines[0].sql(query).rows() == [(200, 200)]
