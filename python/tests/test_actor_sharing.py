"""Actors share their peers with jobs and with other keys."""

from __future__ import annotations

import json
import os
import socket
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

import shoal

from .conftest import PATIENCE_SECONDS, wait
from .secure_mesh import Peer, send, start_mesh
from .test_actor_peers import EXEC
from .test_actors import Counter, has_ended, result


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Peer]]:
    with start_mesh(tmp_path_factory.mktemp("actors"), ["127.0.0.1"] * 2, *EXEC, "--gpus", "1") as peers:
        yield peers


@pytest.fixture
def peer(running: list[Peer]) -> Peer:
    wait("the end of earlier actors", lambda: not listed(running[0]))
    return running[0]


def listed(peer: Peer) -> Any:
    return json.loads(peer.run("actor", "ls", "--json"))["actors"]


def test_only_its_key_and_admins_see_and_kill_an_actor(peer: Peer, running: list[Peer]) -> None:
    ada, bob = peer.new_key("ada", "--exec"), peer.new_key("bob", "--exec")
    mesh = shoal.connect(peer.https, key=ada, pin=peer.run("cert", "--pin"), python=sys.executable)
    actors = [mesh.actor(Counter, gpus=0.5, memory=1 << 20, restarts=3) for _ in range(2)]
    pids, asleep = [result(its(os.getpid)) for its in actors], [its(time.sleep, 1000) for its in actors]
    rows, url = listed(running[1]), f"http://{peer.gateway}/v1/actors"
    assert [[row[name] for name in ("name", "peer", "gateway", "key", "gpus", "memory_bytes")] for row in rows] == [
        ["Counter", its.peer(), "peer-1", "ada", 0.5, 1 << 20] for its in actors
    ]
    assert rows[1]["id"] in peer.run("actor", "ls")
    assert [json.loads(send(url, key=key)[1])["actors"] for key in (ada, bob)] == [rows, []]
    assert [send(f"{url}/{rows[1]['id']}", "DELETE", key=key)[0] for key in (bob, ada, ada)] == [404, 204, 404]
    peer.run("actor", "kill", rows[0]["id"])
    for actor, call in zip(actors, asleep):
        assert "shoal actor kill" in str(call.exception(PATIENCE_SECONDS))
        assert isinstance(actor.add().exception(PATIENCE_SECONDS), shoal.ActorDied)
    wait("the end of the processes", lambda: all(map(has_ended, pids)))


@pytest.mark.slow
def test_a_running_job_names_the_actors_in_its_way_and_moves_to_a_free_gpu(peer: Peer, tmp_path: Path) -> None:
    def gated(batch: Any) -> Any:
        (tmp_path / str(os.getpid())).touch()
        while not (tmp_path / "open").exists():
            time.sleep(0.05)
        return batch

    mesh = shoal.connect(peer.gateway, python=sys.executable)
    peer.run("put", "-", "b/n.csv", stdin="n\n0\n1\n2\n3\n4\n5\n")
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(lambda: mesh.map(gated, "b/n.csv", gpus=1, rows_per_task=1).arrow())
        try:
            wait("a task on each GPU", lambda: len(os.listdir(tmp_path)) == 2)
            first, second = mesh.actor(Counter, gpus=1), mesh.actor(Counter, gpus=1)
        finally:
            (tmp_path / "open").touch()
        with first:
            with second:
                assert (result(first.add()), result(second.add())) == (1, 1)
                job = next(line.split()[0] for line in peer.run("job", "ls").splitlines() if "gated" in line)
                wait("the reason", lambda: peer.run("job", "why", job).count("actors hold its GPUs") == 2)
            assert sorted(result(answer)["n"].to_pylist()) == list(range(6))


@pytest.mark.slow
def test_actors_that_start_together_get_no_more_than_there_is(peer: Peer) -> None:
    mesh = shoal.connect(peer.gateway, python=sys.executable)
    with ThreadPoolExecutor(6) as pool:
        started = [pool.submit(mesh.actor, Counter, gpus=0.4) for _ in range(6)]
    assert sum("actors hold" in str(its.exception()) for its in started) == 2
    with ExitStack() as stack:
        actors = [stack.enter_context(its.result()) for its in started if not its.exception()]
        assert [result(its.add()) for its in actors] == [1] * 4


@pytest.mark.slow
def test_peers_that_are_full_of_actors_still_store(peer: Peer) -> None:
    head = b"POST /v1/actors?command=cat HTTP/1.1\r\nhost: localhost\r\nx-shoal: 1\r\ncontent-length: 1\r\n\r\n"
    host, port = peer.gateway.split(":")
    with ExitStack() as stack:
        for _ in range(128):
            connection = stack.enter_context(socket.create_connection((host, int(port)), PATIENCE_SECONDS))
            connection.sendall(head)
            assert connection.recv(12) == b"HTTP/1.1 200"
        peer.run("put", "-", "b/x", stdin="x")
        assert len(listed(peer)) == 128
