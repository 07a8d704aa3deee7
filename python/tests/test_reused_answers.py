"""A repeated query is answered from the mesh's memory, and never with stale rows."""

from __future__ import annotations

import os
import random
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import duckdb
import pytest

import shoal

from .conftest import wait
from .secure_mesh import Peer, attempt, start_mesh, start_peer

HOSTS = ["127.0.0.1"] * 3
TOTALS = "SELECT k, sum(n) FROM 'b/fixed.csv' GROUP BY k ORDER BY k"


@pytest.fixture(scope="module")
def keepers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Peer]]:
    with start_mesh(tmp_path_factory.mktemp("keepers"), HOSTS, "--answer-cache", "8MiB") as peers:
        put(peers[0], "b/fixed.csv", 0)
        yield peers


def put(peer: Peer, name: str, seed: int) -> None:
    """A file that is large enough for reuse, also compressed. Its length is the same for every seed."""
    chance = random.Random(seed)
    lines = [f"{at % 7},{chance.randrange(100, 999)},x{chance.randbytes(2000).hex()}\n" for at in range(600)]
    peer.run("put", "-", name, stdin="k,n,padding\n" + "".join(lines))


def ask(mesh: shoal.Mesh | shoal.Folder, query: str, *, reuse: bool = True) -> tuple[Any, bool]:
    """The rows with their schema and fingerprint, and whether they were reused."""
    answer = mesh.sql(query, reuse=reuse)
    rows = answer.rows()
    assert answer.job
    return (rows, answer.schema, answer.job["fingerprint"]), answer.job["stages"][0]["title"] == "reused answer"


def await_reuse(peer: Peer, query: str) -> None:
    """On a busy machine a keeper may reply too late."""
    wait("a reused answer", lambda: ask(shoal.connect(peer.gateway), query)[1])


def stats(peer: Peer, *args: str) -> str:
    done = attempt("sql", "--stats", *args, SHOAL_PEER=peer.gateway)
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_another_peer_reuses_an_answer_unless_it_is_told_to_compute(keepers: list[Peer]) -> None:
    def is_reused_elsewhere() -> bool:
        query = f"{TOTALS} LIMIT {next(limits)}"
        assert "reused" not in stats(keepers[0], query)
        return "reused       answers: 1" in stats(keepers[1], query)

    limits = iter(range(100, 10_000))
    wait("a reused answer", is_reused_elsewhere)
    await_reuse(keepers[2], TOTALS)
    for args in (["--no-reuse", TOTALS], ["--verify", TOTALS], [f"EXPLAIN ANALYZE {TOTALS}"]):
        assert "reused" not in stats(keepers[2], *args)


def test_top_rows_are_reused_when_their_query_is_planned_again(keepers: list[Peer]) -> None:
    # A plan that has read the clock is never cached.
    recent = "current_date > DATE '2020-01-01' + CAST(n AS INT)"
    await_reuse(keepers[0], f"SELECT k, sum(n) FROM 'b/fixed.csv' WHERE {recent} GROUP BY k ORDER BY 2 LIMIT 3")


@pytest.mark.slow
def test_kept_answers_follow_merges_and_transactions_as_duckdb_does(keepers: list[Peer]) -> None:
    mesh, oracle = shoal.connect(keepers[0].gateway), duckdb.connect()
    mesh.sql("CREATE TABLE main.facts AS FROM 'b/fixed.csv'")
    oracle.from_arrow(mesh.sql("SELECT k, n FROM main.facts").arrow()).create("facts")
    query = "SELECT k, sum(n) FROM main.facts WHERE n > (SELECT n FROM main.bounds) GROUP BY k ORDER BY 2, 1 LIMIT 5"
    merge = """MERGE INTO main.bounds USING (SELECT DISTINCT k FROM main.facts) f ON bounds.k = f.k
               WHEN MATCHED THEN UPDATE SET n = n + (SELECT min(n + k) FROM main.facts)"""
    for change in [
        "CREATE TABLE main.bounds AS SELECT 1 AS k, 200 AS n",
        merge,
        merge,
        "BEGIN",
        "UPDATE main.facts SET n = n + 30",
        "ROLLBACK",
        "UPDATE main.facts SET n = n + 50",
        merge,
    ]:
        mesh.sql(change).rows()
        oracle.execute(change)
        wait("a reused answer", lambda: ask(mesh, query)[1])
        assert mesh.sql(query).rows() == oracle.sql(query).fetchall(), change


@pytest.mark.parametrize("value", ["sum(n * random())", "max(uuid())", "sum(n), now()", "sum(n), (SELECT random())"])
def test_chance_and_time_are_not_reused(keepers: list[Peer], value: str) -> None:
    mesh, query = shoal.connect(keepers[0].gateway), f"SELECT {value} FROM 'b/fixed.csv'"
    assert ask(mesh, query)[0] != ask(mesh, query)[0]


def test_small_scans_and_large_answers_are_computed(keepers: list[Peer]) -> None:
    mesh = shoal.connect(keepers[0].gateway)
    keepers[0].run("put", "-", "b/small.csv", stdin="n\n1\n")
    for query in ["SELECT sum(n) FROM 'b/small.csv'", "SELECT * FROM 'b/fixed.csv'"] * 2:
        assert not ask(mesh, query)[1]


