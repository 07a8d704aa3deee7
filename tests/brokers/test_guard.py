"""What CREATE refuses, and where a peer may dial."""

from __future__ import annotations

from pathlib import Path

import pytest
from harness import Shoal, free_port, is_settled, peer, peers, wait
from harness.hook import web_hook
from kafka_broker import Kafka
from streams import Streams, numbers


def test_wrong_options_are_refused_by_name(mesh: Streams, kafka: Kafka) -> None:
    mesh.create("SOURCE", "@/t", "(n BIGINT)")
    source, sink, topic = "SOURCE '@/x' (n BIGINT)", "SINK '@/x' FROM '@/t'", kafka.options("t")
    for what, options, words in [
        (source, "connector = 'kaffka'", "kafka, nats, mqtt, files"),
        (source, f"{topic}, grup = 'g'", "no option 'grup'"),
        (source, f"{topic}, password = 'hunter2'", "shoal credentials add"),
        (source, f"{topic}, start = 'first'", "earliest, latest"),
        (source, f"{topic}, format = 'protobuf'", "json, csv"),
        (source, f"{topic}, format = 'avro'", "needs the option schema_registry"),
        (source, f"connector = 'kafka', brokers = '{kafka.address}'", "needs the option 'topic'"),
        (source, f"connector = 'kafka', brokers = 'me:hunter2@{kafka.address}', topic = 't'", "a secret"),
        (source, "connector = 'files', path = '@/in/*.csv'", "pattern"),
        (sink, f"{topic}, key = 'm'", "no column 'm'"),
        (source, kafka.options("a,,b"), "commas between them"),
        (sink, kafka.options("a, b"), "one name for a sink"),
        (sink, f"{topic}, transactional = true", "no option 'transactional'"),
        (sink, "connector = 'mqtt'", "kafka, nats, http, delta"),
        (sink, "connector = 'delta', table = '@/d', interval = 'often'", "5 seconds"),
    ]:
        message = mesh.error(f"CREATE {what} WITH ({options})")
        assert words in message and "hunter2" not in message
    assert "/x" not in mesh.run("ls", "@/")


def test_only_allowed_addresses_are_dialled(tmp_path: Path, kafka: Kafka) -> None:
    kafka.create("t", 2)
    # The first advertises the second.
    first, second, third = f"127.0.0.1:{kafka.ports['relayed']}", kafka.address_of("relayed"), kafka.address
    with (
        web_hook() as allowed,
        web_hook() as other,
        peers(Shoal(tmp_path, {}), 1, "--allow-remote", f"kafka://{first},{allowed.url}") as [only],
    ):
        mesh = Streams(only, "live")
        source = "(n BIGINT) WITH (connector = 'kafka', brokers = '{}', topic = 't')"
        assert f"--allow-remote kafka://{third}" in mesh.error(f"CREATE SOURCE '@/t' {source.format(third)}")
        mesh.create("SOURCE", "@/t", source.format(first))
        allowed.moved_to = other.url
        mesh.create("SOURCE", "@/u", "(n BIGINT)")
        mesh.create("SINK", "@/out", f"FROM '@/u' WITH (connector = 'http', url = '{allowed.url}/moved')")
        mesh.append("@/u", [{"n": 1}])
        assert f"--allow-remote kafka://{second}" in mesh.fails_with("@/t", "advertises")
        mesh.fails_with("@/out", f"not allowed to reach '{other.url}")
        assert other.requests == []


@pytest.mark.slow
def test_a_keeper_that_may_not_dial_leaves_the_work_to_one_that_may(tmp_path: Path, kafka: Kafka) -> None:
    kafka.create("t", 1)
    kafka.produce("t", 0, numbers(range(5)))
    owner, address = Shoal(tmp_path, {}), f"127.0.0.1:{free_port()}"
    joins = ["--listen", "127.0.0.1:0", "--join", address]
    with peer(owner, "a", "--listen", address, "--new") as first, peer(owner, "b", *joins):
        mesh, names = Streams(first, "live"), [f"@/t{number}" for number in range(4)]
        with peer(owner, "c", *joins, "--allow-remote", "kafka://"):
            wait("one mesh", lambda: is_settled(first, 3))
            for name in names:
                mesh.create("SOURCE", name, f"(n BIGINT) WITH ({kafka.options('t')})")
            for name in names:
                mesh.holds(name, range(5))
        for name in names:
            mesh.fails_with(name, "--allow-remote")
