"""Jobs whose coordinator goes while the releases differ."""

from __future__ import annotations

import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from mixed_mesh import NEW, OLD, MixedMesh, eventually

ROWS = 600_000
#: It has several tasks, and is too long for the slot that a busy peer keeps for small queries.
QUERY = "SELECT count(DISTINCT word) AS n FROM 'files/words.csv'"


def submit_behind_gate(mesh: MixedMesh, slots: int) -> str:
    """Fills slots of old peers with programs that end once the file `open` exists."""
    home = mesh.owner.home
    (home / "lines").write_text("".join(f"{n}\n" for n in range(slots)))
    command = f"touch {home}/began-{{}}; until [ -e {home}/open ]; do sleep 0.2; done; echo {{}}"
    job = mesh[0].run("run", "--detach", "--each", str(home / "lines"), "--map", command).strip()
    eventually("the start of the programs", lambda: len(list(home.glob("began-*"))) == slots)
    return job


def test_a_job_is_left_to_a_peer_that_can_run_its_plan(mesh: MixedMesh) -> None:
    mesh.form(OLD, OLD, NEW, NEW, NEW)
    job = submit_behind_gate(mesh, 2)
    with ThreadPoolExecutor() as pool:
        result = pool.submit(mesh[2].run, "job", "result", job)
        # The standby is late, so the new peer that follows the job is the first to miss its coordinator.
        time.sleep(3)
        mesh.peers[1].process.send_signal(signal.SIGSTOP)
        mesh.kill(0)
        time.sleep(2)
        mesh.peers[1].process.send_signal(signal.SIGCONT)
        (mesh.owner.home / "open").touch()
    assert sorted(result.result().split()) == ["0", "1"]


@pytest.mark.parametrize("writes", [False, True], ids=["query", "insert"])
def test_a_detached_statement_outlives_the_last_old_peer(mesh: MixedMesh, writes: bool) -> None:
    mesh.form(OLD, NEW, NEW)
    words = "word\n" + "".join(f"w{n // 2:060}\n" for n in range(ROWS))
    mesh[0].run("put", "-", "files/words.csv", stdin=words.encode())
    mesh[0].sql("CREATE TABLE shop.counts (n BIGINT)")
    programs = submit_behind_gate(mesh, 2)
    statement = f"INSERT INTO shop.counts {QUERY}" if writes else QUERY
    job = mesh[0].run("sql", "--detach", "--priority", "low", statement).strip()
    eventually("the job's plan", lambda: mesh.json(0, "job", "show", job)["state"] != "planning")
    mesh.restart(0, NEW)

    answer = mesh[1].run("job", "result", job, "--format", "csv")
    assert (mesh[1].sql("FROM shop.counts") if writes else answer) == f"n\n{ROWS // 2}\n"
    assert mesh.json(1, "job", "show", job)["takeovers"] > 0
    # Programs may have effects of their own, so they do not begin anew unasked.
    assert b"submit it again" in mesh[1].attempt("job", "result", programs).stderr


def test_each_release_knows_the_answers_and_request_ids_of_the_other(mesh: MixedMesh) -> None:
    mesh.form(OLD, NEW, NEW)
    mesh[0].sql("CREATE TABLE shop.orders (n BIGINT)")
    for first in (0, 1):
        job = mesh[first].run("sql", "--detach", "SELECT 42 AS n").strip()
        for client in [mesh[first], *mesh.clients()]:
            client.run("sql", "--request-id", f"order-{first}", f"INSERT INTO shop.orders VALUES ({first})")
            assert client.run("job", "result", job, "--format", "csv") == "n\n42\n"
            client.run("job", "show", job)
    assert mesh[0].rows("FROM shop.orders ORDER BY n") == [(0,), (1,)]
