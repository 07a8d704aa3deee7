"""Kafka as a source."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from certificates import Certificates, issue
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewPartitions
from kafka_broker import PASSWORD, USER, Kafka
from kafka_mock import MockCluster, mock_cluster
from kafka_relay import Relay
from streams import Streams, eventually, numbers


@pytest.fixture
def cluster() -> Iterator[MockCluster]:
    with mock_cluster(brokers=3) as started:
        yield started


def test_every_compression_is_read_past_bad_records(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 5)
    for partition, compression in enumerate(["none", "gzip", "snappy", "lz4", "zstd"]):
        kafka.produce("t", partition, numbers(range(partition * 100, partition * 100 + 100)), compression)
    kafka.produce("t", 2, [b"no json", b'{"n": "seven"}', b'{\n  "n": 500\n}'])
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t')})")
    mesh.holds("@/t", range(501))
    kafka.produce("t", 0, numbers([501]))
    mesh.holds("@/t", range(502))
    errors = mesh.rows("SELECT origin, record, reason FROM '@/t.errors' ORDER BY origin")
    assert [row[:2] for row in errors] == [
        ("partition 2, offset 100", "no json"),
        ("partition 2, offset 101", '{"n": "seven"}'),
    ]
    assert "seven" in errors[1][2]
    assert mesh.state("@/t")["position"] == {"0": 101, "1": 100, "2": 103, "3": 100, "4": 100}


def test_a_leader_that_moves_is_followed(mesh: Streams, cluster: MockCluster) -> None:
    cluster.create("t", 2)
    cluster.produce("t", 0, numbers(range(3)))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({cluster.options('t')})")
    mesh.holds("@/t", range(3))
    cluster.control("partition_set_leader", "t", 0, 3)
    cluster.produce("t", 0, numbers([3]))
    mesh.holds("@/t", range(4))
    assert mesh.rows("FROM '@/t.errors'") == []


@pytest.mark.parametrize("fault", ["none", "down"])
def test_a_lost_leader_stops_no_other(fault: str, mesh: Streams, cluster: MockCluster) -> None:
    """Its partition holds the watermark meanwhile."""

    def produce(partition: int, n: int) -> None:
        cluster.produce("t", partition, [json.dumps({"n": n, "at": f"2026-01-01T10:0{n}:00"}).encode()])

    cluster.create("t", 2)
    produce(1, 0)
    source = f"(n BIGINT, at TIMESTAMP, WATERMARK FOR at AS at) WITH ({cluster.options('t')}, idle = '1 second')"
    if fault == "none":
        cluster.control("partition_set_leader", "t", 1, -1)
    mesh.create("SOURCE", "@/t", source)
    read = [0] * (fault == "down")
    mesh.holds("@/t", read)
    if fault == "down":
        cluster.control("broker_set_down", 2)
    windows = "FROM TUMBLE('@/t', at, INTERVAL '5 minutes') GROUP BY window_end EMIT ON WINDOW CLOSE"
    mesh.create("MATERIALIZED VIEW", "@/v", f"AS SELECT window_end, count(*) AS events {windows}")
    mesh.fails_with("@/t", "partition 1 waits while others are read")
    produce(0, 8)
    mesh.holds("@/t", [*read, 8])
    assert mesh.rows("FROM '@/v'") == []
    cluster.control("partition_set_leader", "t", 1, 3)
    produce(1, 9)
    mesh.holds("@/t", [0, 8, 9])
    mesh.shows("SELECT events FROM '@/v'", [(1,)])
    mesh.recovers("@/t")
    assert mesh.rows("FROM '@/t.errors'") == []


def test_only_keys_wait_for_a_partition_without_a_leader(mesh: Streams, cluster: MockCluster) -> None:
    mesh.create("SOURCE", "@/t", "(n BIGINT)")
    for start in 0, 10:
        mesh.append("@/t", [{"n": n} for n in range(start, start + 10)])
    for topic, key in ("plain", ""), ("keyed", ", key = 'n'"):
        cluster.create(topic, 2)
        cluster.control("partition_set_leader", topic, 1, -1)
        mesh.create("SINK", f"@/{topic}-out", f"FROM '@/t' WITH ({cluster.options(topic)}{key})")
        mesh.create("SOURCE", f"@/{topic}", f"(n BIGINT) WITH ({cluster.options(topic)})")
    mesh.holds("@/plain", range(20))
    mesh.fails_with("@/keyed-out", "no leader for partition 1")
    cluster.control("partition_set_leader", "keyed", 1, 2)
    mesh.holds("@/keyed", range(20))


def test_aborted_records_and_tombstones_are_no_rows(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    producer = Producer(kafka.client | {"transactional.id": "tests"})
    producer.init_transactions()
    for n, value in enumerate(numbers(range(4))):
        producer.begin_transaction()
        producer.produce("t", value)
        producer.flush()
        (producer.abort_transaction if n % 2 else producer.commit_transaction)()
    kafka.produce("t", 0, [None, *numbers([4])], key=b"k")
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t')})")
    mesh.holds("@/t", [0, 2, 4])
    assert mesh.rows("FROM '@/t.errors'") == []


def test_a_batch_of_more_records_than_a_fetch_takes_arrives_once(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    producer = Producer(kafka.client | {"linger.ms": 60_000})
    producer.list_topics("t")
    for value in numbers(range(2000)):
        producer.produce("t", value, headers=[("h", None)] * 100)
    producer.flush()
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t')})")
    mesh.holds("@/t", range(2000))


def test_several_topics_start_at_a_time(mesh: Streams, kafka: Kafka) -> None:
    noon_ms = 1_735_732_800_000
    kafka.create("a", 2)
    kafka.create("b")
    for n, (topic, partition, ms) in enumerate([("a", 0, -1), ("a", 0, 0), ("a", 1, -5), ("b", 0, 7)]):
        kafka.produce(topic, partition, numbers([n]), timestamp=noon_ms + ms)
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('b, a')}, start = '2025-01-01 13:00:00+01:00')")
    mesh.holds("@/t", [1, 3])
    kafka.produce("a", 1, numbers([4]))
    mesh.holds("@/t", [1, 3, 4])
    assert mesh.state("@/t")["position"] == {"a/0": 2, "a/1": 2, "b/0": 1}


def test_a_record_has_the_time_that_its_topic_chooses(mesh: Streams, kafka: Kafka) -> None:
    for topic in "CreateTime", "LogAppendTime":
        kafka.create(topic, 1, {"message.timestamp.type": topic})
        kafka.produce(topic, 0, numbers([1]), timestamp=1234)
    columns = "n BIGINT, topic TEXT METADATA, at TIMESTAMP METADATA FROM 'timestamp'"
    mesh.create("SOURCE", "@/t", f"({columns}) WITH ({kafka.options('CreateTime, LogAppendTime')})")
    expected = [("CreateTime", 1234), ("LogAppendTime", kafka.messages("LogAppendTime")[0].timestamp()[1])]
    mesh.shows("SELECT topic, epoch_ms(at) FROM '@/t' ORDER BY topic", expected)


def test_a_topic_that_is_created_anew_is_read_from_its_start(mesh: Streams, kafka: Kafka, relay: Relay) -> None:
    kafka.create("t", 2)
    kafka.produce("t", 0, [*numbers([0]), b"old"])
    kafka.produce("t", 1, numbers([1]))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t', 'relayed')})")
    mesh.holds("@/t", range(2))
    with relay.cut():
        kafka.delete("t")
        kafka.create("t")
        kafka.produce("t", 0, [b"new", *numbers(range(2, 7))])
    mesh.holds("@/t", range(7))
    # The offset of the old topic's second partition does not count for the new one's.
    with relay.cut():
        kafka.admin.create_partitions([NewPartitions("t", 2)])["t"].result()
        eventually(lambda: kafka.topics()["t"], 2)
        kafka.producers.clear()
        kafka.produce("t", 1, numbers([7, 8]))
    mesh.holds("@/t", range(9))
    told = mesh.rows("SELECT coalesce(record, split_part(reason, ':', 1)) FROM '@/t.errors' ORDER BY _append")
    assert told == [("old",), ("the topic was deleted and created anew",), ("new",)]


def test_a_log_that_lost_its_end_is_read_from_there(mesh: Streams, kafka: Kafka, relay: Relay, tmp_path: Path) -> None:
    kafka.create("t", 2)
    kafka.produce("t", 0, numbers(range(3)))
    segment = kafka.folder / "data" / "t-0" / f"{0:020}.log"
    shutil.copy(segment, tmp_path / "segment")
    kafka.produce("t", 0, numbers(range(3, 5)))
    kafka.produce("t", 1, numbers([5]))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t', 'relayed')})")
    mesh.holds("@/t", range(6))
    with relay.cut():
        kafka.stop()
        shutil.copy(tmp_path / "segment", segment)
        kafka.start()
        kafka.produce("t", 0, numbers(range(6, 12)))
    mesh.holds("@/t", range(12))
    [(origin, reason)] = mesh.rows("SELECT origin, reason FROM '@/t.errors'")
    assert origin == "partition 0" and "has lost offsets 3 to 4" in reason


def test_a_broker_that_is_away_is_named_and_what_it_forgot_is_told(mesh: Streams, kafka: Kafka, relay: Relay) -> None:
    kafka.create("t")
    kafka.produce("t", 0, numbers(range(3)))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t', 'relayed')})")
    mesh.holds("@/t", range(3))
    with relay.cut():
        mesh.fails_with("@/t", f"kafka://{kafka.address_of('relayed')} cannot be reached")
        eventually(lambda: kafka.address_of("relayed") in mesh.run("status"), True)
        kafka.produce("t", 0, numbers(range(3, 9)))
        [deleted] = kafka.admin.delete_records([TopicPartition("t", 0, 7)]).values()
        deleted.result()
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


def test_a_lagging_partition_holds_the_watermark_back(mesh: Streams, cluster: MockCluster) -> None:
    def events(minutes: range) -> list[bytes]:
        return [json.dumps({"at": f"2026-01-01T10:{minute:02}:30"}).encode() for minute in minutes]

    cluster.create("t", 2)
    cluster.produce("t", 0, events(range(31)))
    for minute in range(0, 30, 10):
        cluster.produce("t", 1, events(range(minute, minute + 10)))
    cluster.produce("t", 1, events(range(30, 31)))
    cluster.control("broker_set_rtt", 2, 300)
    mesh.create("SOURCE", "@/t", f"(at TIMESTAMP, WATERMARK FOR at AS at) WITH ({cluster.options('t')})")
    windows = "FROM TUMBLE('@/t', at, INTERVAL '10 minutes') GROUP BY window_end EMIT ON WINDOW CLOSE"
    mesh.create("MATERIALIZED VIEW", "@/v", f"AS SELECT window_end, count(*) AS events {windows}")
    mesh.shows("SELECT events FROM '@/v'", [(20,)] * 3)
    assert mesh.state("@/v")["late_rows"] == 0


@pytest.mark.parametrize("mechanism", ["PLAIN", pytest.param("SCRAM-SHA-256", marks=pytest.mark.slow), "SCRAM-SHA-512"])
def test_login_over_tls_by(mechanism: str, mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t")
    kafka.produce("t", 0, numbers(range(3)))
    add = ["credentials", "add", "--replace", "orders", f"kafka://{kafka.address_of('login')}", f"user={USER}"]
    mesh.run(*add, f"mechanism={mechanism}", "password=not-this-one")
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t', 'login')})")
    error = mesh.fails_with("@/t", "refuses access")
    assert "'orders'" in error and "Authentication failed" in error and "not-this-one" not in error + mesh.peer.log()
    mesh.run(*add, f"mechanism={mechanism}", f"password={PASSWORD}")
    mesh.holds("@/t", range(3))


def test_a_client_certificate_is_shown(mesh: Streams, kafka: Kafka, certificates: Certificates, tmp_path: Path) -> None:
    kafka.create("t")
    kafka.produce("t", 0, numbers(range(3)))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t', 'certified')})")
    mesh.fails_with("@/t", "client certificate")
    add = [mesh.bucket, f"kafka://{kafka.address_of('certified')}", "--replace", *certificates.for_client()]
    mesh.peer.shoal.run("credentials", "add", *add, f"sslrootcert=@{issue(tmp_path).authority}")
    mesh.fails_with("@/t", "fails the TLS handshake")
    mesh.peer.shoal.run("credentials", "add", *add, f"sslrootcert=@{certificates.authority}")
    mesh.holds("@/t", range(3))
