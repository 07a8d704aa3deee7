"""Rows that change, from a source through views to tables."""

from __future__ import annotations

import random

from streams import Streams, eventually


def feed_table(mesh: Streams, name: str) -> str:
    options = f"connector = 'delta', table = '@/{name}_table', interval = '100 ms'"
    mesh.create("SINK", f"@/{name}_out", f"FROM '@/{name}' WITH ({options})")
    eventually(lambda: f"{name}_table" in mesh.run("ls", "@/"), True)
    return f"FROM '@/{name}_table' ORDER BY ALL"


def test_tables_follow_a_source_and_its_views(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", '(id BIGINT PRIMARY KEY, "Order" VARCHAR)')
    mesh.create("MATERIALIZED VIEW", "@/cities", """AS SELECT "Order", count(*) AS n FROM '@/c' GROUP BY 1""")
    mesh.create("MATERIALIZED VIEW", "@/middle", "AS SELECT median(id) AS id FROM '@/c'")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (1, 'Oslo'), (2, 'Oslo'), (3, NULL)")
    rows, cities, middle = (feed_table(mesh, name) for name in ["c", "cities", "middle"])
    mesh.shows(cities, [("Oslo", 2), (None, 1)])
    mesh.run("sql", "INSERT INTO '@/c' VALUES (2, NULL), (4, 'Lima'); DELETE FROM '@/c' WHERE id = 1")
    mesh.shows(rows, [(2, None), (3, None), (4, "Lima")])
    mesh.shows(cities, [("Lima", 1), (None, 2)])
    mesh.shows(middle, [(3,)])


def test_overwritten_rows_go_and_a_later_view_has_the_rest(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", "(id BIGINT PRIMARY KEY, n BIGINT)")
    query = "AS SELECT count(*) AS rows, sum(n) AS total FROM '@/c'"
    mesh.create("MATERIALIZED VIEW", "@/early", query)
    for n in range(12):
        mesh.append("@/c", [{"id": key, "n": n, "_deleted": key == n} for key in range(n, 400)])
    eventually(lambda: mesh.state("@/c")["rows"] < 1_800, True)
    mesh.create("MATERIALIZED VIEW", "@/later", query)
    eventually(lambda: mesh.state("@/later")["behind_rows"], 0)
    mesh.append("@/c", [{"id": 20, "n": 0}])
    assert mesh.rows("FROM '@/early'") == mesh.rows("FROM '@/later'") == [(388, 387 * 11)]
    assert mesh.rows("SELECT id FROM changes('@/c', 2) WHERE _deleted ORDER BY id") == [(n,) for n in range(2, 12)]


def test_two_rows_with_one_key_stop_the_sink_until_one_goes(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", "(id BIGINT PRIMARY KEY, mail VARCHAR)")
    mesh.create("MATERIALIZED VIEW", "@/v", "WITH (primary_key = 'mail') AS SELECT mail, id FROM '@/c'")
    table = feed_table(mesh, "v")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (1, 'a'), (2, 'a')")
    mesh.fails_with("@/v", "several rows with the key mail = a")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (1, 'b')")
    mesh.shows(table, [("a", 2), ("b", 1)])
    mesh.run("sql", "DROP {} '{}'".format(*mesh.created.pop()))
    eventually(lambda: mesh.state("@/v")["bytes"], 0)


def test_a_value_that_is_gone_fails_no_condition(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", "(id BIGINT PRIMARY KEY, v VARCHAR)")
    mesh.create("MATERIALIZED VIEW", "@/total", "AS SELECT count(*) AS n FROM '@/c' WHERE v::INT > 0")
    mesh.create("MATERIALIZED VIEW", "@/groups", "AS SELECT v, count(*) AS n FROM '@/c' GROUP BY v")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (0, '0'), (1, 'bad'), (2, '2'), (3, '3')")
    mesh.fails_with("@/total", "'bad' is no INTEGER")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (1, '1'); DELETE FROM '@/c' WHERE id = 0")
    for rows in ["'@/c' WHERE v::INT BETWEEN 1 AND 3", "'@/c' WHERE 6 // id > 0", "'@/groups' WHERE v::INT // n > 0"]:
        assert mesh.rows(f"SELECT count(*) FROM {rows}") == [(3,)]
    mesh.recovers("@/total")
    assert mesh.rows("FROM '@/total'") == [(3,)]


def test_a_table_that_is_created_again_gets_all_rows(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", "(id BIGINT PRIMARY KEY)")
    table = feed_table(mesh, "c")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (1)")
    eventually(lambda: mesh.state("@/c_out")["rows"], 1)
    mesh.run("sql", "DROP TABLE '@/c_table'; CREATE TABLE '@/c_table' (id BIGINT); INSERT INTO '@/c' VALUES (2)")
    mesh.shows(table, [(1,), (2,)])


def test_a_view_goes_on_when_its_bad_row_is_corrected_many_steps_later(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", "(id BIGINT PRIMARY KEY, v VARCHAR, padding VARCHAR)")
    mesh.create("MATERIALIZED VIEW", "@/total", "AS SELECT sum(v::INT) AS n FROM '@/c'")
    mesh.append("@/c", [{"id": 0, "v": "bad"}])
    noise = random.Random(1)
    for _ in range(4):
        mesh.append("@/c", [{"id": key, "v": "1", "padding": noise.randbytes(10_000).hex()} for key in range(1, 1_000)])
    mesh.append("@/c", [{"id": 0, "v": "1"}])
    eventually(lambda: mesh.state("@/total")["behind_rows"], 0)
    assert mesh.rows("FROM '@/total'") == [(1_000,)]


def test_a_new_sink_takes_a_table_with_rows_only_if_told(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/c", "(id BIGINT PRIMARY KEY)")
    mesh.run("sql", "INSERT INTO '@/c' VALUES (2); CREATE TABLE '@/c_table' AS SELECT 1::BIGINT AS id")
    sink = "FROM '@/c' WITH (connector = 'delta', table = '@/c_table'"
    assert "empty it with DELETE FROM" in mesh.error(f"CREATE SINK '@/out' {sink})")
    mesh.create("SINK", "@/out", f"{sink}, keep_rows = 'true')")
    mesh.shows("FROM '@/c_table' ORDER BY id", [(1,), (2,)])
    mesh.run("sql", "DROP {} '{}'; DELETE FROM '@/c_table'".format(*mesh.created.pop()))
    mesh.shows(feed_table(mesh, "c"), [(2,)])
