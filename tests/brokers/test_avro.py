"""Avro as Confluent's serializer writes it, through a schema registry to Kafka."""

import json
import random
from collections.abc import Iterator
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from harness import Shoal, free_port, peers
from kafka_broker import Kafka
from schema_registry import Registry, schema_registry
from streams import Streams


@pytest.fixture
def registry() -> Iterator[Registry]:
    with schema_registry() as started:
        yield started


def record(name: str, /, **fields: Any) -> dict[str, Any]:
    return {"type": "record", "name": name, "fields": [{"name": it, "type": of} for it, of in fields.items()]}


def logical(base: str, name: str, /, **more: Any) -> dict[str, Any]:
    return {"type": base, "logicalType": name, **more}


def serializer(registry: Registry, schema: Any, *references: Any) -> Any:
    names = [SchemaReference(it, f"types/{it}", 1) for it in references]
    write = AvroSerializer(SchemaRegistryClient({"url": registry.url}), Schema(json.dumps(schema), "AVRO", names))
    return lambda value: write(value, SerializationContext("t", MessageField.VALUE))


def options(kafka: Kafka, url: str) -> str:
    return f"WITH ({kafka.options('t')}, format = 'avro', schema_registry = '{url}')"


def test_every_type_arrives_and_a_damaged_record_is_bad_by_itself(
    mesh: Streams, kafka: Kafka, registry: Registry
) -> None:
    ancient = datetime(1901, 2, 3, 4, 5, 6, 789000)
    columns: dict[str, Any] = {
        "n": ("long", "BIGINT", -(2**63)),
        "yes": ("boolean", "BOOLEAN", True),
        "f": ("float", "FLOAT", float("-inf")),
        "d": ("double", "DOUBLE", 1e-300),
        "s": (["null", "string"], "VARCHAR", 'é"\n,'),
        "b": ("bytes", "BLOB", b"\0\xff"),
        "e": ({"type": "enum", "name": "E", "symbols": ["A", "B"]}, "VARCHAR", "B"),
        "u": (["null", "string", "long"], "BIGINT", 7),
        "m": (logical("bytes", "decimal", precision=20, scale=4), "DECIMAL(20, 4)", Decimal("-0.0256")),
        "x": (logical("fixed", "decimal", name="X", size=20, precision=40, scale=1), "DECIMAL(9, 2)", Decimal("12.8")),
        "born": (logical("int", "date"), "DATE", date(1960, 2, 3)),
        "opens": (logical("int", "time-millis"), "TIME", time(0, 1, 2, 3000)),
        "utc": (logical("long", "timestamp-millis"), "TIMESTAMPTZ", ancient.replace(tzinfo=UTC)),
        "here": (logical("long", "local-timestamp-micros"), "TIMESTAMP", ancient),
        "l": ({"type": "array", "items": record("P", b=["null", "bytes"])}, "STRUCT(b BLOB)[]", [{"b": b"1"}]),
        "tags": ({"type": "map", "values": "E"}, "STRUCT(k VARCHAR)", {"k": "A"}),
    }
    write = serializer(registry, record("a.R", **{name: it[0] for name, it in columns.items()}, up=["null", "R"]))
    row = {name: it[2] for name, it in columns.items()}
    good, chance = write(row | {"up": row | {"up": None}}), random.Random(1)
    damaged = [good[:at] + chance.randbytes(2) + good[at + 2 :] for at in chance.choices(range(5, len(good)), k=1000)]
    kafka.create("t")
    kafka.produce("t", 0, [good[:-1], good + b"\0", b"{}", b"\0\0\0\0\x63", *damaged, good])
    declared = ", ".join(f"{name} {it[1]}" for name, it in columns.items())
    mesh.create("SOURCE", "@/s", f"({declared}, o BIGINT METADATA FROM 'offset') {options(kafka, registry.url)}")
    mesh.shows("SELECT * EXCLUDE (o) FROM '@/s' WHERE o = 1004", [tuple(row.values())])
    reasons = {origin.split()[-1]: why for origin, why in mesh.rows("SELECT origin, reason FROM '@/s.errors'")}
    for offset, words in enumerate(["too early", "behind its last field", "a zero", "no schema with the id 99"]):
        assert words in reasons[str(offset)]
    assert mesh.rows("SELECT count(*) FROM '@/s'") == [(1005 - len(reasons),)]


def test_schemas_evolve_and_refer_to_others_and_keys_are_avro_too(
    mesh: Streams, kafka: Kafka, registry: Registry
) -> None:
    registry.register("types/a.City", {"schema": json.dumps(record("a.City", name="string"))})
    references = [{"name": "a.City", "subject": "types/a.City", "version": 1}]
    registry.register("types/a.Home", {"schema": json.dumps(record("a.Home", city="City")), "references": references})
    old = serializer(registry, record("R", n="int", gone="string"))
    new = serializer(registry, record("R", home="a.Home", n="long"), "a.Home")
    keyed, plain = serializer(registry, record("K", id="long")), serializer(registry, {"type": "long"})
    home = {"city": {"name": "Oslo"}}
    before, after = old({"n": 1, "gone": ""}), new({"n": 2**40, "home": home})
    kafka.create("t")
    kafka.produce("t", 0, [before, after], key=keyed({"id": 1}))
    kafka.produce("t", 0, [after, before], key=plain(2))
    kafka.produce("t", 0, [before, None], key=keyed({"id": 3}))
    columns = "(id BIGINT PRIMARY KEY, n BIGINT NOT NULL, home STRUCT(city STRUCT(name VARCHAR)))"
    mesh.create("SOURCE", "@/s", f"{columns} {options(kafka, registry.url)}")
    mesh.shows("FROM '@/s' ORDER BY id", [(1, 2**40, home), (2, 1, None)])


def test_a_registry_that_fails_holds_the_source_and_makes_no_record_bad(
    mesh: Streams, kafka: Kafka, registry: Registry
) -> None:
    kafka.create("t")
    kafka.produce("t", 0, [serializer(registry, record("R", n="long"))({"n": 1})])
    registry.authorization = "Basic YWRhOnNlc2FtZQ=="
    mesh.create("SOURCE", "@/s", f"(n BIGINT) {options(kafka, registry.url)}")
    mesh.create("SOURCE", "@/astray", f"(n BIGINT) {options(kafka, registry.url + '/v2')}")
    mesh.create("SOURCE", "@/away", f"(n BIGINT) {options(kafka, f'http://127.0.0.1:{free_port()}')}")
    mesh.create("SOURCE", "@/json", f"(n BIGINT) WITH ({kafka.options('t')})")
    mesh.fails_with("@/s", "401")
    mesh.run("credentials", "add", "registry", registry.url, "user=ada", "password=sesame")
    mesh.holds("@/s", [1])
    mesh.fails_with("@/astray", "404")
    mesh.fails_with("@/away", "the schema registry")
    assert [mesh.rows(f"FROM '@/{name}.errors'") for name in ("s", "astray", "away")] == [[], [], []]
    mesh.shows("SELECT reason LIKE '%Avro%' FROM '@/json.errors'", [(True,)])


def test_the_owner_must_allow_the_registry(tmp_path: Path, kafka: Kafka, registry: Registry) -> None:
    with peers(Shoal(tmp_path, {}), 1, "--allow-remote", f"kafka://{kafka.address}") as [only]:
        refusal = Streams(only, "live").error(f"CREATE SOURCE '@/s' (n BIGINT) {options(kafka, registry.url)}")
        assert f"--allow-remote {registry.url}" in refusal
