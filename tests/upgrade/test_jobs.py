"""Jobs that are unfinished at the upgrade, and requests that are repeated after it."""

from __future__ import annotations

import signal

import pytest
from load import request_id
from releases import Mesh, eventually, run_python

ROWS = 1_000
COUNT = "SELECT count(DISTINCT n) FROM single.numbers"


def state_of(mesh: Mesh, job: str) -> object:
    return mesh.json(min(mesh.peers), "job", "show", job)["state"]


def until_state(mesh: Mesh, job: str, *states: str) -> None:
    eventually(f"one of the states {states} of {job}", lambda: state_of(mesh, job) in states)


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_an_unfinished_statement_commits_once(mesh: Mesh, how: signal.Signals) -> None:
    def submit(statement: str) -> str:
        return mesh[min(mesh.peers)].run("sql", "--detach", "--request-id", statement, statement).strip()

    mesh.form()
    mesh[0].sql("CREATE TABLE shop.counts (job VARCHAR, n BIGINT)")
    mesh[0].run("bucket", "set", "single", "--copies", "1")
    mesh[0].sql(f"CREATE SOURCE single.numbers (n BIGINT); INSERT INTO single.numbers FROM range({ROWS})")
    # The statements wait for the only chunk of the mesh.
    [holder] = [number for number, peer in mesh.peers.items() if any(peer.folder.glob("data/chunks/??/*"))]
    mesh.stop(holder, how=how)
    states = {
        f"INSERT INTO shop.counts SELECT 'running', * FROM ({COUNT})": "running",
        f"INSERT INTO shop.counts SELECT 'planning', ({COUNT})": "planning",
        f"""SET VARIABLE job = 'script'; INSERT INTO shop.counts VALUES ('before', 0);
            BEGIN; INSERT INTO shop.counts SELECT getvariable('job'), * FROM ({COUNT}); COMMIT""": "planning",
        COUNT: "running",
    }
    jobs = {statement: submit(statement) for statement in states}
    mesh.until_rows(min(mesh.peers), "FROM shop.counts", 1)
    for statement, state in states.items():
        until_state(mesh, jobs[statement], state)

    mesh.upgrade(how)
    # No client asks for the jobs until they have committed.
    mesh.until_rows(0, "FROM shop.counts", 4)
    for statement, job in jobs.items():
        mesh[1].run("job", "result", job)
        assert submit(statement) == job
    assert mesh[2].run("job", "result", jobs[COUNT], "--format", "csv").split()[-1] == str(ROWS)
    counts = [("before", 0), ("planning", ROWS), ("running", ROWS), ("script", ROWS)]
    assert mesh[2].rows("FROM shop.counts ORDER BY job") == counts


def test_any_other_unfinished_job_asks_to_be_submitted_again(mesh: Mesh) -> None:
    mesh.form()
    gate = mesh.home / "closed"
    gate.touch()
    mesh[0].run("put", "-", "files/a.csv", stdin=b"n\n1\n")
    program = ("run", "--input", "files/a.csv", "--map", f"while [ -e {gate} ]; do sleep 0.2; done; cat")
    function = f"""
import os, time

def wait(batch):
    while os.path.exists({str(gate)!r}):
        time.sleep(0.2)
    return batch

print(mesh.map(wait, "files/a.csv").save("out/function/", detach=True).id)
"""
    jobs = {
        "program": mesh[0].run(*program, "--detach").strip(),
        "program with output": mesh[1].run(*program, "--detach", "--output", "out/program/").strip(),
        "Python function": run_python(mesh[2], function).strip(),
        "shipped function": mesh.run_program(f"wait {gate}")[0],
    }
    for job in jobs.values():
        until_state(mesh, job, "running")

    mesh.upgrade()
    gate.unlink()
    for job in jobs.values():
        until_state(mesh, job, "done", "failed", "cancelled")
    results = {kind: mesh[1].attempt("job", "result", job) for kind, job in jobs.items()}
    assert not {kind: it for kind, it in results.items() if it.returncode == 0 or b"submit it again" not in it.stderr}
    assert mesh[0].attempt("ls", "out/").stdout == b""
    mesh[0].run(*program, "--output", "out/program/")


