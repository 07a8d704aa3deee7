"""Streams from Python, the command line and plain HTTP."""

from __future__ import annotations

import gzip
import json
import os
import signal
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import numpy
import pandas
import polars
import pyarrow as pa
import pyarrow.parquet
import pytest

import shoal
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, LocalMesh


def run(gateway: str, *words: str | Path) -> subprocess.CompletedProcess[bytes]:
    line = [command(), *words, "--peer", gateway]
    return subprocess.run(line, input=b"", capture_output=True, timeout=PATIENCE_SECONDS, check=False)


def start(gateway: str, *words: str) -> Any:
    return subprocess.Popen([command(), *words, "--peer", gateway], stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def rows(mesh: shoal.Mesh, query: str) -> Any:
    return mesh.sql(query).arrow().to_pylist()


def wait_until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def test_python_appends_dicts_and_frames_once_and_reads_them_in_order(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE py.bids (id BIGINT, price DECIMAL(20, 2), at TIMESTAMP, note VARCHAR)")
    first = {"id": 1, "price": Decimal("123456789012345678.91"), "at": datetime(2026, 3, 1, 12), "note": "a\n'b'"}
    assert mesh.append("py.bids", first, request_id="één") == shoal.Appended(1, 1, False)
    assert mesh.append("py.bids", first, request_id="één").is_repeated
    mesh.append("py/bids", pa.table({"id": [2, 3], "note": ["x", None]}))
    with pytest.raises(shoal.Error, match="line 2"):
        mesh.append("py/bids", [{"id": 4}, {"id": "five"}])

    tail = mesh.tail("py/bids")
    row = next(tail)
    assert {name: row[name] for name in first} == first
    assert (next(tail)["id"], tail.after) == (2, 1)
    assert ([row["id"] for row in tail], tail.after) == ([3], 2)
    assert [table["id"].to_pylist() for table in mesh.tail("py/bids", after=1).tables()] == [[2, 3]]
    assert [(it.kind, it.rows) for it in mesh.streams() if it.name == "py/bids"] == [("source", 3)]


def test_the_command_appends_files_of_each_format_and_names_a_bad_line(
    mesh: shoal.Mesh, local_mesh: LocalMesh, tmp_path: Path
) -> None:
    peer = local_mesh.gateways[1]
    mesh.sql("CREATE SOURCE files.log (id BIGINT, note VARCHAR)")
    (tmp_path / "a.csv.gz").write_bytes(gzip.compress(b'note,id\r\n"two\nlines",1\r\n'))
    (tmp_path / "b").write_text('{"id": 2}')
    pyarrow.parquet.write_table(pa.table({"id": [3]}), tmp_path / "c.parquet")
    (tmp_path / "bad.jsonl").write_text('{"id": 8}\n{"id": 9}\n{"id": }\n')
    files = [tmp_path / name for name in ("a.csv.gz", "b", "c.parquet")]
    for _ in range(2):
        assert run(peer, "append", *files, "files.log", "--id", "7" * 32).returncode == 0
    refused = run(peer, "append", tmp_path / "bad.jsonl", "files/log")
    assert refused.returncode == 1 and b"bad.jsonl" in refused.stderr and b"line 3" in refused.stderr

    told = [json.loads(line) for line in run(peer, "tail", "files/log").stdout.splitlines()]
    assert [(row["_append"], row["id"], row["note"]) for row in told] == [
        (1, 1, "two\nlines"),
        (2, 2, None),
        (3, 3, None),
    ]
    assert json.loads(run(peer, "tail", "files/log", "--last", "1").stdout)["id"] == 3
    assert json.loads(run(peer, "stat", "files.log", "--json").stdout)["rows"] == 3
    assert b"files/log" in run(peer, "streams").stdout
    assert run(peer, "sql", "--watch", "DROP SOURCE files.log").returncode == 2


def test_plain_http_appends_and_follows_and_the_metrics_name_each_view(mesh: shoal.Mesh, local_mesh: LocalMesh) -> None:
    base = f"http://{local_mesh.gateways[2]}"
    mesh.sql("CREATE SOURCE web.hits (n BIGINT)")
    mesh.sql("CREATE MATERIALIZED VIEW web.total AS SELECT sum(n) AS n FROM web.hits")
    send = urllib.request.build_opener(urllib.request.ProxyHandler({})).open

    def append(name: str, body: bytes, **headers: str) -> Any:
        return json.load(send(urllib.request.Request(f"{base}/v1/appends/{name}", body, {"x-shoal": "1", **headers})))

    with send(f"{base}/v1/appends/web/hits?follow=true", timeout=PATIENCE_SECONDS) as followed:
        assert append("web/hits", b'{"n": 5}\n')["append"] == 1
        append("web/hits", b"n\n6\n", **{"content-type": "text/csv"})
        lines = (json.loads(line) for line in followed if line.strip())
        assert [next(lines)["n"], next(lines)["n"]] == [5, 6]
    for name, status in [("web/nothing", 404), ("web/total", 400)]:
        with pytest.raises(urllib.error.HTTPError) as refused:
            append(name, b'{"n": 1}')
        assert refused.value.code == status
    assert rows(mesh, "FROM web.total") == [{"n": 11}]
    metrics = send(f"{base}/metrics").read().decode()
    assert 'shoal_stream_rows{name="web/hits",kind="source"} 2' in metrics
    assert 'shoal_stream_lag_seconds{name="web/total",kind="view"}' in metrics


def test_a_tail_ends_with_the_error_of_a_stopped_view_and_a_guard_mends_it(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE stop.s (v INT)")
    mesh.sql("CREATE MATERIALIZED VIEW stop.v AS SELECT 100 // v AS x FROM stop.s")
    mesh.sql("CREATE MATERIALIZED VIEW stop.above AS FROM stop.v")
    mesh.append("stop/s", {"v": 1})
    assert next(mesh.tail("stop/above", follow=True))["x"] == 100
    mesh.append("stop/s", [{"v": 0}, {"v": 2}])
    for name, follow in [("stop/v", True), ("stop/v", False), ("stop/above", True), ("stop/above", False)]:
        tail = mesh.tail(name, follow=follow)
        assert next(tail)["x"] == 100
        with pytest.raises(shoal.Error, match="'stop/v' has stopped: .*zero"):
            next(tail)

    mesh.sql("DROP MATERIALIZED VIEW stop.above")
    mesh.sql("CREATE OR REPLACE MATERIALIZED VIEW stop.v AS SELECT 100 // nullif(v, 0) AS x FROM stop.s")
    assert rows(mesh, "FROM stop.v ORDER BY x NULLS LAST") == [{"x": 50}, {"x": 100}, {"x": None}]


def test_the_manual_leads_from_a_source_to_a_table(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE live.bids (price BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL '4 seconds')")
    mesh.sql("""CREATE MATERIALIZED VIEW live.minutes AS SELECT window_end, count(*) AS bids
                FROM TUMBLE(live.bids, at, INTERVAL '1 minute') GROUP BY window_end EMIT ON WINDOW CLOSE""")
    mesh.sql("CREATE SINK live.archive FROM live.minutes WITH (connector = 'delta', table = 'shop/minutes')")
    for price, at in [(1, "12:00:05"), (2, "12:01:10"), (3, "12:00:30")]:
        mesh.append("live.bids", {"price": price, "at": f"2026-03-01T{at}"})
    closed = {"window_end": datetime(2026, 3, 1, 12, 1), "bids": 1}
    assert rows(mesh, "FROM live.minutes") == [closed]
    assert rows(mesh, "SELECT price FROM late('live/minutes')") == [{"price": 3}]
    wait_until(lambda: any(it.name == "live/archive" and it.rows == 1 for it in mesh.streams()))
    assert rows(mesh, "SELECT window_end, bids FROM shop.minutes") == [closed]


def test_a_time_far_in_the_future_is_refused_unless_the_source_allows_it(mesh: shoal.Mesh) -> None:
    columns = "(at TIMESTAMP, WATERMARK FOR at AS at)"
    mesh.sql(f"CREATE SOURCE ahead.day {columns}")
    mesh.sql(f"CREATE SOURCE ahead.hour {columns} WITH (max_ahead = '1 hour')")
    mesh.sql(f"CREATE SOURCE ahead.free {columns} WITH (max_ahead = 'none')")
    soon, never = {"at": int(time.time()) + 12 * 3600}, {"at": "9999-12-31 23:59:59"}
    for name, record in [("ahead.day", never), ("ahead.hour", soon)]:
        with pytest.raises(shoal.Error, match=r"line 2.*max_ahead"):
            mesh.append(name, [{"at": 0}, record])
    with pytest.raises(shoal.Error, match="max_ahead"):
        mesh.sql("INSERT INTO ahead.day VALUES ('9999-12-31 23:59:59')")
    assert mesh.append("ahead.day", soon).rows == mesh.append("ahead.free", never).rows == 1
    assert rows(mesh, "SELECT count(*) AS n FROM ahead.day") == [{"n": 1}]


def test_a_sink_stops_rather_than_change_a_value(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE exact.s (m DECIMAL(9, 3), t TIMESTAMP(9))")
    mesh.sql("CREATE TABLE exact.whole (m INT, t VARCHAR)")
    mesh.sql("CREATE MATERIALIZED VIEW exact.v AS SELECT m, CAST(t AS TIMESTAMP(6)) AS t FROM exact.s")
    mesh.append("exact.s", {"m": "1.555", "t": "2026-01-01 10:00:00.123456001"})
    for sink, of, table in [("a", "s", "fresh"), ("b", "s", "whole"), ("c", "v", "micros")]:
        mesh.sql(f"CREATE SINK exact.{sink} FROM exact.{of} WITH (connector = 'delta', table = 'exact.{table}')")

    def stream(name: str) -> Any:
        return next(it for it in mesh.streams() if it.name == name)

    wait_until(lambda: "the column t has nanoseconds" in (stream("exact/a").error or ""))
    wait_until(lambda: "the column m is DECIMAL(9,3)" in (stream("exact/b").error or ""))
    wait_until(lambda: stream("exact/c").rows == 1)
    assert rows(mesh, "FROM exact.whole") == []
    assert rows(mesh, "FROM exact.micros") == [{"m": Decimal("1.555"), "t": datetime(2026, 1, 1, 10, 0, 0, 123456)}]
    mesh.sql("DROP SOURCE exact.s CASCADE")


def test_a_sink_waits_while_its_rows_would_break_a_key(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE TABLE keyed.t (id INT PRIMARY KEY, n INT)")
    mesh.sql("CREATE SOURCE keyed.s (id INT, n INT)")
    mesh.sql("CREATE SINK keyed.out FROM keyed.s WITH (connector = 'delta', table = 'keyed.t', interval = '100 ms')")

    def sink() -> Any:
        return next(it for it in mesh.streams() if it.name == "keyed/out")

    mesh.append("keyed.s", {"id": 1, "n": 1})
    wait_until(lambda: sink().rows == 1)
    mesh.append("keyed.s", {"id": 1, "n": 2})
    wait_until(lambda: "t_pkey" in (sink().error or ""))
    assert rows(mesh, "FROM keyed.t") == [{"id": 1, "n": 1}]
    mesh.sql("DELETE FROM keyed.t")
    wait_until(lambda: sink().rows == 2)
    assert rows(mesh, "FROM keyed.t") == [{"id": 1, "n": 2}]
    mesh.sql("DROP SOURCE keyed.s CASCADE")


def test_a_sink_waits_while_its_table_is_dropped(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE gone.s (n INT)")
    mesh.sql("CREATE SINK gone.out FROM gone.s WITH (connector = 'delta', table = 'gone.t', interval = '100 ms')")

    def sink() -> Any:
        return next(it for it in mesh.streams() if it.name == "gone/out")

    mesh.append("gone.s", {"n": 1})
    wait_until(lambda: sink().rows == 1)
    mesh.sql("DROP TABLE gone.t")
    mesh.append("gone.s", {"n": 2})
    wait_until(lambda: "UNDROP TABLE gone.t" in (sink().error or ""))
    mesh.sql("UNDROP TABLE gone.t")
    wait_until(lambda: sink().rows == 2)
    assert rows(mesh, "FROM gone.t ORDER BY n") == [{"n": 1}, {"n": 2}]
    assert sink().error is None
    mesh.sql("DROP SOURCE gone.s CASCADE")


def test_a_sink_compacts_its_table(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE TABLE kept.t PARTITIONED BY (p) AS SELECT 0 AS n, value AS p FROM range(5)")
    mesh.sql("CREATE SOURCE kept.s (n BIGINT, p BIGINT)")
    options = "connector = 'delta', table = 'kept.t', keep_rows = 'true', interval = '100 ms'"
    mesh.sql(f"CREATE SINK kept.out FROM kept.s WITH ({options})")

    def is_delivered() -> bool:
        counts = {it.name: it.rows for it in mesh.streams()}
        return counts["kept/out"] == counts["kept/s"]

    for n in range(1, 11):
        mesh.append("kept.s", [{"n": n, "p": p} for p in range(5)])
        wait_until(is_delivered)
    assert rows(mesh, "SELECT sum(n) AS n FROM kept.t") == [{"n": 5 * 55}]
    assert [it["files"] for it in rows(mesh, "SHOW TABLES FROM kept") if it["name"] == "kept.t"] == [10]
    mesh.sql("DROP SOURCE kept.s CASCADE")


def test_producers_followers_and_watchers_go_on_when_their_peer_is_killed() -> None:
    peers = LocalMesh(3)
    peer, mesh = peers.gateways[0], shoal.connect(peers.gateways[0])
    assert isinstance(mesh, shoal.Mesh)
    mesh.sql("CREATE SOURCE live.numbers (n BIGINT)")
    mesh.sql("CREATE MATERIALIZED VIEW live.total AS SELECT sum(n) AS n FROM live.numbers")
    producer, follower = start(peer, "append", "live/numbers"), start(peer, "tail", "live/numbers", "--follow")
    watcher = start(peer, "sql", "--watch", "FROM live.total", "--format", "json")
    watched = (json.loads(line)["n"] for line in watcher.stdout if line.strip())
    tail = mesh.tail("live/numbers", follow=True)

    def produce(number: int, total: int) -> None:
        producer.stdin.write(b'{"n": %d}\n' % number)
        producer.stdin.flush()
        assert json.loads(follower.stdout.readline())["n"] == next(tail)["n"] == number
        assert next(watched) == total

    try:
        assert next(watched) is None
        produce(1, 1)
        os.kill(next(it["pid"] for it in mesh.status().details["members"] if it["self"]), signal.SIGKILL)
        produce(2, 3)
        produce(4, 7)
        producer.stdin.close()
        assert producer.wait(PATIENCE_SECONDS) == 0
        assert mesh.append("live/numbers", {"n": 8}).append == 4
    finally:
        for process in (producer, follower, watcher):
            process.kill()
        peers.end()


def test_an_id_holds_behind_many_others_at_any_peer_and_takes_no_other_rows(
    mesh: shoal.Mesh, local_mesh: LocalMesh
) -> None:
    mesh.sql("CREATE SOURCE ids.s (a BIGINT, b BIGINT)")
    peers = [shoal.connect(gateway) for gateway in local_mesh.gateways]

    def append(at: int) -> shoal.Appended:
        return peers[at % 3].append("ids/s", {"a": at // 2, "b": 0}, request_id=str(at // 2))

    with ThreadPoolExecutor(12) as pool:
        receipts = list(pool.map(append, range(400)))
    assert sum(it.is_repeated for it in receipts) == 200
    for n in (0, 199):
        again = mesh.append("ids/s", {"b": 0, "a": n}, request_id=str(n))
        assert again == shoal.Appended(receipts[2 * n].append, 1, True)
        with pytest.raises(shoal.Error, match="other rows under this id"):
            mesh.append("ids/s", {"a": n, "b": 1}, request_id=str(n))
    assert rows(mesh, "SELECT count(*) AS n, count(DISTINCT a) AS d FROM ids.s") == [{"n": 200, "d": 200}]


def test_the_dicts_of_a_frame_give_the_rows_that_the_frame_gives(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE held.s (f DOUBLE, n BIGINT, t TIMESTAMP, s VARCHAR, b BLOB, l TIMESTAMP[], d DECIMAL(9))")
    frame = pandas.DataFrame(
        {
            "f": [-numpy.inf, numpy.nan],
            "n": pandas.array([2**60 + 1, None], dtype="Int64"),
            "t": pandas.to_datetime(["1960-01-02 03:04:05.000006", None]),
            "s": pandas.Categorical(["é", None]),
            "b": [b"\x00\xff", None],
            "l": [numpy.array(["1971-01-01"], dtype="datetime64[ns]"), None],
            "d": [Decimal("1E+3"), None],
        }
    )
    mesh.append("held/s", frame)
    mesh.append("held/s", frame.to_dict("records"))
    mesh.append("held/s", [dict(row) for _, row in frame.iterrows()])
    assert rows(mesh, "FROM held.s WHERE _append > 1") == 2 * rows(mesh, "FROM held.s WHERE _append = 1")


def test_an_append_works_while_pandas_is_half_imported(mesh: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    mesh.sql("CREATE SOURCE half.s (n BIGINT)")
    monkeypatch.delattr(pandas, "DataFrame")
    assert mesh.append("half/s", {"n": 1}).rows == 1


def test_the_objects_in_a_frame_keep_their_values(mesh: shoal.Mesh) -> None:
    columns = "m MAP(VARCHAR, INT), t TIMESTAMP, mixed VARCHAR, big DECIMAL(38), took VARCHAR, month DATE, thin INT"
    mesh.sql(f"CREATE SOURCE objects.s ({columns})")
    frame = pandas.DataFrame(
        {
            "m": [{"a": 1}, {"b": 2}],
            "t": [date(2026, 1, 1), datetime(2026, 1, 1, 5)],
            "mixed": ["a", 1],
            "big": [None, 10**30],
            "took": [timedelta(days=1), timedelta(seconds=-1.5)],
            "month": pandas.period_range("2026-01", periods=2, freq="M"),
            "thin": pandas.arrays.SparseArray([0, 7]),
        }
    )
    mesh.append("objects/s", frame)
    mesh.append("objects/s", frame.itertuples(index=False))
    assert mesh.append("objects/s", pandas.DataFrame()).rows == 0
    found = mesh.sql("SELECT map_keys(m), t, mixed, big, took, month FROM objects.s WHERE thin = 7").rows()
    assert found == 2 * [(["b"], datetime(2026, 1, 1, 5), "1", 10**30, "-PT1.5S", date(2026, 2, 1))]
    mesh.append("objects/s", polars.DataFrame([("x", 5)], {"mixed": polars.Object, "big": polars.Int128}, orient="row"))
    assert rows(mesh, "SELECT mixed, big FROM objects.s WHERE thin IS NULL") == [{"mixed": "x", "big": 5}]
