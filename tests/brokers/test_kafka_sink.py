"""Kafka as a sink."""

from __future__ import annotations

import json
from typing import Any

import pytest
from confluent_kafka import KafkaException, Producer, murmur2
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from kafka_broker import Kafka
from kafka_relay import END_TRANSACTION, PRODUCE, Relay
from streams import Streams, eventually

PLAIN, KEYED = "(n BIGINT, word VARCHAR)", "(n BIGINT PRIMARY KEY, word VARCHAR)"
BOTH = pytest.mark.parametrize("columns", [PLAIN, KEYED], ids=["appends", "changes"])


def delivered(mesh: Streams, kafka: Kafka) -> list[int]:
    """The column `n` of all that was ever written to the topic, once the sink has nothing left."""
    eventually(lambda: mesh.state("@/out")["behind_rows"], 0)
    return [json.loads(it.value())["n"] for it in kafka.messages("out", "read_uncommitted")]


def compacted(kafka: Kafka) -> dict[bytes, Any]:
    return {it.key(): it.value() and json.loads(it.value()) for it in kafka.messages("out")}


def test_a_sink_partitions_by_key_as_other_clients_do(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out", 4)
    mesh.create("SOURCE", "@/t", "(n BIGINT, word VARCHAR)")
    rows: list[dict[str, Any]] = [{"n": n, "word": f"word-{n % 17}" if n else None} for n in range(200)]
    mesh.append("@/t", rows[:150])
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')}, key = 'word')")
    mesh.append("@/t", rows[150:])
    messages = kafka.consume("out", 200)
    assert sorted((json.loads(it.value()) for it in messages), key=lambda row: row["n"]) == rows
    assert len({dict(it.headers())["shoal-id"] for it in messages}) == 200
    for message in messages:
        word = json.loads(message.value())["word"]
        assert message.key() == (word and word.encode())
        assert word is None or message.partition() == murmur2(message.key(), 4)


@BOTH
def test_lost_answers_double_no(columns: str, mesh: Streams, kafka: Kafka, relay: Relay) -> None:
    kafka.create("out")
    relay.unanswered = [PRODUCE, *[END_TRANSACTION] * (columns == KEYED), PRODUCE]
    mesh.create("SOURCE", "@/t", columns)
    mesh.append("@/t", [{"n": n} for n in range(5)])
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out', 'relayed')})")
    assert delivered(mesh, kafka) == list(range(5)) and relay.unanswered == []
    mesh.append("@/t", [{"n": 5}])
    assert delivered(mesh, kafka) == list(range(6))
    kafka.consume("out", 6)


@BOTH
def test_a_long_row_doubles_no(columns: str, mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out", 3, {"max.message.bytes": "2000"})
    mesh.create("SOURCE", "@/t", columns)
    mesh.append("@/t", [{"n": n, "word": "x" * (3000 if n == 250 else 50)} for n in range(300)])
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')}, key = 'n', compression = 'none')")
    assert "row 251 of append 1 (3019 bytes)" in mesh.fails_with("@/out", "raise max.message.bytes")
    waiting = sum(murmur2(b"%d" % n, 3) == murmur2(b"250", 3) for n in range(250, 300))
    kafka.consume("out", 300 - waiting)
    raised = ConfigEntry("max.message.bytes", "9000", incremental_operation=AlterConfigOpType.SET)
    kafka.admin.incremental_alter_configs([ConfigResource("topic", "out", incremental_configs=[raised])])
    assert sorted(delivered(mesh, kafka)) == list(range(300))


def test_a_refusal_has_the_words_of_the_broker(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out", 1, {"cleanup.policy": "compact"})
    mesh.create("SOURCE", "@/t", PLAIN)
    mesh.append("@/t", [{"n": 1}])
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')})")
    mesh.fails_with("@/out", "Compacted topic cannot accept message without key")
    kafka.delete("out")
    kafka.create("out", 2)
    assert delivered(mesh, kafka) == [1]


@pytest.mark.parametrize("transactional", ["true", "false"])
def test_upserts_with_transactional(transactional: str, mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out", 4, {"cleanup.policy": "compact"})
    mesh.create("SOURCE", "@/t", KEYED)
    mesh.create("MATERIALIZED VIEW", "@/v", "AS SELECT count(*) AS total, word FROM '@/t' GROUP BY word")
    options = f"{kafka.options('out')}, transactional = {transactional}"
    assert "primary key" in mesh.error(f"CREATE SINK '@/out' FROM '@/v' WITH ({options}, key = 'total')")
    mesh.create("SINK", "@/out", f"FROM '@/v' WITH ({options})")
    mesh.append("@/t", [{"n": 1, "word": "a"}, {"n": 2}])
    a, null = b'{"word":"a"}', b'{"word":null}'
    eventually(lambda: compacted(kafka), {a: {"total": 1, "word": "a"}, null: {"total": 1, "word": None}})
    mesh.append("@/t", [{"n": 2, "word": "a"}])
    eventually(lambda: compacted(kafka), {a: {"total": 2, "word": "a"}, null: None})
    assert all(it.partition() == murmur2(it.key(), 4) for it in kafka.messages("out"))


def test_a_plain_key_deletes_its_own_row_and_no_other(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out")
    columns, keys = "(k VARCHAR PRIMARY KEY)", ["z", '"z"', '{"k":"z"}', "{z}", "", "null", "1.0", "[1]", " z"]
    mesh.create("SOURCE", "@/t", columns)
    mesh.append("@/t", [{"k": key} for key in keys])
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')}, key = 'k')")
    mesh.create("SOURCE", "@/back", f"{columns} WITH ({kafka.options('out')})")
    mesh.shows("SELECT count(*) FROM '@/back'", [(len(keys),)])
    mesh.run("sql", "DELETE FROM '@/t' WHERE k <> 'z'")
    mesh.shows("FROM '@/back'", [("z",)])


def test_a_second_writer_of_changes_is_fenced(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out")
    mesh.create("SOURCE", "@/t", KEYED)
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')})")
    mesh.append("@/t", [{"n": 1, "word": "old"}])
    [first] = kafka.consume("out", 1)
    sink = dict(first.headers())["shoal-id"].decode().split("-")[0]
    stale = Producer(kafka.client | {"transactional.id": f"shoal-{sink}"})
    stale.init_transactions()
    stale.begin_transaction()
    stale.produce("out", first.value(), first.key())
    stale.flush()
    mesh.append("@/t", [{"n": 1, "word": "new"}])
    eventually(lambda: compacted(kafka), {first.key(): {"n": 1, "word": "new"}})
    stale.produce("out", first.value(), first.key())
    with pytest.raises((KafkaException, SystemError)):
        stale.commit_transaction()
    assert b"new" in kafka.messages("out", "read_uncommitted")[-1].value()


@pytest.mark.slow
def test_a_broker_that_is_killed_gets_each_row_once(mesh: Streams, kafka: Kafka) -> None:
    sinks = {"appends": PLAIN, "changes": KEYED}
    for name, columns in sinks.items():
        kafka.create(name, 3)
        mesh.create("SOURCE", f"@/{name}", columns)
        mesh.create("SINK", f"@/{name}-out", f"FROM '@/{name}' WITH ({kafka.options(name)}, key = 'n')")
    for start in range(0, 60_000, 10_000):
        for name in sinks:
            mesh.append(f"@/{name}", [{"n": n} for n in range(start, start + 10_000)])
        if start == 30_000:
            kafka.stop(kill=True)
    kafka.start()
    for name in sinks:
        assert sorted(int(it.key()) for it in kafka.consume(name, 60_000)) == list(range(60_000))


VALUES = {
    "BOOLEAN": ["true"],
    "BIGINT": ["-9223372036854775807", "9007199254740993"],
    "UBIGINT": ["18446744073709551615"],
    "REAL": ["0.1", "'NaN'", "'-Infinity'"],
    "DOUBLE": ["'Infinity'", "'-0.0'", "'5e-324'"],
    "DECIMAL(38, 10)": ["'-1234567890123456789012345678.0123456789'"],
    "VARCHAR": ["''", "'null'", "'é\"' || chr(10) || chr(0)"],
    "BLOB": ["''", "'cafe'", "decode('00ff', 'hex')"],
    "DATE": ["'0001-01-01'", "'9999-12-31'"],
    "TIME": ["'23:59:59.999999'"],
    "TIMESTAMP": ["'1969-12-31 23:59:59.000001'", "'9999-12-31 00:00:00'"],
    "TIMESTAMP(9)": ["'2026-01-01 00:00:00.123456789'"],
    "TIMESTAMPTZ": ["'2026-01-01 00:00:00.5+02:00'"],
    "DOUBLE[]": ["[]", "['NaN'::DOUBLE, NULL, 1]"],
    "STRUCT<a DOUBLE, b BLOB>": ["{'a': 'NaN'::DOUBLE, 'b': decode('ff', 'hex')}"],
    "MAP(VARCHAR, DOUBLE)": ["MAP {'a': 'NaN'::DOUBLE, 'b': NULL}"],
}


def test_a_source_reads_every_type_as_a_sink_wrote_it(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out")
    columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(VALUES))
    mesh.create("SOURCE", "@/t", f"(n INT, {columns})")
    for n in range(4):
        row = ", ".join(f"CAST({(values[n:] or ['NULL'])[0]} AS {kind})" for kind, values in VALUES.items())
        mesh.run("sql", f"INSERT INTO '@/t' SELECT {n}, {row}")
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')})")
    mesh.create("SOURCE", "@/back", f"(n INT, {columns}) WITH ({kafka.options('out')})")
    eventually(lambda: mesh.state("@/back")["position"], {"0": 4})
    assert mesh.rows("SELECT reason FROM '@/back.errors'") == []
    # Python has no nanoseconds, and its NaN equals nothing.
    nanos = f"c{list(VALUES).index('TIMESTAMP(9)')}"
    query = f"SELECT * REPLACE ({nanos}::VARCHAR AS {nanos}) FROM '@/{{}}' ORDER BY n"
    assert repr(mesh.rows(query.format("back"))) == repr(mesh.rows(query.format("t")))


def test_types_that_only_a_view_holds_are_texts(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out")
    mesh.create("SOURCE", "@/t", "(n INT, word VARCHAR)")
    mesh.append("@/t", [{"n": 1, "word": "3 days"}])
    mesh.create("MATERIALIZED VIEW", "@/v", "AS SELECT map([n], [word]) AS m, word::INTERVAL AS i FROM '@/t'")
    mesh.create("SINK", "@/out", f"FROM '@/v' WITH ({kafka.options('out')})")
    assert json.loads(kafka.consume("out", 1)[0].value()) == {"m": {"1": "3 days"}, "i": "3 days"}
