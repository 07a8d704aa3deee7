"""MQTT as a source, against Mosquitto."""

from __future__ import annotations

import getpass
import socket
import subprocess
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from certificates import Certificates
from harness import Shoal, free_port, peer, peers, running
from paho.mqtt.publish import multiple
from streams import Streams, eventually, numbers


@dataclass
class Mosquitto:
    folder: Path
    port: int = field(default_factory=free_port)

    def up(self, *settings: str) -> AbstractContextManager[None]:
        lines = [
            f"user {getpass.getuser()}",
            f"listener {self.port} 127.0.0.1",
            *(settings or ["allow_anonymous true"]),
        ]
        (self.folder / "mosquitto.conf").write_text("\n".join(lines) + "\n")
        server: AbstractContextManager[None] = running(
            ["mosquitto", "-c", "mosquitto.conf"],
            self.folder / "log",
            lambda: socket.create_connection(("127.0.0.1", self.port)).close(),
        )
        return server

    def subscribe(self, mesh: Streams, more: str = "") -> None:
        options = f"connector = 'mqtt', brokers = '127.0.0.1:{self.port}', topic = 'heat/+'{more}"
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({options})")
        eventually(lambda: mesh.state("@/t")["position"], {"heat/+": 0})

    def publish(self, topic: str, values: list[bytes], qos: int = 1, **login: Any) -> None:
        multiple([(topic, value, qos, False) for value in values], hostname="127.0.0.1", port=self.port, **login)


def test_messages_of_a_filter_are_read_and_a_lost_session_is_told(mesh: Streams, tmp_path: Path) -> None:
    server = Mosquitto(tmp_path)
    with server.up():
        server.subscribe(mesh)
        server.publish("heat/cellar", [*numbers(range(100)), b"warm"])
        server.publish("wind/roof", numbers([-1]))
        server.publish("heat/roof", numbers([100]), qos=0)
        mesh.holds("@/t", range(101))
    with server.up():
        lost = "the broker has forgotten the session, and the messages that it kept for it"
        mesh.shows("SELECT coalesce(record, reason) FROM '@/t.errors' ORDER BY _append", [("warm",), (lost,)])
        server.publish("heat/roof", numbers([101]))
        mesh.holds("@/t", range(102))


def test_a_session_outlasts_a_restart_of_the_broker_and_ends_with_its_source(mesh: Streams, tmp_path: Path) -> None:
    server, elsewhere = Mosquitto(tmp_path), Mosquitto(tmp_path)
    settings, saved = ["allow_anonymous true", "persistence true", "autosave_interval 1"], tmp_path / "mosquitto.db"
    with server.up(*settings):
        multiple([("heat/roof", *numbers([0]), 0, True)], hostname="127.0.0.1", port=server.port)
        options = f"connector = 'mqtt', brokers = '127.0.0.1:{server.port}', topic = 'heat/+, wind'"
        mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({options})")
        mesh.holds("@/t", [0])
        eventually(lambda: saved.exists() and b"wind" in saved.read_bytes(), True)
    with elsewhere.up(*settings):
        elsewhere.publish("wind", numbers([1]))
        eventually(lambda: numbers([1])[0] in saved.read_bytes(), True)
    with server.up(*settings):
        mesh.holds("@/t", range(2))
        server.publish("heat/roof", numbers([2]))
        mesh.holds("@/t", range(3))
        assert mesh.rows("FROM '@/t.errors'") == [] and b"shoal-" in saved.read_bytes()
        mesh.drop_all()
        eventually(lambda: b"shoal-" in saved.read_bytes(), False)


def test_no_filters_give_a_message_twice(mesh: Streams, tmp_path: Path) -> None:
    server = Mosquitto(tmp_path)
    source = f"(n BIGINT) WITH (connector = 'mqtt', brokers = '127.0.0.1:{server.port}', topic = '{{}}')"
    for filters in "a/#, a", "a/+, +/b", "$share/g/a/b, a/+":
        assert "overlap" in mesh.error(f"CREATE SOURCE '@/t' {source.format(filters)}")
    with server.up():
        for name, filters in ("@/all", "#"), ("@/some", "a, +/b, a/c, a/b/+, $x/b"):
            mesh.create("SOURCE", name, source.format(filters))
        eventually(lambda: [len(mesh.state(name)["position"]) for name in ("@/all", "@/some")], [1, 1])
        server.publish("a/b", numbers(range(3)))
        mesh.holds("@/all", range(3))
        mesh.holds("@/some", range(3))


def test_topic_and_user_properties_are_columns(mesh: Streams, tmp_path: Path) -> None:
    server = Mosquitto(tmp_path)
    with server.up():
        publish = f"mosquitto_pub -h 127.0.0.1 -p {server.port} -r -q 1 -t heat/roof -D publish user-property unit K"
        subprocess.run([*publish.split(), "-m", '{"n": 1}'], check=True)
        columns = "n BIGINT, topic TEXT METADATA, unit TEXT METADATA FROM 'headers.unit'"
        options = f"connector = 'mqtt', brokers = '127.0.0.1:{server.port}', topic = 'heat/+'"
        mesh.create("SOURCE", "@/t", f"({columns}) WITH ({options})")
        mesh.shows("FROM '@/t'", [(1, "heat/roof", "K")])


def test_a_broker_that_grants_no_acknowledgements_is_told(mesh: Streams, tmp_path: Path) -> None:
    server = Mosquitto(tmp_path)
    with server.up("allow_anonymous true", "max_qos 0"):
        server.subscribe(mesh)
        server.publish("heat/roof", numbers([1]), qos=0)
        mesh.holds("@/t", [1])
        assert mesh.rows("SELECT reason LIKE '%only QoS 0%' FROM '@/t.errors'") == [(True,)]


@pytest.mark.slow
def test_the_broker_keeps_what_comes_while_the_peer_is_dead(tmp_path: Path) -> None:
    server, owner = Mosquitto(tmp_path), Shoal(tmp_path, {})
    with server.up():
        with peers(owner, 1, "--allow-remote") as [first]:
            mesh = Streams(first, "live")
            server.subscribe(mesh)
            # The broker sends no more than 4,096 before the first is acknowledged.
            for start in range(0, 5000, 500):
                server.publish("heat/cellar", numbers(range(start, start + 500)))
                mesh.shows("SELECT count(*) FROM '@/t'", [(start + 500,)])
        server.publish("heat/cellar", numbers(range(5000, 5010)))
        with peer(owner, "peer-0", "--allow-remote", "--listen", "127.0.0.1:0") as again:
            mesh = Streams(again, "live")
            mesh.shows("SELECT count(DISTINCT n), count(*) < 5600 FROM '@/t'", [(5010, True)])
            assert mesh.rows("FROM '@/t.errors'") == []


@pytest.mark.slow
def test_login_to_mqtt_over_tls(mesh: Streams, tmp_path: Path, certificates: Certificates) -> None:
    server = Mosquitto(tmp_path)
    subprocess.run(["mosquitto_passwd", "-b", "-c", tmp_path / "passwords", "ada", "correct-horse"], check=True)
    with server.up("password_file passwords", f"certfile {certificates.certificate}", f"keyfile {certificates.key}"):
        mesh.run("credentials", "add", "mqtt", f"mqtt://127.0.0.1:{server.port}", "user=ada", "password=correct-horse")
        server.subscribe(mesh, ", tls = true")
        login = {"username": "ada", "password": "correct-horse"}
        server.publish("heat/roof", numbers(range(3)), auth=login, tls={"ca_certs": str(certificates.authority)})
        mesh.holds("@/t", range(3))
