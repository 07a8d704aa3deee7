"""Spark's streaming queries read and write Kafka."""

from __future__ import annotations

import select
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from harness import Shoal, dev, serving_command
from kafka_broker import Kafka


@contextmanager
def session(server: Any) -> Iterator[Any]:
    from pyspark.sql import SparkSession

    with server as told:
        spark = SparkSession.builder.remote(told["SPARK_REMOTE"]).create()
        try:
            yield spark
        finally:
            spark.stop()


@pytest.fixture
def spark(tmp_path: Path) -> Iterator[Any]:
    with session(serving_command(Shoal(tmp_path, {}), "spark")) as started:
        yield started


def on(kafka: Kafka, end: Any, **options: Any) -> Any:
    return end.format("kafka").option("kafka.bootstrap.servers", kafka.address_of("plain")).options(**options)


def test_each_record_is_stored_once_also_if_its_batch_fails_first(spark: Any, kafka: Kafka) -> None:
    def store(value: str) -> None:
        reader = on(kafka, spark.readStream, subscribe="orders", startingOffsets="earliest", maxOffsetsPerTrigger=2)
        writer = reader.load().selectExpr("partition", "offset", f"{value} AS n").writeStream.trigger(availableNow=True)
        writer.start("orders", "delta", checkpointLocation="checkpoint").awaitTermination()

    kafka.create("orders", 2)
    kafka.produce("orders", 0, [b"1", b"2", b"three", b"4", b"5"])
    with pytest.raises(Exception, match="CAST_INVALID_INPUT"):
        store("int(string(value))")
    kafka.produce("orders", 1, [b"6"])
    store("try_cast(string(value) AS INT)")
    stored = sorted(map(tuple, spark.read.load("orders", "delta").collect()))
    assert stored == [(0, 0, 1), (0, 1, 2), (0, 2, None), (0, 3, 4), (0, 4, 5), (1, 0, 6)]


def test_records_from_the_start_of_a_query_on_are_passed_on_as_they_are(spark: Any, kafka: Kafka) -> None:
    kafka.create("in")
    kafka.create("out")
    kafka.produce("in", 0, [b"before"])
    records = on(kafka, spark.readStream, subscribe="in", includeHeaders=True).load()
    seen = records.writeStream.start(format="memory", queryName="seen")
    on(kafka, records.select("key", "value").writeStream, topic="out").start(checkpointLocation="checkpoint")
    kafka.produce("in", 0, [b"\xff", None], key=b"k", headers=[("h", b"1")])
    assert [(it.key(), it.value()) for it in kafka.consume("out", 2)] == [(b"k", b"\xff"), (b"k", None)]
    seen.processAllAvailable()
    envelopes = spark.sql("SELECT topic, offset, headers, unix_millis(timestamp) FROM seen ORDER BY offset").collect()
    assert envelopes == [("in", it.offset(), it.headers(), it.timestamp()[1]) for it in kafka.messages("in")[1:]]


def test_a_peer_dials_no_broker_that_its_owner_has_not_allowed(tmp_path: Path) -> None:
    owner = Shoal(tmp_path, {"SHOAL_ALLOW_REMOTE": "s3://lake"})
    with session(dev(owner, 1, "--spark")) as spark, socket.create_server(("127.0.0.1", 0)) as broker:
        reader = spark.readStream.option("kafka.bootstrap.servers", f"127.0.0.1:{broker.getsockname()[1]}")
        with pytest.raises(Exception, match="allow-remote"):
            reader.load(format="kafka", subscribe="in").writeStream.start(format="noop")
        assert not select.select([broker], [], [], 0)[0]
