"""Jobs that outlive the program, and the peer, that submitted them."""

from __future__ import annotations

import os
import signal
import time
from datetime import timedelta
from pathlib import Path

import pyarrow as pa
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh, wait

ENDLESS = "SELECT count(*) FROM range(2000000) a, range(2000000) b WHERE a.value + b.value = 7"


def test_a_detached_job_is_fetched_at_any_peer(workers: shoal.Mesh, peers: LocalMesh) -> None:
    frame = pa.table({"n": [1, 2, 3]})
    query = "SELECT sum(n) * $1 AS total FROM numbers"
    job = workers.sql(query, params=[7], tables={"numbers": frame}, detach=True, priority="low", keep=timedelta(days=2))
    other = shoal.Mesh(peers.gateways[1])
    assert other.job(job.id).result().rows() == [(42,)]
    assert job.wait().details["priority"] == -10
    assert (job.state, job.why(), job.logs()) == ("done", [], [])
    assert job.id in [listed.id for listed in other.jobs()]
    with pytest.raises(shoal.Error) as caught:
        other.job("a" * 16)
    assert caught.value.kind == "not_found"


def test_a_job_that_does_not_end_well_raises(workers: shoal.Mesh, folder: Path) -> None:
    with pytest.raises(shoal.Error, match="timeout"):
        workers.sql(ENDLESS, timeout=0.2)
    with pytest.raises(shoal.Error, match="no/such"):
        workers.sql("FROM 'no/such.csv'", detach=True).wait()
    job = workers.sql(ENDLESS, detach=True)
    with pytest.raises(TimeoutError):
        job.result(timeout=0.1)
    wait("a task to be waited for", lambda: any("on peer-" in words for words in job.why()))
    job.cancel()
    with pytest.raises(shoal.Error, match="cancelled"):
        job.result()
    with pytest.raises(shoal.Error, match="need a mesh"):
        shoal.Folder().sql("SELECT 1", detach=True)


def test_a_write_that_is_repeated_under_its_request_id_is_made_once(workers: shoal.Mesh, peers: LocalMesh) -> None:
    workers.sql("CREATE TABLE once.t (n INT)")
    first, again = (shoal.Mesh(its).sql("INSERT INTO once.t VALUES (1)", request_id="a") for its in peers.gateways[:2])
    assert first.rows() == again.rows()
    assert workers.sql("FROM once.t").rows() == [(1,)]


def test_a_repeated_write_may_bring_its_data_frame_again(
    workers: shoal.Mesh, capsys: pytest.CaptureFixture[str]
) -> None:
    for _ in range(2):
        tables = {"f": pa.table({"n": [1, 2]})}
        workers.sql("CREATE TABLE once.f AS FROM f WHERE n > $1", params=[1], tables=tables, request_id="f")
    assert workers.sql("FROM once.f").rows() == [(2,)]
    assert capsys.readouterr().err.count("nothing runs again") == 1


def test_a_write_is_made_if_and_only_if_its_job_is_done(workers: shoal.Mesh) -> None:
    workers.sql("CREATE TABLE once.c (n INT)")
    made, unknown = set(), set()
    for n in range(8):
        job = workers.sql(f"INSERT INTO once.c VALUES ({n})", detach=True)
        time.sleep(n * 0.04)
        job.cancel()
        try:
            job.wait()
            made.add(n)
        except shoal.Error as error:
            unknown.update([n] if "unknown" in str(error) else [])
    assert {n for (n,) in workers.sql("FROM once.c").rows()} - unknown == made


def test_a_mapped_function_is_detached(workers: shoal.Mesh) -> None:
    def slowly(batch: pa.RecordBatch) -> pa.RecordBatch:
        time.sleep(0.2)
        return batch

    job = workers.map(slowly, {"n": [1, 2]}, priority=3, speculate=True).save("detached/", detach=True)
    assert len(job.result(PATIENCE_SECONDS)) == 1
    assert workers.sql("SELECT sum(n) FROM 'detached/'").rows() == [(3,)]


def test_an_answer_goes_on_at_another_peer_from_the_middle() -> None:
    local = LocalMesh(3)
    try:
        mesh = shoal.Mesh(local.gateways[0])
        pid = next(its["pid"] for its in mesh.status().details["members"] if its["self"])
        # More than what is on its way between two processes.
        columns = ", ".join(f"sin(value + 0.{n}) AS s{n}" for n in range(1, 9))
        batches = mesh.sql(f"SELECT value, {columns} FROM range(600000)").batches()
        first = next(batches)
        os.kill(pid, signal.SIGKILL)
        assert pa.Table.from_batches([first, *batches])["value"].to_pylist() == list(range(600_000))
        assert local.gateways[0] not in repr(mesh)
    finally:
        local.end()
