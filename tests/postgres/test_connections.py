"""Who may connect, what stops a statement, and what a connection leaves behind."""

from __future__ import annotations

import json
import signal
import subprocess
from pathlib import Path
from typing import Any

import psycopg
import pytest
from harness import PATIENCE_SECONDS, Shoal, free_port, peers, wait
from psycopg import errors
from servers import Server

ENDLESS = "SELECT max(a % 7) AS most FROM generate_series(1, 100000000000) AS t (a)"


def new_key(owner: Shoal, name: str, *options: str) -> dict[str, str]:
    return {"user": name, "password": json.loads(owner.run("key", "new", name, "--json", *options))["token"]}


def wait_for_job(mesh: Server, word: str, state: str) -> None:
    def is_reached() -> bool:
        states = [job["state"] for job in json.loads(mesh.run("job", "ls", "--json")) if word in job["title"]]
        assert "failed" not in states
        return states == [state]

    wait(f"the state {state}", is_reached)


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
def test_the_job_stops_with_psql(mesh: Server, ending: signal.Signals) -> None:
    command = ["psql", "-Xc", ENDLESS.replace("most", ending.name)]
    with subprocess.Popen(command, env=mesh.variables, stderr=subprocess.PIPE, text=True) as psql:
        try:
            wait_for_job(mesh, ending.name, "running")
        finally:
            psql.send_signal(ending)
        assert ("due to user request" in psql.communicate(timeout=PATIENCE_SECONDS)[1]) == (ending == signal.SIGINT)
    wait_for_job(mesh, ending.name, "cancelled")


def test_a_timeout_cancels_a_write(mesh: Server) -> None:
    with mesh.connect(options="-c statement_timeout=300") as db, pytest.raises(errors.QueryCanceled, match="timeout"):
        db.execute(f"BEGIN; CREATE TABLE late AS {ENDLESS}")
    assert "no table" in mesh.error("FROM public.late")


def test_a_cancel_between_statements_does_nothing(db: Any) -> None:
    db.cancel()
    assert db.execute("SELECT pg_backend_pid()").fetchone() == (db.info.backend_pid,)


def test_a_long_answer_can_be_left(db: Any) -> None:
    rows = db.cursor().stream("SELECT a, repeat('x', 1000) FROM generate_series(1, 50000) AS t (a)")
    assert len(next(rows)[1]) == 1000
    db.cancel()
    with pytest.raises(errors.QueryCanceled):
        list(rows)
    assert db.execute("SELECT 1").fetchone() == (1,)


def test_an_error_has_position_and_hint(db: Any) -> None:
    query = "SELECT 'é';\n  SELECT 'é',\n colour FROM (SELECT 1 AS size) AS t"
    with pytest.raises(errors.UndefinedColumn) as caught:
        db.execute(query)
    assert int(caught.value.diag.statement_position) == query.index("colour") + 1
    assert "size" in caught.value.diag.message_hint


def test_two_tables_in_one_query_change_together_and_a_conflict_fails_the_commit(mesh: Server, db: Any) -> None:
    db.execute("CREATE TABLE one AS SELECT 1 AS a; CREATE TABLE two AS SELECT 1 AS a")
    with pytest.raises(errors.DivisionByZero):
        db.execute("DELETE FROM one; DELETE FROM two; SELECT 1 / 0")
    db.execute("UPDATE one SET a = a + 1; UPDATE two SET a = a + 1")
    with pytest.raises(errors.SerializationFailure), db.transaction():
        db.execute("UPDATE one SET a = a + 1")
        mesh.sql("UPDATE public.one SET a = a + 10")
    assert db.execute("SELECT * FROM one, two").fetchall() == [(12, 2)]


