"""Events that Debezium wrote for debezium/statements.sql.

Each line of the file has a key and a value, in three forms: `wrapped` and `bare` from Kafka's JsonConverter with and
without schemas, and `avro` with its `schema` from Apicurio's converter.
"""

import gzip
import json
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from kafka_broker import Kafka
from schema_registry import schema_registry
from streams import Streams

LINES = gzip.decompress((Path(__file__).parent / "debezium/events.jsonl.gz").read_bytes()).splitlines()
EVENTS = [json.loads(line) for line in LINES]

FIRST_ROW = {
    "id BIGINT PRIMARY KEY": 1,
    "city VARCHAR NOT NULL": "Oslo",
    "born DATE": date(1960, 2, 3),
    "seen TIMESTAMP": datetime(2026, 1, 31, 10, 0, 0, 123456),
    "short TIMESTAMP": datetime(2026, 1, 31, 10, 0, 0, 123000),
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
        mesh.shows(rows, [(1, "Oslo", 1), (4, "Riga", 3000), (5, "Lviv", 3000), (30, "Bern", None)])
        produce(kafka, EVENTS[-2:], form, registry)
        mesh.shows(rows, [(9, "Doha", None)])
        [(reason,)] = mesh.rows("SELECT reason FROM '@/s.errors'")
        assert "REPLICA IDENTITY FULL" in reason
        create(mesh, kafka, "@/late", "id BIGINT PRIMARY KEY", more[form])
        mesh.shows("FROM '@/late'", [(9,)])


def test_what_cannot_be_known_is_set_aside_with_its_remedy(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 2)
    produce(kafka, [EVENTS[0], EVENTS[-2]], "bare")
    cases = [
        ("id BIGINT PRIMARY KEY, price DECIMAL(9, 2)", "", "decimals = "),
        ("id BIGINT PRIMARY KEY, opens TIME", "", "time_unit = "),
        ("city VARCHAR PRIMARY KEY", "", "its key has the fields (id)"),
        ("id BIGINT PRIMARY KEY, opens TIME", ", time_unit = 'us'", "TRUNCATE"),
    ]
    for number, (columns, more, words) in enumerate(cases):
        create(mesh, kafka, f"@/s{number}", columns, more)
        mesh.shows(f"SELECT count(*) FROM '@/s{number}.errors' WHERE contains(reason, '{words}')", [(1,)])
    mesh.shows("FROM '@/s3'", [(1, time(0, 1))])
    kafka.produce("t", 0, [b'{"op": "u", "before": {"id": 1}, "after": {"id": 2}}'])
    mesh.shows("FROM '@/s3'", [(2, None)])
