"""NATS JetStream as a source and as a sink, against nats-server."""

from __future__ import annotations

import asyncio
import json
import socket
import ssl
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import nats
import pytest
from certificates import Certificates
from harness import free_port, running
from streams import Streams, eventually, numbers


@dataclass
class Nats:
    folder: Path
    port: int = field(default_factory=free_port)
    #: For the client of the tests.
    login: dict[str, Any] = field(default_factory=dict)

    def up(self, *options: str) -> AbstractContextManager[None]:
        command = ["nats-server", "--addr", "127.0.0.1", "--port", str(self.port), "-js", "-sd", str(self.folder)]
        server: AbstractContextManager[None] = running([*command, *options], self.folder / "log", self.greets)
        return server

    def greets(self) -> None:
        with socket.create_connection(("127.0.0.1", self.port)) as connection:
            connection.recv(1)

    def options(self) -> str:
        return f"connector = 'nats', brokers = '127.0.0.1:{self.port}'"

    def call(self, work: Callable[[Any], Awaitable[Any]]) -> Any:
        """Runs `work` with a context of JetStream."""

        async def connected() -> Any:
            client = await nats.connect(f"nats://127.0.0.1:{self.port}", **self.login)
            try:
                return await work(client.jetstream(timeout=60))
            finally:
                await client.close()

        return asyncio.run(connected())

    def publish(self, subject: str, values: list[bytes]) -> None:
        async def each(stream: Any) -> None:
            for value in values:
                await stream.publish(subject, value)

        self.call(each)


def test_a_subject_is_read_and_delivered_to_another_stream(mesh: Streams, tmp_path: Path) -> None:
    server = Nats(tmp_path)
    with server.up():
        server.call(lambda it: it.add_stream(name="IN", subjects=["in.>"]))
        server.call(lambda it: it.add_stream(name="OUT", subjects=["out"]))
        server.publish("in.ours", [*numbers(range(50)), b"}{"])
        server.publish("in.theirs", numbers([-1]))
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({server.options()}, stream = 'IN', subject = 'in.ours')")
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({server.options()}, subject = 'out')")
        mesh.holds("@/t", range(50))
        server.publish("in.ours", numbers(range(50, 60)))
        mesh.holds("@/t", range(60))
        assert mesh.rows("SELECT origin, record FROM '@/t.errors'") == [("partition IN, offset 51", "}{")]
        eventually(lambda: server.call(lambda it: it.stream_info("OUT")).state.messages, 60)
        last = server.call(lambda it: it.get_msg("OUT", 60))
        assert json.loads(last.data) == {"n": 59} and last.headers["Nats-Msg-Id"]


def test_several_subjects_start_at_a_time_under_a_limit_on_pulls(mesh: Streams, tmp_path: Path) -> None:
    server = Nats(tmp_path)
    (tmp_path / "limits").write_text("jetstream { limits { max_request_batch: 2 } }")
    with server.up("-c", str(tmp_path / "limits")):
        server.call(lambda it: it.add_stream(name="IN", subjects=["in.>"]))
        server.publish("in.a", numbers([-1]))
        start = datetime.now(UTC)
        for n, subject in enumerate(["in.a", "in.a.x", "in.b", "in.b.x.y", "in.c.z", "in.c"]):
            server.publish(subject, numbers([n]))
        options = f"{server.options()}, stream = 'IN', subject = 'in.a, in.b.>, in.*.z'"
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({options}, start = '{start}')")
        mesh.create("SOURCE", "@/later", f"(n BIGINT) WITH ({options}, start = '{datetime.now(UTC)}')")
        eventually(lambda: mesh.state("@/later")["position"], {"IN": 8})
        server.publish("in.a", numbers([6]))
        mesh.holds("@/t", [0, 3, 4, 6])
        mesh.holds("@/later", [6])
        assert mesh.rows("FROM '@/t.errors'") == []


def test_subject_time_and_headers_are_columns(mesh: Streams, tmp_path: Path) -> None:
    server = Nats(tmp_path)
    with server.up():
        server.call(lambda it: it.add_stream(name="IN", subjects=["in.>"]))
        before = datetime.now(UTC).replace(tzinfo=None)
        server.call(lambda it: it.publish("in.a", *numbers([1]), headers={"unit": "K"}))
        columns = "topic TEXT METADATA, unit TEXT METADATA FROM 'headers.unit', at TIMESTAMP METADATA FROM 'timestamp'"
        mesh.create("SOURCE", "@/t", f"(n BIGINT, {columns}) WITH ({server.options()}, stream = 'IN')")
        mesh.shows(f"SELECT topic, unit, at BETWEEN '{before}' AND now() FROM '@/t'", [("in.a", "K", True)])


def test_a_stream_that_is_created_anew_is_read_from_its_start(mesh: Streams, tmp_path: Path) -> None:
    server, elsewhere = Nats(tmp_path), Nats(tmp_path)
    with server.up():
        server.call(lambda it: it.add_stream(name="IN", subjects=["in"]))
        server.publish("in", numbers(range(3)))
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({server.options()}, stream = 'IN')")
        mesh.holds("@/t", range(3))
    with elsewhere.up():
        elsewhere.call(lambda it: it.delete_stream("IN"))
        elsewhere.call(lambda it: it.add_stream(name="IN", subjects=["in"]))
        elsewhere.publish("in", numbers(range(3, 9)))
    with server.up():
        mesh.holds("@/t", range(9))
        assert mesh.rows("SELECT reason LIKE '%created anew%' FROM '@/t.errors'") == [(True,)]


