"""The mock cluster of librdkafka, for what takes several brokers. Its Python package has no bindings for it."""

from __future__ import annotations

import ctypes
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import confluent_kafka
from kafka_broker import CLIENT

LIBRARY = ctypes.CDLL(str(next(Path(confluent_kafka.__file__).parent.parent.glob("confluent_kafka.libs/librdkafka*"))))
LIBRARY.rd_kafka_new.restype = LIBRARY.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
LIBRARY.rd_kafka_conf_new.restype = ctypes.c_void_p
LIBRARY.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p


class MockCluster:
    def __init__(self, cluster: ctypes.c_void_p) -> None:
        self.cluster = cluster
        #: By the broker's id, less one.
        self.addresses: list[str] = LIBRARY.rd_kafka_mock_cluster_bootstraps(cluster).decode().split(",")
        self.producers: dict[str, Any] = {}

    def options(self, topic: str) -> str:
        return f"connector = 'kafka', brokers = '{','.join(self.addresses)}', topic = '{topic}'"

    def control(self, function: str, *args: Any) -> None:
        """Calls `rd_kafka_mock_<function>`."""
        encoded = [arg.encode() if isinstance(arg, str) else arg for arg in args]
        assert getattr(LIBRARY, f"rd_kafka_mock_{function}")(self.cluster, *encoded) == 0

    def create(self, topic: str, partitions: int) -> None:
        """Creates a topic whose partitions have their leaders by turns."""
        self.control("topic_create", topic, partitions, len(self.addresses))
        for partition in range(partitions):
            self.control("partition_set_leader", topic, partition, partition % len(self.addresses) + 1)

    def produce(self, topic: str, partition: int, values: list[bytes], compression: str = "none") -> None:
        if compression not in self.producers:
            settings = {"bootstrap.servers": ",".join(self.addresses), "compression.type": compression}
            self.producers[compression] = confluent_kafka.Producer(CLIENT | settings)
        failures: list[Any] = []
        for value in values:
            self.producers[compression].produce(
                topic, value, partition=partition, on_delivery=lambda error, _: failures.append(error)
            )
        assert self.producers[compression].flush(60) == 0 and not any(failures)


@contextmanager
def mock_cluster(brokers: int) -> Iterator[MockCluster]:
    settings = ctypes.c_void_p(LIBRARY.rd_kafka_conf_new())
    LIBRARY.rd_kafka_conf_set(settings, b"log_level", b"0", None, ctypes.c_size_t(0))
    client = ctypes.c_void_p(LIBRARY.rd_kafka_new(0, settings, None, ctypes.c_size_t(0)))
    kafka = MockCluster(ctypes.c_void_p(LIBRARY.rd_kafka_mock_cluster_new(client, brokers)))
    try:
        yield kafka
    finally:
        kafka.producers.clear()
        LIBRARY.rd_kafka_mock_cluster_destroy(kafka.cluster)
        LIBRARY.rd_kafka_destroy(client)
