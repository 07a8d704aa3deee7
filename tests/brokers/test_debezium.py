"""Events that Debezium wrote for debezium/statements.sql and debezium/mariadb.sql.

Each line of a file has a key and a value, in three forms: `wrapped` and `bare` from Kafka's JsonConverter with and
without schemas, and `avro` with its `schema` from Apicurio's converter.
"""

import gzip
import json
import random
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from kafka_broker import Kafka
from schema_registry import schema_registry
from streams import Streams


def recorded(name: str) -> list[Any]:
    lines = gzip.decompress((Path(__file__).parent / f"debezium/{name}.jsonl.gz").read_bytes()).splitlines()
    return [json.loads(line) for line in lines]


EVENTS = recorded("events")
UNAVAILABLE = "__debezium_unavailable_value"

FIRST_ROW = {
    "id BIGINT PRIMARY KEY": 1,
    "city VARCHAR NOT NULL": "Oslo",
    "born DATE": date(1960, 2, 3),
    "seen TIMESTAMP": datetime(2026, 1, 31, 10, 0, 0, 123456),
    "short TIMESTAMP(3)": datetime(2026, 1, 31, 10, 0, 0, 123000),
    "zoned TIMESTAMPTZ": datetime(2026, 1, 31, 10, tzinfo=UTC),
    "price DECIMAL(9, 2)": Decimal("-12.50"),
    "free DECIMAL(20, 6)": Decimal("3.14159"),
    "ratio DOUBLE": float("inf"),
    "photo BLOB": b"\0\xff",
    "days DATE[]": [date(2026, 1, 31)],
    "notes VARCHAR": "a",
}


def produce(kafka: Kafka, events: Any, form: str, registry: Any = None) -> None:
    def encode(part: Any) -> Any:
        if form != "avro":
            return part[form].encode()
        return registry.register("t", {"schema": part["schema"]}).to_bytes(5, "big") + bytes.fromhex(part["avro"])

    for key, value in events:
        kafka.produce("t", 0, [value and encode(value)], key=key and encode(key))


def create(mesh: Streams, kafka: Kafka, name: str, columns: str, more: str = "") -> None:
    mesh.create("SOURCE", name, f"({columns}) WITH ({kafka.options('t')}, format = 'debezium'{more})")


def event(op: str, **row: Any) -> bytes:
    return json.dumps({"op": op, "before" if op == "d" else "after": row}).encode()


@pytest.mark.parametrize("form", ["wrapped", "bare", "avro"])
def test_a_source_follows_the_table(mesh: Streams, kafka: Kafka, form: str) -> None:
    with schema_registry() as registry:
        kafka.create("t")
        produce(kafka, EVENTS[:-3], form, registry)
        more = {"wrapped": "", "bare": ", decimals = 'bytes'", "avro": f", schema_registry = '{registry.url}'"}
        first = FIRST_ROW | ({} if form == "bare" else {"opens TIME": time(0, 1)})
        create(mesh, kafka, "@/s", ", ".join(first), more[form])
        mesh.shows("FROM '@/s' WHERE id = 1", [tuple(first.values())])
        produce(kafka, EVENTS[-3:-2], form, registry)
        rows = "SELECT id, city, length(notes) FROM '@/s' ORDER BY id"
        mesh.shows(rows, [(1, "Oslo", 1), (4, "Baku", 3000), (5, "Lviv", 3000), (30, "Bern", None)])
        produce(kafka, EVENTS[-2:], form, registry)
        mesh.shows(rows, [(9, "Doha", None)])
        assert mesh.rows("FROM '@/s.errors'") == []
        create(mesh, kafka, "@/late", "id BIGINT PRIMARY KEY", more[form])
        mesh.shows("FROM '@/late'", [(9,)])


def test_what_cannot_be_known_is_set_aside_with_its_remedy(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 2)
    produce(kafka, [EVENTS[0], EVENTS[-2]], "bare")
    cases = [
        ("id BIGINT PRIMARY KEY, price DECIMAL(9, 2)", "", "decimals = "),
        ("id BIGINT PRIMARY KEY, opens TIME", "", "time_unit = "),
        ("id BIGINT PRIMARY KEY, short TIMESTAMP", "", "TIMESTAMP(3)"),
        ("city VARCHAR PRIMARY KEY", "", "its key has the fields (id)"),
        ("id BIGINT PRIMARY KEY, opens TIME", ", time_unit = 'us'", "TRUNCATE"),
    ]
    for number, (columns, more, words) in enumerate(cases):
        create(mesh, kafka, f"@/s{number}", columns, more)
        mesh.shows(f"SELECT count(*) FROM '@/s{number}.errors' WHERE contains(reason, '{words}')", [(1,)])
    mesh.shows("FROM '@/s4'", [(1, time(0, 1))])
    kafka.produce("t", 0, [b'{"op": "u", "before": {"id": 1}, "after": {"id": 2}}'])
    mesh.shows("FROM '@/s4'", [(2, None)])


