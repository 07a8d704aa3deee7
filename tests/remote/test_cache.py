"""Few requests the first time, and none for data the second."""

from __future__ import annotations

import csv
import io
import json
import random
import threading
import time

import pyarrow as pa
import pytest
from faulty_proxy import FaultyProxy, Forward, Request, Response
from harness import Peer, Shoal, peers
from servers import Minio
from trips import TOTALS, encode, totals, trips


def cache_of(peer: Peer) -> dict[str, int]:
    return dict(json.loads(peer.shoal.run("status", "--json"))["remote_cache"])


def test_a_second_run_asks_for_no_data_but_sees_a_change(
    three_peers: list[Peer], s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    first, second, _ = (it.shoal for it in three_peers)
    for ending in ("csv", "parquet"):
        for part in range(6):
            s3.put(f"{folder}/{ending}/{part}.{ending}", encode(trips(part * 100, part * 100 + 100), ending))
        query = TOTALS.format(f"{s3.url(folder)}/{ending}/")
        proxy.reset()
        assert first.rows(query) == totals(trips(0, 600))
        parts = [request.path for request in proxy.reads() if request.path.endswith(ending)]
        assert len(parts) == len(set(parts)) == 6, "each small file is fetched once, by one peer"

        proxy.reset()
        assert first.rows(query) == second.rows(query) == totals(trips(0, 600))
        assert [request.path for request in proxy.reads() if request.path.endswith(ending)] == []

        s3.put(f"{folder}/{ending}/5.{ending}", encode(trips(500, 650), ending))
        assert first.rows(query) == totals(trips(0, 650))
    assert sum(cache_of(it)["bytes"] for it in three_peers) > 0


def test_each_of_two_slots_asks_for_a_second_scan_while_the_first_waits(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    noise = random.Random(1)
    for part in range(6):
        photos = pa.table({"photo": [noise.randbytes(10_000) for _ in range(200)]})
        s3.put(f"{folder}/{part}.parquet", encode(photos, "parquet"))
    all_came, waiting, counts = threading.Event(), set[str](), list[int]()

    def answer_late(request: Request, forward: Forward) -> Response:
        waiting.add(request.path)
        counts.append(len(waiting))
        if len(waiting) == 4:
            all_came.set()
        all_came.wait(timeout=10)
        time.sleep(0.2)
        waiting.remove(request.path)
        return forward(request)

    proxy.inject(answer_late, lambda request: request.headers.get("range", "").startswith("bytes=4-"))
    with peers(shoal, 1, "--allow-remote") as (peer,):
        assert peer.shoal.rows(f"SELECT count(DISTINCT photo) FROM '{s3.url(folder)}/'") == [(1_200,)]
    assert (len(counts), max(counts)) == (6, 4)


@pytest.mark.slow
def test_explain_analyze_counts_what_the_server_sees(mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    for part in range(4):
        s3.put(f"{folder}/{part}.parquet", encode(trips(0, 1_000 + part), "parquet"))
    last = list(csv.DictReader(io.StringIO(mesh.sql(f"EXPLAIN ANALYZE {TOTALS.format(s3.url(folder) + '/')}"))))[-1]
    assert 4 <= int(last["remote_requests"]) <= len(proxy.requests)
    assert int(last["remote_bytes"]) == sum(len(s3.get(key)) for key in s3.keys(folder))


@pytest.mark.slow
def test_only_the_columns_and_row_groups_of_a_query_are_fetched(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    table, noise = trips(0, 40_000), random.Random(1)
    table = table.append_column("photo", [[noise.randbytes(1_000) for _ in range(len(table))]])
    file = encode(table, "parquet", row_group_size=5_000)
    s3.put(f"{folder}/a.parquet", file)
    url = f"{s3.url(folder)}/a.parquet"

    assert shoal.rows(TOTALS.format(url)) == totals(table)
    assert proxy.read_bytes < len(file) / 10 and len(proxy.requests) <= 16
    proxy.reset()
    assert shoal.rows(f"SELECT photo FROM '{url}' WHERE id = 22000") == [(table["photo"][22_000].as_py(),)]
    assert proxy.read_bytes < len(file) / 5


@pytest.mark.slow
def test_a_cache_stays_within_its_bound(shoal: Shoal, s3: Minio, folder: str) -> None:
    for part in range(10):
        s3.put(f"{folder}/{part}.csv", encode(trips(part * 20_000, (part + 1) * 20_000), "csv"))
    with peers(shoal, 1, "--remote-cache", "1MiB", "--allow-remote") as (peer,):
        assert peer.shoal.rows(TOTALS.format(f"{s3.url(folder)}/")) == totals(trips(0, 200_000))
        cache = cache_of(peer)
        assert 0 < cache["bytes"] <= cache["bytes_max"] == 1 << 20