def test_a_repeated_request_returns_its_first_job(mesh: Mesh) -> None:
    def submit_all() -> dict[str, str]:
        def submit(name: str, command: str, *arguments: str) -> str:
            client = mesh[1].given(SHOAL_KEY=key) if name == "key" else mesh[1]
            return client.run(command, "--detach", "--request-id", name, *arguments).strip()

        python = (
            'print(mesh.sql("INSERT INTO shop.orders VALUES ($1)", params=[4], request_id="python", detach=True).id)'
        )
        jobs = {
            "plain": submit("plain", "sql", "INSERT INTO shop.orders VALUES (1)"),
            "key": submit("key", "sql", "INSERT INTO shop.orders VALUES (2)"),
            "script": submit("script", "sql", "BEGIN; INSERT INTO shop.orders VALUES (3); COMMIT"),
            "parameters": run_python(mesh[1], python).strip(),
            "query": submit("query", "sql", "SELECT uuid() AS id"),
            "program": submit("program", "run", "--input", "files/a.txt", "--map", counted, "--output", "files/out/"),
        }
        for job in jobs.values():
            mesh[2].run("job", "result", job)
        # Attached statements have no id to compare. Those of a session also carry its settings.
        mesh[0].run("sql", "--request-id", "attached", "INSERT INTO shop.orders VALUES (5)")
        mesh[0].run(
            "sql", "--request-id", "session", "USE shop; SET TimeZone = 'Asia/Tokyo'; INSERT INTO orders VALUES (6)"
        )
        return jobs | {"answer": mesh[0].run("job", "result", jobs["query"])}

    def insert_removed() -> str:
        return mesh[0].run("sql", "--detach", "--request-id", "removed", "INSERT INTO shop.orders VALUES (7)").strip()

    mesh.form()
    runs = mesh.home / "runs"
    counted = f"echo run >>{runs}; cat"
    key = mesh.json(0, "key", "new", "loader", "--bucket", "shop")["token"]
    mesh[0].sql("CREATE TABLE shop.orders (n BIGINT)")
    mesh[0].run("put", "-", "files/a.txt", stdin=b"a\n")
    first = submit_all()
    # Only the tombstone of this job is left, which has a hash of the statement.
    removed = insert_removed()
    mesh[0].run("job", "result", removed)
    mesh[0].run("job", "rm", removed)

    mesh.upgrade()
    for name in ("plain", "attached", "removed"):
        refused = mesh[0].attempt("sql", "--request-id", name, "INSERT INTO shop.orders VALUES (100)")
        assert refused.returncode == 1 and b"request id" in refused.stderr, refused
    assert submit_all() == first
    assert insert_removed() == removed
    assert mesh[0].rows("FROM shop.orders ORDER BY n") == [(n,) for n in range(1, 8)]
    assert runs.read_text() == "run\n"


def test_a_repeated_put_append_or_removal_takes_effect_once(mesh: Mesh) -> None:
    def write_all() -> None:
        mesh[0].run("put", "-", "files/put.txt", "--id", request_id("put", 0), stdin=b"first\n")
        mesh[1].run("append", "files/log.txt", "--id", request_id("append", 0), stdin=b"first\n")
        mesh[2].run("append", str(event), "live/events", "--id", request_id("feed", 0))
        mesh[0].run("rm", "files/removed.txt", "--id", request_id("rm", 0))

    mesh.form()
    event = mesh.home / "event.jsonl"
    event.write_text('{"n": 1}\n')
    mesh[0].sql("CREATE SOURCE live.events (n BIGINT)")
    mesh[0].run("put", "-", "files/removed.txt", stdin=b"first\n")
    write_all()
    for name in ("put", "removed"):
        mesh[0].run("put", "-", f"files/{name}.txt", stdin=b"second\n")

    mesh.upgrade()
    write_all()
    contents = [mesh[1].run("cat", f"files/{name}.txt") for name in ("put", "log", "removed")]
    assert contents == ["second\n", "first\n", "second\n"]
    assert mesh[1].rows("FROM live.events") == [(1,)]
