"""A mesh of three peers."""

from __future__ import annotations

import json
import subprocess
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import pandas
import pyarrow as pa
import pytest

import shoal
from shoal._transport.http import Gateway
from shoal._transport.process import command

from .conftest import LocalMesh


def test_objects_go_in_and_come_back(mesh: shoal.Mesh, folder: Path) -> None:
    frame = pandas.DataFrame({"city": ["Oslo", "Rome"], "fare": [12.5, 7.0]})
    stored = mesh.put(frame, "trips/a b%.parquet")
    assert [found.name for found in mesh.ls("trips/")] == [stored.name]
    assert mesh.sql("SELECT avg(fare) AS f FROM 'trips/'").pandas()["f"].tolist() == [9.75]
    (folder / "b.csv").write_text("city,fare\n")
    assert mesh.put("b.csv", "trips/").name == "trips/b.csv"
    assert mesh.get("trips/b.csv") == b"city,fare\n"
    mesh.get(stored, "back.parquet")
    assert pandas.read_parquet("back.parquet").equals(frame)
    for found in mesh.ls("trips/"):
        mesh.rm(found)
    assert mesh.ls("trips/") == []
    with pytest.raises(shoal.Error) as caught:
        mesh.get("trips/b.csv", "none.csv")
    assert caught.value.kind == "not_found"
    assert sorted(path.name for path in folder.iterdir()) == ["b.csv", "back.parquet"]


def test_a_path_as_the_name_of_an_object_is_refused(mesh: shoal.Mesh) -> None:
    calls: list[Any] = [mesh.ls, mesh.get, mesh.rm, lambda name: mesh.put(pandas.DataFrame({"n": [1]}), name)]
    for call in calls:
        with pytest.raises(shoal.Error, match="must be a string"):
            call(Path("trips", "a.csv"))


def test_a_frame_is_in_the_mesh_for_as_long_as_its_query(mesh: shoal.Mesh) -> None:
    days = pandas.DataFrame({"n": range(100_000)})
    assert mesh.sql("SELECT sum(n) FROM days").rows() == [(4_999_950_000,)]
    with pytest.raises(shoal.Error, match="nothing"):
        mesh.sql("SELECT nothing FROM days")
    assert mesh.ls("shoal-frames/") == []
    mesh.put(days, "days/x.parquet")
    with pytest.raises(shoal.Error, match="also stored"):
        mesh.sql("SELECT sum(n) FROM days")


def test_the_mesh_tells_of_its_members_and_jobs(mesh: shoal.Mesh) -> None:
    assert mesh.sql("SELECT 1 AS one").rows() == [(1,)]
    assert [member.state for member in mesh.status().members] == ["alive"] * 3
    job = next(job for job in mesh.jobs() if job.title == "SELECT 1 AS one")
    assert job.state == "done" and job.rows == 1
    assert "SELECT 1 AS one" in repr(mesh.jobs())


def _arrow(gateway: str, sql: str) -> urllib.request.Request:
    headers = {"x-shoal": "1", "Accept": "application/vnd.apache.arrow.stream"}
    return urllib.request.Request(f"http://{gateway}/v1/sql", json.dumps({"sql": sql}).encode(), headers)


def test_any_arrow_library_reads_an_answer_over_http(local_mesh: LocalMesh) -> None:
    with urllib.request.urlopen(_arrow(local_mesh.gateways[1], "SELECT 7 AS n")) as answer:
        assert answer.headers["x-shoal-job"]
        assert pa.ipc.open_stream(answer).read_all().to_pylist() == [{"n": 7}]
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(_arrow(local_mesh.gateways[1], "SELECT n"))
    assert refused.value.code == 400
    assert json.load(refused.value)["error"]["kind"] == "invalid"


def test_the_peer_of_this_machine_is_found_and_missed_once_it_is_gone(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SHOAL_DIR", str(folder / "data"))
    with pytest.raises(shoal.Error, match="no peer has run"):
        shoal.connect()
    own_ports = ["--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0", "--no-mdns"]
    subprocess.run([command(), "up", "-d", *own_ports], check=True, stdout=subprocess.DEVNULL)
    try:
        found = shoal.connect()
        assert isinstance(found, shoal.Mesh)
        assert found.sql("SELECT 7").rows() == [(7,)]
    finally:
        subprocess.run([command(), "down"], check=True)
    with pytest.raises(shoal.Error, match=r"(?s)is down.*shoal\.Folder") as refused:
        shoal.connect()
    assert refused.value.kind == "unreachable"
    shoal.Folder().sql("CREATE TABLE s.t AS SELECT 1 AS n")
    assert shoal.sql("FROM s.t").rows() == [(1,)]


def test_a_peer_that_is_named_must_be_there() -> None:
    with pytest.raises(shoal.Error, match="HOST:PORT|no address"):
        shoal.connect("nonsense")


def test_a_peer_elsewhere_is_asked_with_tls() -> None:
    refused = Gateway("data7.example:7480").lost(ConnectionRefusedError("refused"))
    assert "shoal up --https" in refused.hint
    assert "shoal up" in Gateway("[::1]:7480").lost(ConnectionRefusedError("refused")).hint
