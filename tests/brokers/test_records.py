"""How records become rows: keys, metadata, primary keys, and columns that are added."""

import bz2
import json
import lzma
import random
from datetime import datetime
from typing import Any

import pyarrow
import pytest
from confluent_kafka import Producer
from kafka_broker import Kafka
from streams import Streams, eventually, numbers


def test_metadata_fills_columns_and_moves_the_watermark(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    kafka.produce("t", 0, [b"1", None], key=b"a", timestamp=200_000, headers=[("try", b"3"), ("raw", b"\xff")])
    kafka.produce("t", 0, [b"2"], timestamp=300_000)
    columns = """(k VARCHAR METADATA FROM 'key', n INT, at TIMESTAMP METADATA FROM 'timestamp' VIRTUAL,
        topic VARCHAR METADATA, p INT METADATA FROM 'partition', o BIGINT METADATA FROM 'offset',
        tries INT METADATA FROM 'headers.try', headers MAP(VARCHAR, BLOB) METADATA, WATERMARK FOR at AS at)"""
    mesh.create("SOURCE", "@/s", f"{columns} WITH ({kafka.options('t')}, format = 'csv')")
    first = ("a", 1, datetime(1970, 1, 1, 0, 3, 20), "t", 0, 0, 3, [("raw", b"\xff"), ("try", b"3")])
    mesh.shows("FROM '@/s' ORDER BY n", [first, (None, 2, datetime(1970, 1, 1, 0, 5), "t", 0, 2, None, [])])
    windows = "AS SELECT window_end, max(n) AS n FROM TUMBLE('@/s', at, INTERVAL '1 minute') GROUP BY window_end"
    mesh.create("MATERIALIZED VIEW", "@/v", f"{windows} EMIT ON WINDOW CLOSE")
    mesh.holds("@/v", [1])
    mesh.run("sql", "ALTER SOURCE '@/s' ADD COLUMN m INT")
    kafka.produce("t", 0, [b"3", b"4,5"])
    mesh.shows("SELECT n, m FROM '@/s' WHERE n > 2 ORDER BY n", [(3, None), (4, 5)])


def test_a_tombstone_deletes_its_key_in_each_spelling(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    wrapped = b'{"schema": {"type": "int64"}, "payload": 4}'
    kafka.produce("t", 0, numbers([-2, 1, 2, 3, 4, 5, 6]) + [b'{"n": 6, "__deleted": "true"}'])
    for key in [b"1", b'"2"', b'{"N": 3}', wrapped, (-2).to_bytes(8, "big", signed=True), None]:
        kafka.produce("t", 0, [None], key=key)
    mesh.create("SOURCE", "@/s", f"(n BIGINT PRIMARY KEY) WITH ({kafka.options('t')})")
    mesh.create("SOURCE", "@/longs", f"(n BIGINT PRIMARY KEY) WITH ({kafka.options('t')}, key_format = 'integer')")
    mesh.holds("@/s", [-2, 5])
    assert mesh.rows("SELECT count(*) FROM '@/s.errors'") == [(2,)]
    mesh.holds("@/longs", [1, 2, 3, 4, 5])


def test_a_source_reads_what_a_sink_writes(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    columns = """(k BLOB, day DATE, f FLOAT[], m DECIMAL(38, 10), t TIME, at TIMESTAMP(9), z TIMESTAMPTZ,
        s STRUCT(b BLOB, d DOUBLE), tags MAP(VARCHAR, BLOB), PRIMARY KEY (k, day) NOT ENFORCED)"""
    row: dict[str, Any] = {"day": "0001-01-01", "f": ["NaN", "-Infinity", 3.4028235e38], "m": "9" * 28 + ".0000000001"}
    row |= {"t": "23:59:59.999999", "at": "2026-01-31T10:00:00.000000001", "z": "2026-01-31T10:00:00.1234567+02:00"}
    row |= {"s": {"b": "", "d": -0.0}, "tags": {"a": "\\xff"}}
    mesh.create("SOURCE", "@/a", columns)
    mesh.create("SINK", "@/out", f"FROM '@/a' WITH ({kafka.options('t')})")
    mesh.create("SOURCE", "@/b", f"{columns} WITH ({kafka.options('t')})")
    mesh.append("@/a", [row | {"k": "00ff"}, row | {"k": "61"}])
    mesh.shows("SELECT k FROM '@/b' ORDER BY k", [(b"\0\xff",), (b"a",)])
    mesh.append("@/a", [{"k": "61", "day": "0001-01-01", "_deleted": True}])
    mesh.shows("SELECT k FROM '@/b'", [(b"\0\xff",)])
    assert mesh.run("sql", "--format", "csv", "FROM '@/b'") == mesh.run("sql", "--format", "csv", "FROM '@/a'")


def test_intervals_and_maps_with_any_key_go_from_a_sink_to_a_source(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    columns = "n INT, i INTERVAL, m MAP(INT, MAP(DATE, INTERVAL)), b MAP(BLOB, INT), l MAP(VARCHAR[], INT)"
    mesh.create("SOURCE", "@/a", f"({columns})")
    since = "TIMESTAMP '2026-01-01' - TIMESTAMP '2026-01-02 01:00:00.5'"
    mesh.create("MATERIALIZED VIEW", "@/v", f"AS SELECT *, {since} AS d FROM '@/a'")
    mesh.create("SINK", "@/out", f"FROM '@/v' WITH ({kafka.options('t')})")
    mesh.create("SOURCE", "@/b", f"({columns}, d INTERVAL) WITH ({kafka.options('t')})")
    chance, rows = random.Random(1), []
    spans = [tuple(chance.randint(-(2**it), 2**it) >> chance.randrange(80) for it in (30, 30, 62)) for _ in range(300)]
    for n, (months, days, ns) in enumerate(spans):
        span = chance.choice(["P{}M{}DT{}e-9S", "{} months {} days {}e-9 seconds"]).format(months, days, ns)
        maps = {"m": {-n: {"2026-01-31": span}}, "b": [["\\xff", 1]], "l": [{"key": ['"'], "value": None}]}
        rows.append({"n": n, "i": span, **maps})
    mesh.append("@/a", rows)
    kafka.produce("t", 0, [b'{"m": {"1": {}, "x": {}}}', b'{"m": [[null, {}]]}', b'{"i": 5}', b'{"i": "P1.5M"}'])
    mesh.shows("SELECT i, d FROM '@/b' ORDER BY n", [(span, (0, 0, -90_000_500_000_000)) for span in spans])
    assert mesh.rows("SELECT * EXCLUDE (d) FROM '@/b' ORDER BY n") == mesh.rows("FROM '@/a' ORDER BY n")
    assert mesh.rows("SELECT b, l FROM '@/b' LIMIT 1") == [([(b"\xff", 1)], [(['"'], None)])]
    mesh.shows("SELECT count(*) FROM '@/b.errors'", [(4,)])


def test_the_tombstone_of_a_sink_deletes_a_plain_key_of_bytes(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    mesh.create("SOURCE", "@/a", "(k BLOB PRIMARY KEY, n INT)")
    mesh.create("SINK", "@/out", f"FROM '@/a' WITH ({kafka.options('t')}, key = 'k')")
    mesh.create("SOURCE", "@/b", f"(k BLOB PRIMARY KEY, n INT) WITH ({kafka.options('t')})")
    mesh.append("@/a", [{"k": "00ff", "n": 1}, {"k": "61", "n": 2}])
    mesh.holds("@/b", [1, 2])
    mesh.run("sql", "DELETE FROM '@/a' WHERE n = 1")
    mesh.holds("@/b", [2])


def test_statements_and_files_change_rows_by_their_key(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/s", "(v DECIMAL(9, 2) NOT NULL, n INT PRIMARY KEY)")
    mesh.run("sql", "INSERT INTO '@/s' VALUES (9, 1), (1, 1), (2, 2), (3, 3), (4, 4), (5, 5)")
    mesh.run("append", "-", "@/s", stdin=b"n,_deleted\n2,true\n")
    assert mesh.rows("DELETE FROM '@/s' s WHERE s.v = (SELECT max(v) FROM '@/s')")[0][-1] == 1
    assert mesh.rows("DELETE FROM '@/s' WHERE false")[0][-1] == 0
    mesh.run("sql", "UPDATE '@/s' SET v = v + 0.5 WHERE n > 1")
    assert "no value for the column v" in mesh.error("UPDATE '@/s' SET v = NULL")
    assert "primary key" in mesh.error("UPDATE '@/s' SET n = 1")
    assert "transaction" in mesh.error("BEGIN; DELETE FROM '@/s'; COMMIT")
    assert mesh.rows("FROM '@/s' ORDER BY n") == [(1, 1), (3.5, 3), (4.5, 4)]
    mesh.run("sql", "TRUNCATE '@/s'")
    packers: list[Any] = [bz2.compress, lzma.compress, lambda it: pyarrow.compress(it, "zstd", asbytes=True)]
    for n, pack in enumerate(packers):
        mesh.run("append", "-", "@/s", stdin=pack(b'{"n": %d, "v": 0}' % n))
    mesh.holds("@/s", range(3))


def test_a_field_spelt_as_its_column_wins(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/s", "(n INT) WITH (unknown_fields = 'ignore')")
    mesh.append("@/s", [{"N": 9, "n": 1}, {"n": 2, "N": 9}, {"N": 3}])
    mesh.holds("@/s", [1, 2, 3])


def test_all_that_reads_a_source_goes_on_when_it_gets_a_column(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    kafka.produce("t", 0, numbers([0]))
    sources = {"log": "n INT", "keyed": "n INT PRIMARY KEY"}
    for name, column in sources.items():
        kafka.create(name)
        mesh.create("SOURCE", f"@/{name}", f"({column}) WITH ({kafka.options('t')})")
        mesh.create("MATERIALIZED VIEW", f"@/{name}_all", f"AS SELECT *, m AS o FROM '@/{name}', (SELECT 7 AS m)")
        mesh.create("MATERIALIZED VIEW", f"@/{name}_distinct", f"AS SELECT DISTINCT * FROM '@/{name}'")
        mesh.create("SINK", f"@/{name}_out", f"FROM '@/{name}' WITH ({kafka.options(name)})")
        to_table = f"connector = 'delta', table = '@/{name}_table', interval = '100 ms'"
        mesh.create("SINK", f"@/{name}_store", f"FROM '@/{name}' WITH ({to_table})")
    eventually(lambda: [mesh.state(f"@/{name}_store")["rows"] for name in sources], [1, 1])
    for name in sources:
        mesh.run("sql", f"ALTER TABLE '@/{name}_table' ADD COLUMN w INT")
        mesh.run("sql", f"ALTER SOURCE '@/{name}' ADD COLUMN m VARCHAR, ADD w INT, ADD COLUMN IF NOT EXISTS n INT")
    kafka.produce("t", 0, [b'{"n": 1, "m": "x", "w": 1}'])
    for name in sources:
        mesh.shows(f"FROM '@/{name}' ORDER BY n", [(0, None, None), (1, "x", 1)])
        # So many appends that segments from before and after are joined.
        mesh.run("sql", ";".join(f"INSERT INTO '@/{name}' VALUES ({n}, 'x', {n})" for n in range(2, 20)))
        mesh.shows(f"FROM '@/{name}_all' ORDER BY n", [(n, 7, 7) for n in range(20)])
        mesh.shows(f"FROM '@/{name}_distinct' ORDER BY n", [(n,) for n in range(20)])
        mesh.shows(f"FROM '@/{name}_table' ORDER BY n", [(n, n or None) for n in range(20)])
        assert [json.loads(it.value()) for it in kafka.consume(name, 20)] == [{"n": n} for n in range(20)]
        mesh.create("MATERIALIZED VIEW", f"@/{name}_new", f"AS SELECT count(*) AS a, count(m) AS b FROM '@/{name}'")
        assert mesh.rows(f"FROM '@/{name}_new'") == [(20, 19)]
        assert mesh.rows(f"FROM '@/{name}.errors'") == []
        assert "ADD COLUMN m" in mesh.state(f"@/{name}")["statement"]


def test_a_wrong_definition_is_refused_with_its_reason(mesh: Streams, kafka: Kafka) -> None:
    topic = kafka.options("t")
    for rest, words in [
        ("(n DOUBLE PRIMARY KEY)", "cannot be in a primary key"),
        ("(n INT PRIMARY KEY, m INT PRIMARY KEY)", "two primary keys"),
        ("(n INT, PRIMARY KEY (m))", "no column m"),
        ("(n INT PRIMARY KEY) WITH (retention = '1 day')", "no retention"),
        ("(at TIMESTAMP PRIMARY KEY, WATERMARK FOR at AS at)", "no watermark"),
        (f"(n INT) WITH ({topic}, primary_key = '0')", "no option primary_key"),
        ("(k VARCHAR METADATA FROM 'key')", "no METADATA 'key'"),
        (f"(n INT METADATA FROM 'timestamp') WITH ({topic})", "as TIMESTAMP"),
        (f"(n INT) WITH ({topic}, format = 'debezium')", "needs a primary key"),
        (f"(n INT) WITH ({topic}, format = 'csv', time_unit = 'ms')", "for the format 'debezium'"),
        ("(n INT, m AS n + 1)", "in a view"),
        (f"(n INT) WITH ({topic}) FORMAT PLAIN ENCODE JSON", "format = 'json'"),
    ]:
        assert words in mesh.error(f"CREATE SOURCE '@/s' {rest}")
    mesh.create("SOURCE", "@/s", "(n INT)")
    for rest, words in [("ADD N INT", "already"), ("ADD m INT NOT NULL", "is NULL"), ("DROP n", "its only one")]:
        assert words in mesh.error(f"ALTER SOURCE '@/s' {rest}")
    assert "PRIMARY KEY" in mesh.error("DELETE FROM '@/s'")


def test_all_that_reads_a_source_goes_on_when_a_column_is_dropped_renamed_or_widened(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/s", "(gone INT, k INT PRIMARY KEY, v VARCHAR, n INT)")
    mesh.create("MATERIALIZED VIEW", "@/total", "AS SELECT sum(n) AS total FROM '@/s'")
    mesh.run("sql", "INSERT INTO '@/s' VALUES (0, 1, 'a', 1), (0, 2, 'b', 2), (0, 3, 'c', 4)")
    mesh.shows("FROM '@/total'", [(7,)])
    for change in "DROP gone", "RENAME v TO w", "RENAME w TO x", "RENAME k TO key", "ALTER key TYPE BIGINT":
        mesh.run("sql", f"ALTER SOURCE '@/s' {change}")
    mesh.create("MATERIALIZED VIEW", "@/by_x", "AS SELECT x, sum(n) AS total FROM '@/s' GROUP BY x")
    mesh.shows("FROM '@/by_x' ORDER BY x", [("a", 1), ("b", 2), ("c", 4)])
    mesh.run("sql", "INSERT INTO '@/s' VALUES (1, 'b', 8); DELETE FROM '@/s' WHERE x = 'c'")
    # So many appends that segments from before and after are joined.
    mesh.run("sql", ";".join(f"INSERT INTO '@/s' VALUES (5000000000, NULL, {n})" for n in range(17)))
    mesh.shows("FROM '@/s' ORDER BY key", [(1, "b", 8), (2, "b", 2), (5_000_000_000, None, 16)])
    mesh.shows("FROM '@/total'", [(26,)])
    mesh.shows("FROM '@/by_x' ORDER BY x", [("b", 10), (None, 16)])
    assert "primary key" in mesh.error("ALTER SOURCE '@/s' DROP key")


@pytest.mark.slow
def test_a_keyed_source_tells_that_tombstones_may_be_gone(mesh: Streams, kafka: Kafka) -> None:
    settings = {"cleanup.policy": "compact", "delete.retention.ms": "1", "segment.ms": "1"}
    kafka.create("t", 1, settings)
    kafka.produce("t", 0, numbers([1]), key=b"1")
    mesh.create("SOURCE", "@/s", f"(n INT PRIMARY KEY) WITH ({kafka.options('t')})")
    mesh.holds("@/s", [1])
    assert mesh.rows("FROM '@/s.errors'") == []
    # Its marker leaves a gap between offsets, as compaction does.
    producer = Producer(kafka.client | {"transactional.id": "gap"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("t", b'{"n": 2}', b"2")
    producer.commit_transaction()
    mesh.shows("SELECT DISTINCT contains(reason, 'delete.retention.ms') FROM '@/s.errors'", [(True,)])
