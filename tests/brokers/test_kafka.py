"""Kafka as a source and as a sink. Aborted transactions are in the tests of the crate: the mock lists none."""

from __future__ import annotations

import ctypes
import json
from typing import Any

import pytest
from certificates import Certificates
from confluent_kafka import murmur2
from kafka_door import PASSWORD, USER, door
from kafka_mock import Kafka, kafka_cluster
from streams import Streams, eventually, numbers


def test_every_compression_is_read_past_bad_records_and_a_moving_leader(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 5)
    for partition, compression in enumerate(["none", "gzip", "snappy", "lz4", "zstd"]):
        kafka.produce("t", partition, numbers(range(partition * 100, partition * 100 + 100)), compression)
    kafka.produce("t", 2, [b"no json", b'{"n": "seven"}', b'{\n  "n": 500\n}'])
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t')})")
    mesh.holds("@/t", range(501))
    kafka.control("partition_set_leader", "t", 0, 3)
    kafka.produce("t", 0, numbers([501]))
    mesh.holds("@/t", range(502))
    errors = mesh.rows("SELECT origin, record, reason FROM '@/t.errors' ORDER BY origin")
    assert [row[:2] for row in errors] == [
        ("partition 2, offset 100", "no json"),
        ("partition 2, offset 101", '{"n": "seven"}'),
    ]
    assert "seven" in errors[1][2]
    assert mesh.state("@/t")["position"] == {"0": 101, "1": 100, "2": 103, "3": 100, "4": 100}


def test_a_broker_that_is_away_is_named_and_what_it_forgot_is_told(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 1)
    kafka.produce("t", 0, numbers(range(3)))
    # The source knows only a broker that leads nothing, so the producer can go on without it.
    mesh.create(
        "SOURCE", "@/t", f"(n BIGINT) WITH (connector = 'kafka', brokers = '{kafka.addresses[2]}', topic = 't')"
    )
    mesh.holds("@/t", range(3))
    kafka.control("broker_set_down", 3)
    kafka.control("partition_set_leader", "t", 0, 2)
    mesh.fails_with("@/t", f"kafka://{kafka.addresses[2]} cannot be reached")
    eventually(lambda: kafka.addresses[2] in mesh.run("status"), True)
    kafka.produce("t", 0, numbers(range(3, 7)))
    kafka.produce("t", 0, numbers(range(7, 9)))
    kafka.control("partition_delete_records", "t", 0, ctypes.c_int64(7))
    kafka.control("broker_set_up", 3)
    mesh.holds("@/t", [0, 1, 2, 7, 8])
    mesh.shows(
        "SELECT origin, reason FROM '@/t.errors'",
        [("partition 0", "the broker has deleted offsets 3 to 6 before they were read")],
    )
    mesh.recovers("@/t")


def test_a_source_starts_at_the_latest_offset_and_reads_csv(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 2)
    kafka.produce("t", 0, [b"1,old"])
    mesh.create("SOURCE", "@/t", f"(n INT, word TEXT) WITH ({kafka.options('t')}, start = 'latest', format = 'csv')")
    eventually(lambda: mesh.state("@/t")["position"], {"0": 1, "1": 0})
    kafka.produce("t", 1, [b'2,"a, b"\n3,c\n'])
    mesh.shows("SELECT n, word FROM '@/t' ORDER BY n", [(2, "a, b"), (3, "c")])


def test_a_lagging_partition_holds_the_watermark_back(mesh: Streams, kafka: Kafka) -> None:
    def events(minutes: range) -> list[bytes]:
        return [json.dumps({"at": f"2026-01-01T10:{minute:02}:30"}).encode() for minute in minutes]

    kafka.create("t", 2)
    kafka.produce("t", 0, events(range(31)))
    for minute in range(0, 30, 10):
        kafka.produce("t", 1, events(range(minute, minute + 10)))
    kafka.produce("t", 1, events(range(30, 31)))
    kafka.control("broker_set_rtt", 2, 300)
    mesh.create("SOURCE", "@/t", f"(at TIMESTAMP, WATERMARK FOR at AS at) WITH ({kafka.options('t')})")
    windows = "FROM TUMBLE('@/t', at, INTERVAL '10 minutes') GROUP BY window_end EMIT ON WINDOW CLOSE"
    mesh.create("MATERIALIZED VIEW", "@/v", f"AS SELECT window_end, count(*) AS events {windows}")
    mesh.shows("SELECT events FROM '@/v'", [(20,)] * 3)
    assert mesh.state("@/v")["late_rows"] == 0


def test_a_sink_partitions_by_key_as_other_clients_do(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("out", 4)
    mesh.create("SOURCE", "@/t", "(n BIGINT, word VARCHAR)")
    rows: list[dict[str, Any]] = [{"n": n, "word": f"word-{n % 17}" if n else None} for n in range(200)]
    mesh.append("@/t", rows[:150])
    mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')}, key = 'word')")
    mesh.append("@/t", rows[150:])
    messages = kafka.consume("out", 4, 200)
    assert sorted((json.loads(it.value()) for it in messages), key=lambda row: row["n"]) == rows
    assert len({dict(it.headers())["shoal-id"] for it in messages}) == 200
    for message in messages:
        word = json.loads(message.value())["word"]
        assert message.key() == (word and word.encode())
        assert word is None or message.partition() == murmur2(message.key(), 4)


@pytest.mark.parametrize("mechanism", [pytest.param("PLAIN", marks=pytest.mark.slow), "SCRAM-SHA-512"])
def test_login_over_tls_by(mechanism: str, mesh: Streams, certificates: Certificates) -> None:
    with (
        kafka_cluster(brokers=1) as kafka,
        door(int(kafka.addresses[0].split(":")[1]), certificates.for_server()) as port,
    ):
        kafka.create("t", 1)
        kafka.produce("t", 0, numbers(range(3)))
        kafka.advertise(1, port)
        add = ["credentials", "add", mesh.bucket, f"kafka://127.0.0.1:{port}", f"user={USER}", f"mechanism={mechanism}"]
        mesh.run(*add, "password=not-this-one")
        options = f"connector = 'kafka', brokers = '127.0.0.1:{port}', topic = 't', tls = true"
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({options})")
        error = mesh.fails_with("@/t", "refuses access")
        assert mesh.bucket in error and "not-this-one" not in error + mesh.peer.log()
        mesh.run(*add, f"password={PASSWORD}", "--replace")
        mesh.holds("@/t", range(3))