def test_no_change_overtakes_a_refused_one_of_its_key(mesh: Streams, tmp_path: Path) -> None:
    server, stream = Nats(tmp_path), {"name": "OUT", "subjects": ["out"], "duplicate_window": 0.1}
    with server.up():
        server.call(lambda it: it.add_stream(**stream, max_msg_size=500))
        mesh.create("SOURCE", "@/t", "(n BIGINT PRIMARY KEY, word VARCHAR)")
        mesh.append("@/t", [{"n": 1}, {"n": 2, "word": "x" * 1000}])
        mesh.append("@/t", [{"n": 2, "_deleted": True}])
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({server.options()}, subject = 'out')")
        mesh.fails_with("@/out", "message size exceeds maximum")
        server.call(lambda it: it.update_stream(**stream, max_msg_size=5000))
        eventually(lambda: mesh.state("@/out")["behind_rows"], 0)
        assert server.call(lambda it: it.stream_info("OUT")).state.messages == 3
        assert json.loads(server.call(lambda it: it.get_msg("OUT", 3)).data) == {"_deleted": True, "n": 2, "word": None}
        assert server.call(lambda it: it.get_msg("OUT", 3)).headers["Shoal-Append"] == "2"


def test_malformed_subjects_and_a_stream_that_forgets_are_told(mesh: Streams, tmp_path: Path) -> None:
    server = Nats(tmp_path)
    source = f"(n BIGINT) WITH ({server.options()}, stream = 'IN', subject = '{{}}')"
    for subjects in "in.a, in.>.b", "in.a, in..b", "in.":
        assert "one dot" in mesh.error(f"CREATE SOURCE '@/t' {source.format(subjects)}")
    with server.up():
        server.call(lambda it: it.add_stream(name="IN", subjects=["in.>"], retention="interest"))
        mesh.create("SOURCE", "@/t", source.format("in.>"))
        mesh.shows("SELECT reason LIKE '%interest%' FROM '@/t.errors'", [(True,)])
        server.publish("in.a", numbers([1]))
        mesh.holds("@/t", [1])


@pytest.mark.slow
def test_more_bytes_than_one_fetch_holds_arrive_once(mesh: Streams, tmp_path: Path) -> None:
    server = Nats(tmp_path)
    with server.up():
        server.call(lambda it: it.add_stream(name="IN", subjects=["in"]))
        server.publish("in", [json.dumps({"n": n, "text": "x" * 500_000}).encode() for n in range(25)])
        mesh.create("SOURCE", "@/t", f"(n BIGINT, text VARCHAR) WITH ({server.options()}, stream = 'IN')")
        mesh.holds("@/t", range(25))
        assert mesh.state("@/t")["appends"] >= 3


@pytest.mark.slow
def test_sequences_that_the_stream_dropped_while_it_was_away_are_told(mesh: Streams, tmp_path: Path) -> None:
    server = Nats(tmp_path)
    with server.up():
        server.call(lambda it: it.add_stream(name="IN", subjects=["in"], max_msgs=5))
        server.publish("in", numbers(range(3)))
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({server.options()}, stream = 'IN')")
        mesh.holds("@/t", range(3))
    mesh.fails_with("@/t", f"nats://127.0.0.1:{server.port} cannot be reached")
    elsewhere = Nats(tmp_path)
    with elsewhere.up():
        elsewhere.publish("in", numbers(range(3, 12)))
    with server.up():
        mesh.holds("@/t", [0, 1, 2, *range(7, 12)])
        told = "the broker has deleted 4 of the sequences 4 to 7 before they were read"
        assert mesh.rows("SELECT reason FROM '@/t.errors'") == [(told,)]


@pytest.mark.slow
def test_login_to_nats_over_tls(mesh: Streams, tmp_path: Path, certificates: Certificates) -> None:
    trust = ssl.create_default_context(cafile=certificates.authority)
    trust.load_cert_chain(certificates.certificate, certificates.key)
    server = Nats(tmp_path, login={"user": "ada", "password": "correct-horse", "tls": trust})
    tls = ["--tls", "--tlscert", str(certificates.certificate), "--tlskey", str(certificates.key)]
    tls += ["--tlsverify", "--tlscacert", str(certificates.authority)]
    add = ["credentials", "add", "--replace", "nats", f"nats://127.0.0.1:{server.port}", *certificates.for_client()]
    mesh.peer.shoal.run(*add)
    with server.up("--user", "ada", "--pass", "correct-horse", *tls):
        server.call(lambda it: it.add_stream(name="IN", subjects=["in"]))
        server.publish("in", numbers(range(3)))
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({server.options()}, stream = 'IN', tls = true)")
        mesh.fails_with("@/t", "shoal credentials add")
        mesh.peer.shoal.run(*add, "user=ada", "password=correct-horse")
        mesh.holds("@/t", range(3))