def test_rights_are_checked_before_an_answer_is_reused(keepers: list[Peer]) -> None:
    def by(key: str) -> Any:
        return attempt("sql", "--stats", TOTALS, SHOAL_PEER=peer.gateway, SHOAL_KEY=key)

    peer = keepers[1]
    reader, stranger = peer.new_key("reader", "--bucket", "b"), peer.new_key("stranger", "--bucket", "c")
    wait("a reused answer", lambda: "reused" in by(reader).stderr)
    peer.run("key", "rm", "reader")
    for refused in (by(stranger), by(reader)):
        assert refused.returncode and not refused.stdout and "key" in refused.stderr


def test_a_purge_drops_the_answers(keepers: list[Peer]) -> None:
    await_reuse(keepers[0], TOTALS)
    keepers[1].run("put", "-", "b/secret", stdin="x")
    keepers[1].run("rm", "--purge", "b/secret")
    wait("a computed answer", lambda: "reused" not in stats(keepers[0], TOTALS))


def generated_query(chance: random.Random, tables: list[str]) -> str:
    one, other = chance.choice(tables), chance.choice(tables)
    moment = "(TIMESTAMPTZ '2024-03-01 00:00:00+00' + n * INTERVAL '1 minute')"
    group = chance.choice(["k", "n % 3", f"extract(hour FROM {moment})", f"CAST({moment} AS DATE)"])
    value = chance.choice(["sum(n)", "avg(n)", "count(DISTINCT n)", f"max({moment})", "sum(n * getvariable('x'))"])
    test = chance.choice(
        [
            "true",
            f"n > {chance.randrange(900)}",
            f"n > (SELECT avg(n) FROM {other})",
            f"n + 1 IN (SELECT n FROM {other})",
        ]
    )
    return f"SELECT {group} AS g, {value} AS v FROM {one} WHERE {test} GROUP BY 1 ORDER BY 1"


@pytest.mark.parametrize(("seed", "rounds"), [(1, 1), pytest.param(2, 4, marks=pytest.mark.slow)])
def test_generated_queries_between_random_changes_equal_fresh_runs(keepers: list[Peer], seed: int, rounds: int) -> None:
    chance, meshes = random.Random(seed), [shoal.connect(peer.gateway) for peer in keepers]
    file, table, view = f"s{seed}/file.csv", f"s{seed}.t", f"s{seed}.v"
    put(keepers[0], file, seed)
    meshes[0].sql(f"CREATE TABLE {table} AS SELECT * FROM '{file}'")
    meshes[1].sql(f"CREATE VIEW {view} AS SELECT k, n FROM {table}")
    for mesh in meshes:
        mesh.sql("SET VARIABLE x = 1")
    queries = [generated_query(chance, [f"'{file}'", table, view]) for _ in range(2 + rounds)]
    changes = [
        "overwrite",
        f"INSERT INTO {table} VALUES (1, {{n}}, 'x')",
        f"DELETE FROM {table} WHERE n BETWEEN {{n}} AND {{n}} + 5",
        f"UPDATE {table} SET n = n + 1 WHERE n > {{n}}",
        f"CREATE OR REPLACE VIEW {view} AS SELECT k, n + {{n}} AS n FROM {table}",
        "SET TimeZone = '{zone}'",
        "SET VARIABLE x = {n}",
    ] * rounds
    chance.shuffle(changes)
    hits = 0
    for change in ["SELECT 1", *changes]:
        n, zone = chance.randrange(100, 900), chance.choice(["Asia/Kolkata", "America/Lima", "Pacific/Auckland"])
        if change == "overwrite":
            put(chance.choice(keepers), file, n)
        else:
            chance.choice(meshes).sql(change.format(n=n, zone=zone)).rows()
        for query in queries:
            mesh = chance.choice(meshes)
            answer, is_reused = ask(mesh, query)
            assert ask(mesh, query, reuse=False) == (answer, False), f"{query} after {change}"
            hits += is_reused
    assert hits


@pytest.mark.slow
@pytest.mark.parametrize("fault", [signal.SIGSTOP, signal.SIGKILL])
def test_the_answers_of_a_lost_keeper_are_computed_and_kept_again(tmp_path: Path, fault: int) -> None:
    with start_mesh(tmp_path, HOSTS, "--answer-cache", "8MiB") as peers:
        put(peers[0], "b/fixed.csv", 0)
        mesh, queries = shoal.connect(peers[0].gateway), [f"{TOTALS} LIMIT {limit}" for limit in range(1, 20)]
        before = [ask(mesh, query)[0] for query in queries]
        os.kill(peers[2].process.pid, fault)
        assert [ask(mesh, query)[0] for query in queries] == before
        for query in queries:
            await_reuse(peers[1], query)


@pytest.mark.slow
def test_a_peer_without_a_budget_computes_and_the_others_keep_its_share(tmp_path: Path) -> None:
    with start_mesh(tmp_path, HOSTS[:1], "--answer-cache", "0", "--remote-cache", "0") as (without,):
        put(without, "b/fixed.csv", 0)
        options = ["--https", "127.0.0.1:0", "--join", without.listen, "--answer-cache", "8MiB"]
        with start_peer(tmp_path / "keeper", *options) as keeper:
            wait("one mesh", lambda: attempt("sql", TOTALS, SHOAL_PEER=keeper.gateway).returncode == 0)
            for query in (f"{TOTALS} LIMIT {limit}" for limit in range(1, 9)):
                await_reuse(keeper, query)
                assert "reused" not in stats(without, query)