def test_a_closed_connection_leaves_nothing(mesh: Server) -> None:
    db = mesh.connect(**new_key(mesh, "leaver", "--bucket", "leaver"))
    db.execute("CREATE TEMP TABLE kept AS SELECT 1 AS a")
    with db.cursor().copy("COPY kept FROM STDIN") as copy:
        copy.write("2\n")
    db.execute("BEGIN; CREATE TABLE leaver.t AS SELECT * FROM kept")
    assert "_shoal-pending" in mesh.run("ls", "leaver/")
    db.close()
    wait("the cleanup", lambda: b"_shoal-pending" not in mesh.attempt("ls", "leaver/").stdout)


def test_a_key_has_its_rights_until_it_is_removed(mesh: Server, db: Any) -> None:
    mesh.sql("CREATE TABLE lobby.t AS SELECT 1 AS a; CREATE TABLE vault.t AS SELECT 2 AS a")
    key = new_key(mesh, "ada", "--bucket", "lobby", "--read-only")
    for wrong in [{"password": "guess"}, {"user": "bob"}]:
        with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
            mesh.connect(**key | wrong)
    with mesh.connect(**key) as ada, mesh.connect(**key) as second:
        assert ada.execute("SELECT a, current_user FROM lobby.t").fetchall() == [(1, "ada")]
        listed = "SELECT table_schema FROM information_schema.columns WHERE table_name = 't'"
        assert {("lobby",), ("vault",)} <= set(db.execute(listed))
        assert ada.execute(listed).fetchall() == [("lobby",)]
        for refused in [
            "SELECT * FROM vault.t",
            "DELETE FROM lobby.t",
            "COPY lobby.t FROM STDIN",
            "COPY vault.t TO STDOUT",
        ]:
            with pytest.raises(errors.InsufficientPrivilege):
                ada.execute(refused)
        for other, is_own in [(db, False), (second, True)]:
            assert ada.execute("SELECT pg_terminate_backend(%s)", [other.info.backend_pid]).fetchone() == (is_own,)
        with pytest.raises(errors.AdminShutdown):
            second.execute("SELECT 1")
        ada.execute("DECLARE held CURSOR WITH HOLD FOR SELECT * FROM lobby.t")
        mesh.run("key", "rm", "ada")
        with pytest.raises(errors.InvalidAuthorizationSpecification):
            ada.execute("FETCH held")
    assert db.execute("SELECT current_user").fetchone() == ("shoal",)


def test_what_a_client_asks_for_at_the_start(mesh: Server) -> None:
    for wrong in [{"dbname": "other"}, {"client_encoding": "LATIN1"}, {"options": "-c nothing=1"}]:
        with pytest.raises(psycopg.OperationalError, match="HINT"):
            mesh.connect(**wrong)
    with mesh.connect(options=r"--search-path=a,\ b", max_protocol_version="latest") as db:
        assert db.execute("SHOW search_path").fetchone() == ("a, b",)


def test_with_tls_everybody_needs_it_and_a_key(tmp_path: Path) -> None:
    address = f"127.0.0.1:{free_port()}"
    with peers(Shoal(tmp_path, {}), 1, "--postgres", address, "--tls") as [peer]:
        url, key = f"postgresql://{address}/shoal?sslmode=verify-full", new_key(peer.shoal, "ada")
        assert url in peer.shoal.run("status")
        (tmp_path / "mesh.pem").write_text(peer.shoal.run("cert"))
        key["sslrootcert"] = str(tmp_path / "mesh.pem")
        for wrong, why in [({"sslmode": "disable"}, "wants TLS"), ({"user": "shoal", "password": ""}, "no password")]:
            with pytest.raises(psycopg.OperationalError, match=why):
                psycopg.connect(url, **key | wrong)
        with psycopg.connect(url, **key) as db:
            assert db.execute("SELECT repeat('x', 1000000)").fetchone() == ("x" * 1_000_000,)
            peer.process.terminate()
            assert peer.process.wait(PATIENCE_SECONDS) == 0
            with pytest.raises(psycopg.OperationalError):
                db.execute("SELECT 1")
