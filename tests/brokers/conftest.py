"""Fixtures of the tests of connectors. `.ci/brokers` runs them.

Every broker is on loopback, and is started by the tests.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from certificates import Certificates, issue
from harness import Peer, Shoal, peers
from kafka_broker import Kafka, kafka_broker
from kafka_relay import Relay, kafka_relay
from streams import Streams


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return issue(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="session")
def one_peer(tmp_path_factory: pytest.TempPathFactory, certificates: Certificates) -> Iterator[Peer]:
    owner = Shoal(tmp_path_factory.mktemp("mesh"), {"SSL_CERT_FILE": str(certificates.authority)})
    with peers(owner, 1, "--allow-remote") as started:
        yield started[0]


@pytest.fixture
def mesh(one_peer: Peer, request: pytest.FixtureRequest) -> Iterator[Streams]:
    """A peer that all tests share, and a bucket in it. What a test has created there is dropped."""
    streams = Streams(one_peer, re.sub(r"[^a-z0-9]+", "-", request.node.name.lower())[5:45].strip("-"))
    yield streams
    streams.drop_all()


@pytest.fixture(scope="session")
def one_broker(tmp_path_factory: pytest.TempPathFactory, certificates: Certificates) -> Iterator[Kafka]:
    with kafka_broker(tmp_path_factory.mktemp("kafka"), certificates) as broker:
        yield broker


@pytest.fixture
def kafka(one_broker: Kafka) -> Kafka:
    """The broker that all tests share. It runs, and has no topic of an earlier test."""
    one_broker.start()
    one_broker.delete(*(topic for topic in one_broker.topics() if not topic.startswith("__")))
    return one_broker


@pytest.fixture
def relay(kafka: Kafka) -> Iterator[Relay]:
    with kafka_relay(kafka) as started:
        yield started
