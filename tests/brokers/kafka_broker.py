"""Apache Kafka on loopback: one process that is broker and controller."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from certificates import Certificates
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from harness import free_port
from streams import eventually

USER, PASSWORD = "ada", "correct-horse"

#: Clients keep quiet, send no metrics, and soon find a broker that is back.
CLIENT = {"log_level": 0, "enable.metrics.push": False, "reconnect.backoff.max.ms": 500}

#: `login` takes PLAIN and SCRAM, and `certified` wants a client's certificate. `relayed` advertises the port `relay`.
LISTENERS = {
    "plain": "PLAINTEXT",
    "login": "SASL_SSL",
    "certified": "SSL",
    "relayed": "PLAINTEXT",
    "controller": "PLAINTEXT",
}

SETTINGS = """
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAIN
auto.create.topics.enable=false
num.network.threads=1
num.io.threads=2
log.retention.ms=-1
log.cleaner.dedupe.buffer.size=4000000
log.index.size.max.bytes=65536
broker.heartbeat.interval.ms=500
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
ssl.keystore.type=PEM
ssl.truststore.type=PEM
listener.name.certified.ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
"""


class Kafka:
    def __init__(self, folder: Path, certificates: Certificates) -> None:
        self.folder = folder
        self.ports = {name: free_port() for name in [*LISTENERS, "relay"]}
        self.address = self.address_of("plain")
        self.client = CLIENT | {"bootstrap.servers": self.address}
        self.process: subprocess.Popen[bytes] | None = None
        self.producers: dict[str, Any] = {}
        self.admin: Any = None
        self.configure(certificates)

    def address_of(self, listener: str) -> str:
        """Where clients reach a listener."""
        return f"127.0.0.1:{self.ports['relay' if listener == 'relayed' else listener]}"

    def options(self, topic: str, listener: str = "plain") -> str:
        tls = ", tls = true" * LISTENERS[listener].endswith("SSL")
        return f"connector = 'kafka', brokers = '{self.address_of(listener)}', topic = '{topic}'{tls}"

    def configure(self, certificates: Certificates) -> None:
        (self.folder / "keys.pem").write_text(certificates.key.read_text() + certificates.certificate.read_text())
        login = "listener.name.login.{}.sasl.jaas.config=org.apache.kafka.common.security.{}LoginModule required {};"
        lines = [
            f"log.dirs={self.folder / 'data'}",
            f"controller.quorum.voters=1@{self.address_of('controller')}",
            "listeners=" + ",".join(f"{it.upper()}://127.0.0.1:{self.ports[it]}" for it in LISTENERS),
            "advertised.listeners=" + ",".join(f"{it.upper()}://{self.address_of(it)}" for it in LISTENERS),
            "listener.security.protocol.map=" + ",".join(f"{it.upper()}:{LISTENERS[it]}" for it in LISTENERS),
            f"ssl.keystore.location={self.folder / 'keys.pem'}",
            f"ssl.truststore.location={certificates.authority}",
            login.format("plain", "plain.Plain", f'user_{USER}="{PASSWORD}"'),
            *(login.format(f"scram-sha-{bits}", "scram.Scram", "") for bits in (256, 512)),
        ]
        (self.folder / "settings").write_text(SETTINGS + "\n".join(lines))
        users = [f"--add-scram=SCRAM-SHA-{bits}=[name={USER},password={PASSWORD}]" for bits in (256, 512)]
        tool = self.java("kafka.tools.StorageTool", "format", "-t", "c2hvYWwtdGVzdHMtMDAwMQ", "-c", "settings", *users)
        assert tool.wait() == 0, self.log()

    def java(self, *args: str) -> subprocess.Popen[bytes]:
        frugal = ["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        command = ["java", *frugal, "-cp", os.environ["SHOAL_TEST_KAFKA"] + "/*", *args]
        with (self.folder / "log").open("wb") as log:
            return subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)

    def log(self) -> str:
        return (self.folder / "log").read_text()

    def start(self) -> None:
        """Starts the broker with the data that it had, unless it runs."""
        if self.process is None:
            process = self.process = self.java("kafka.Kafka", "settings")
            eventually(lambda: process.poll() is not None or "Kafka Server started" in self.log(), True)
            assert process.poll() is None, self.log()[-4000:]
            self.admin = AdminClient(self.client)

    def stop(self, kill: bool = False) -> None:
        """After a kill, the next start waits until the broker's old session has expired."""
        if self.process is not None:
            (self.process.kill if kill else self.process.terminate)()
            self.process.wait()
            self.process = None

    def restart(self) -> None:
        self.stop()
        self.start()

    def topics(self) -> dict[str, int]:
        """How many partitions of each topic have a leader."""
        topics = self.admin.list_topics(timeout=60).topics.values()
        return {it.topic: sum(part.leader == 1 for part in it.partitions.values()) for it in topics}

    def create(self, topic: str, partitions: int = 1, settings: dict[str, str] | None = None) -> None:
        # Once it has restarted, Kafka gives a topic the settings of deleted ones with its name.
        config = {"cleanup.policy": "delete", "max.message.bytes": "1048588"} | (settings or {})
        self.admin.create_topics([NewTopic(topic, partitions, 1, config=config)])[topic].result()
        eventually(lambda: self.topics().get(topic), partitions)

    def delete(self, *topics: str) -> None:
        self.producers.clear()
        for topic in topics:
            self.admin.delete_topics([topic])[topic].result()
        eventually(lambda: self.topics().keys() & topics, set())

    def produce(
        self, topic: str, partition: int, values: Sequence[bytes | None], compression: str = "none", **envelope: Any
    ) -> None:
        """`envelope` may have `key`, `headers`, and `timestamp` in ms. The value `None` is a tombstone."""
        if compression not in self.producers:
            self.producers[compression] = Producer(self.client | {"compression.type": compression})
        failures: list[Any] = []
        for value in values:
            self.producers[compression].produce(
                topic, value, partition=partition, on_delivery=lambda error, _: failures.append(error), **envelope
            )
        assert self.producers[compression].flush(60) == 0 and not any(failures)

    def messages(self, topic: str, isolation: str = "read_committed") -> list[Any]:
        """All that a topic has now, in the order of each partition."""
        settings = {"group.id": "tests", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
        consumer = Consumer(self.client | settings | {"isolation.level": isolation, "fetch.wait.max.ms": 20})
        unread = set(self.admin.list_topics(topic, timeout=60).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, it, OFFSET_BEGINNING) for it in unread])
        messages = []
        while unread:
            message = consumer.poll(60)
            assert message is not None
            if error := message.error():
                assert error.code() == KafkaError._PARTITION_EOF, error
                unread.discard(message.partition())
            else:
                messages.append(message)
        consumer.close()
        return messages

    def consume(self, topic: str, count: int) -> list[Any]:
        """Waits until a topic has so many messages."""
        eventually(lambda: len(self.messages(topic)), count)
        return self.messages(topic)


@contextmanager
def kafka_broker(folder: Path, certificates: Certificates) -> Iterator[Kafka]:
    kafka = Kafka(folder, certificates)
    try:
        kafka.start()
        yield kafka
    finally:
        kafka.stop(kill=True)