@pytest.mark.parametrize("form", ["wrapped", "bare", "avro"])
def test_the_types_of_mariadb_arrive_and_a_bad_update_leaves_no_old_row(mesh: Streams, kafka: Kafka, form: str) -> None:
    row = {
        "born TIMESTAMP(0)": datetime(1965, 2, 3, 4, 5, 6),
        "seen TIMESTAMP": datetime(1970, 1, 15),
        "zoned TIMESTAMPTZ": datetime(2026, 1, 31, 10, tzinfo=UTC),
        "opens TIME": time(0, 1),
        "lasts INTERVAL": (0, 0, -361_800 * 10**9),
        "since INT": 1999,
        "yes BOOLEAN": True,
        "flags BLOB": b"\2\1",
        "price DECIMAL(9, 2)": Decimal("-12.50"),
        "kind VARCHAR": "b",
        "doc STRUCT(a INT[])": {"a": [1]},
    }
    with schema_registry() as registry:
        kafka.create("t")
        produce(kafka, recorded("mariadb"), form, registry)
        more = {"bare": ", decimals = 'bytes', time_unit = 'us'", "avro": f", schema_registry = '{registry.url}'"}
        create(mesh, kafka, "@/s", ", ".join(["id INT PRIMARY KEY", *row]), more.get(form, ""))
        mesh.shows("SELECT id FROM '@/s' ORDER BY id", [(1,), (2,), (3,), (9,), (40,)])
        assert mesh.rows("SELECT * EXCLUDE (id) FROM '@/s' WHERE id < 3") == [tuple(row.values())] * 2
        assert mesh.rows("SELECT year(born), year(seen) FROM '@/s' WHERE id = 3") == [(9999, 1000)]
        assert mesh.rows("SELECT contains(reason, '25:00:00') FROM '@/s.errors'") == [(True,)]


def test_no_unit_is_guessed_near_1970(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    kafka.produce("t", 0, [event("c", id=1, born=1_209_600_000_000), event("c", id=2, born=-315_619_200_000_000)])
    create(mesh, kafka, "@/s", "id INT PRIMARY KEY, born TIMESTAMP")
    mesh.shows("FROM '@/s'", [(2, datetime(1960, 1, 1))])
    assert mesh.rows("SELECT contains(reason, 'time_unit') FROM '@/s.errors'") == [(True,)]


def test_flattened_events_have_the_same_values(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    rows = [
        {"id": 1, "born": 0, "notes": "long"},
        {"id": 1, "born": -1, "notes": UNAVAILABLE},
        {"id": 2, "notes": UNAVAILABLE, "__deleted": "true"},
    ]
    kafka.produce("t", 0, [json.dumps(it).encode() for it in rows], headers={"__debezium.context.taskId": "0"})
    kafka.produce("t", 0, [b'{"id": 3, "born": 1}'])
    columns = "(id INT PRIMARY KEY, born DATE, notes VARCHAR)"
    mesh.create("SOURCE", "@/s", f"{columns} WITH ({kafka.options('t')})")
    mesh.create("SOURCE", "@/told", f"{columns} WITH ({kafka.options('t')}, time_unit = 'us')")
    mesh.shows("FROM '@/s'", [(1, date(1969, 12, 31), "long")])
    mesh.shows("FROM '@/told' ORDER BY id", [(1, date(1969, 12, 31), "long"), (3, date(1970, 1, 2), None)])
    assert mesh.rows("FROM '@/told.errors'") == []


def test_an_update_keeps_the_values_that_it_leaves_out(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    create(mesh, kafka, "@/s", "n INT, a VARCHAR NOT NULL, id VARCHAR PRIMARY KEY, b VARCHAR[]")
    table: dict[str, Any] = {}
    chance, bad = random.Random(1), 0
    for turn in range(12):
        events = []
        for n in range(9_000 if turn == 3 else 40):
            key, op = str(chance.randrange(20)), chance.choices(["u", "d", "t", "bad key", "bad"], [80, 8, 1, 4, 4])[0]
            row = {"n": n, "a": f"a{turn} {n}", "id": key, "b": [f"b{turn} {n}"]}
            left_out = dict(chance.sample([("a", UNAVAILABLE), ("b", [UNAVAILABLE])], chance.randrange(3)))
            damage: dict[str, Any] = {"bad key": {"id": None}, "bad": {"n": 0.5}}
            if op == "t" and turn != 8:
                continue
            events.append(event("u" if op in damage else op, **(row | left_out | damage.get(op, {}))))
            if op == "u" and (key in table or not left_out):
                table[key] = row | {name: table[key][name] for name in left_out}
            else:
                bad += op not in ("d", "t")
                table = {it: table[it] for it in table if op == "bad key" or (op != "t" and it != key)}
        kafka.produce("t", 0, events)
        mesh.shows("SELECT n, a, id, b FROM '@/s' ORDER BY id", [tuple(table[it].values()) for it in sorted(table)])
        if turn == 5:
            mesh.run("sql", "ALTER SOURCE '@/s' ADD COLUMN c INT")
    mesh.shows("SELECT count(*) FROM '@/s.errors'", [(bad,)])


def test_short_updates_of_many_long_rows_are_appended_in_parts(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    kafka.produce("t", 0, [event("c", id=it, n=0, notes="x" * 500_000) for it in range(40)])
    create(mesh, kafka, "@/s", "id INT PRIMARY KEY, n INT, notes VARCHAR")
    mesh.shows("SELECT count(*) FROM '@/s'", [(40,)])
    kafka.produce("t", 0, [event("u", id=it, n=1, notes=UNAVAILABLE) for it in range(41)])
    mesh.shows("SELECT sum(n), sum(length(notes)), count(DISTINCT _append) > 1 FROM '@/s'", [(40, 20_000_000, True)])
    [(origin, reason)] = mesh.rows("SELECT origin, reason FROM '@/s.errors'")
    assert origin.endswith("offset 80") and "REPLICA IDENTITY FULL" in reason
