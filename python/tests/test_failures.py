"""Peers that die while they answer. Each test has a mesh of its own."""

from __future__ import annotations

import json
import os
import signal
import threading
import urllib.request
from collections.abc import Iterator
from typing import Any

import pyarrow as pa
import pytest

import shoal

from .conftest import LocalMesh, wait

WORDS = "SELECT word, count(*) AS n FROM words('texts/*.txt') GROUP BY word ORDER BY n DESC, word"


@pytest.fixture
def own_mesh() -> Iterator[LocalMesh]:
    mesh = LocalMesh(3)
    yield mesh
    mesh.end()


def _fill(mesh: shoal.Mesh, tmp_path: Any) -> None:
    text = "".join(f"the shoal turns as one, fish {n % 1000} of many\n" for n in range(60_000))
    for number in range(4):
        (tmp_path / f"{number}.txt").write_text(text)
        mesh.put(tmp_path / f"{number}.txt", "texts/")


def _kill(mesh: shoal.Mesh, gateway: str) -> None:
    """kill -9 of a peer that this test started."""
    members = mesh.status().details["members"]
    os.kill(next(its["pid"] for its in members if its["gateway"] == gateway), signal.SIGKILL)


def _running(mesh: shoal.Mesh) -> str | None:
    return next((job.id for job in mesh.jobs() if job.state == "running"), None)


def test_a_peer_that_is_killed_in_a_query_changes_nothing_in_the_answer(own_mesh: LocalMesh, tmp_path: Any) -> None:
    first, other = (shoal.Mesh(gateway) for gateway in own_mesh.gateways[:2])
    _fill(first, tmp_path)
    wanted = first.sql(WORDS)
    assert wanted.rows()[0][1] == 240_000
    got = []
    asking = threading.Thread(target=lambda: got.append(first.sql(WORDS).arrow()))
    asking.start()
    wait("the query to run", lambda: _running(other))
    _kill(other, own_mesh.gateways[2])
    asking.join()
    assert got[0].equals(wanted.arrow())


def test_when_the_peer_that_took_a_query_dies_another_one_is_asked(own_mesh: LocalMesh, tmp_path: Any) -> None:
    mesh = shoal.connect(own_mesh.gateways[0])
    assert isinstance(mesh, shoal.Mesh)
    other = shoal.Mesh(own_mesh.gateways[1])
    _fill(mesh, tmp_path)
    wanted = mesh.sql(WORDS).arrow()
    got = []
    asking = threading.Thread(target=lambda: got.append(mesh.sql(WORDS).arrow()))
    asking.start()
    wait("the query to run", lambda: _running(other))
    _kill(other, own_mesh.gateways[0])
    asking.join()
    assert got[0].equals(wanted)


def test_an_answer_that_breaks_off_is_no_shorter_table(own_mesh: LocalMesh) -> None:
    mesh = shoal.Mesh(own_mesh.gateways[0])
    # More than what is on its way between two processes.
    noise = "SELECT " + ", ".join(f"random() AS r{n}" for n in range(16)) + " FROM generate_series(1, 1000000)"
    batches = mesh.sql(noise).batches()
    headers = {"x-shoal": "1", "Accept": "application/vnd.apache.arrow.stream"}
    body = json.dumps({"sql": noise}).encode()
    request = urllib.request.Request(f"http://{own_mesh.gateways[0]}/v1/sql", body, headers)
    with urllib.request.urlopen(request) as answer:
        reader = pa.ipc.open_stream(answer)
        first = next(batches)
        reader.read_next_batch()
        _kill(mesh, own_mesh.gateways[0])
        # Random rows go on only if their holder is not the dead peer.
        try:
            assert sum(batch.num_rows for batch in [first, *batches]) == 1_000_000
        except shoal.Error as error:
            assert "lost in the middle" in error.message
        with pytest.raises(Exception, match="IncompleteRead|reset"):
            reader.read_all()
    # What does not depend on that peer goes on by another one.
    assert [member.name for member in mesh.status().members] == ["peer-1", "peer-2", "peer-3"]
    mesh.put({"n": [1]}, "after/x.csv")
    assert mesh.get("after/x.csv") == b'"n"\n1\n'
