"""Kafka, a view and a Delta table stay right while peers are killed."""

from __future__ import annotations

import json
import signal
import threading
from collections import Counter
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path

import deltalake
import pytest
from harness import Shoal, free_port, is_settled, peer, peers, wait
from harness.hook import web_hook
from kafka_broker import Kafka
from streams import Streams, eventually

START = datetime(2026, 1, 1, tzinfo=UTC)
PARTITIONS = 3
BATCH = 25


class Bidders(threading.Thread):
    """Sends bids a second apart in event time, and now and then a bad record."""

    def __init__(self, kafka: Kafka) -> None:
        super().__init__(daemon=True)
        self.kafka, self.count, self.bad, self.done = kafka, 0, 0, threading.Event()

    def run(self) -> None:
        while not self.done.wait(0.4):
            partition = self.count // BATCH % PARTITIONS
            records = [bid(n) for n in range(self.count, self.count + BATCH)] + [b"bad"] * (self.count % 50 == 0)
            self.kafka.produce("bids", partition, records)
            self.count, self.bad = self.count + BATCH, self.bad + len(records) - BATCH


def bid(n: int) -> bytes:
    return json.dumps({"n": n, "auction": n % 3, "at": f"{START + timedelta(seconds=n):%FT%T}"}).encode()


@pytest.mark.parametrize("deaths", [1, pytest.param(6, marks=pytest.mark.slow)])
def test_a_view_and_its_table_stay_right_while_peers_are_killed(deaths: int, tmp_path: Path, kafka: Kafka) -> None:
    kafka.create("bids", PARTITIONS)
    owner, addresses = Shoal(tmp_path, {}), [f"127.0.0.1:{free_port()}" for _ in range(3)]
    with ExitStack() as stack:

        def start(number: int, *options: str) -> Streams:
            options = ("--listen", addresses[number], "--allow-remote", "kafka://", *options)
            return Streams(stack.enter_context(peer(owner, f"peer-{number}", *options)), "live")

        meshes = [start(0, "--new"), start(1, "--join", addresses[0]), start(2, "--join", addresses[0])]
        wait("one mesh", lambda: all(is_settled(it.peer, 3) for it in meshes))
        mesh = meshes[0]
        columns = "n BIGINT, auction BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL '1 second'"
        mesh.create("SOURCE", "@/bids", f"({columns}) WITH ({kafka.options('bids')}, idle = 0)")
        windows = "FROM TUMBLE('@/bids', at, INTERVAL '10 seconds') GROUP BY window_end, auction EMIT ON WINDOW CLOSE"
        mesh.create("MATERIALIZED VIEW", "@/sums", f"AS SELECT window_end, auction, sum(n) AS total {windows}")
        mesh.create(
            "SINK", "@/out", "FROM '@/sums' WITH (connector = 'delta', table = 'lake.sums', interval = '200 ms')"
        )
        bidders = Bidders(kafka)
        bidders.start()
        stack.callback(bidders.done.set)

        def moves_on() -> None:
            delivered = mesh.state("@/out")["rows"]
            eventually(lambda: mesh.state("@/out")["rows"] > delivered, True)
            # At every moment, no bid is there twice.
            assert mesh.rows("SELECT count(*) - count(DISTINCT n) FROM '@/bids'") == [(0,)]

        members = json.loads(mesh.run("status", "--json"))["members"]
        ids = [it["id"] for it in sorted(members, key=lambda it: it["name"])]
        moves_on()
        for death in range(deaths):
            victim = ids.index(mesh.state(["@/bids", "@/out", "@/sums"][death % 3])["keeper"])
            meshes[victim].peer.process.kill()
            meshes[victim].peer.process.wait()
            mesh = meshes[victim - 1]
            sent = bidders.count
            mesh.shows(f"SELECT count(*) > {sent} FROM '@/bids'", [(True,)])
            moves_on()
            if death + 1 < deaths:
                meshes[victim] = start(victim)
                meshes[victim].shows("SELECT count(*) > 0 FROM '@/bids'", [(True,)])
        bidders.done.set()
        bidders.join()
        for partition in range(PARTITIONS):
            kafka.produce("bids", partition, [bid(bidders.count + 100)])

        totals: Counter[tuple[datetime, int]] = Counter()
        for n in range(bidders.count):
            totals[(START + timedelta(seconds=n // 10 * 10 + 10)).replace(tzinfo=None), n % 3] += n
        expected = sorted((*key, total) for key, total in totals.items())
        mesh.shows("FROM '@/sums' ORDER BY ALL", expected)
        mesh.shows("FROM lake.sums ORDER BY ALL", expected)
        assert mesh.rows("SELECT count(*) FROM '@/bids'") == [(bidders.count + PARTITIONS,)]
        assert mesh.rows("SELECT count(*) FROM '@/bids.errors'") == [(bidders.bad,)]
        mesh.run("get", "-r", "lake/sums/", str(tmp_path / "sums"))
        rows = deltalake.DeltaTable(tmp_path / "sums").to_pyarrow_dataset().to_table().to_pylist()
        assert sorted(tuple(row.values()) for row in rows) == expected


@pytest.mark.slow
def test_a_peer_that_thaws_leaves_no_old_value_last(tmp_path: Path, kafka: Kafka) -> None:
    # Small batches make a delivery long, so that the peer freezes in the middle of one.
    kafka.create("out", 1, {"max.message.bytes": "300"})
    with peers(Shoal(tmp_path, {}), 3, "--allow-remote", "kafka://") as started:
        mesh, keys = Streams(started[0], "live"), range(5000)
        mesh.create("SOURCE", "@/t", "(n BIGINT PRIMARY KEY, version INT)")
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH ({kafka.options('out')}, compression = 'none')")
        members = sorted(json.loads(mesh.run("status", "--json"))["members"], key=lambda it: it["name"])
        victim = [it["id"] for it in members].index(mesh.state("@/out")["keeper"])
        mesh, frozen = Streams(started[victim - 1], "live"), started[victim].process

        def versions() -> Counter[int]:
            last = {it.key(): json.loads(it.value())["version"] for it in kafka.messages("out", "read_uncommitted")}
            return Counter(last.values())

        mesh.append("@/t", [{"n": n, "version": 1} for n in keys])
        wait("a first batch", lambda: (kafka.folder / "data" / "out-0" / f"{0:020}.log").stat().st_size)
        frozen.send_signal(signal.SIGSTOP)
        try:
            mesh.append("@/t", [{"n": n, "version": 2} for n in keys])
            eventually(versions, {2: len(keys)})
        finally:
            frozen.send_signal(signal.SIGCONT)
        wait("one mesh", lambda: all(is_settled(it, 3) for it in started))
        mesh.append("@/t", [{"n": 0, "version": 3}])
        eventually(versions, {2: len(keys) - 1, 3: 1})


@pytest.mark.slow
def test_a_peer_that_thaws_posts_no_further_old_change(tmp_path: Path) -> None:
    with web_hook() as hook, peers(Shoal(tmp_path, {}), 3, "--allow-remote", hook.url) as started:
        mesh, keys = Streams(started[0], "live"), range(50)
        mesh.create("SOURCE", "@/t", "(n BIGINT PRIMARY KEY, version INT)")
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH (connector = 'http', url = '{hook.url}', body = 'object')")
        members = sorted(json.loads(mesh.run("status", "--json"))["members"], key=lambda it: it["name"])
        victim = [it["id"] for it in members].index(mesh.state("@/out")["keeper"])
        mesh, frozen = Streams(started[victim - 1], "live"), started[victim].process

        def versions() -> Counter[int]:
            rows = [json.loads(body) for _, _, body in hook.requests]
            return Counter({row["n"]: row["version"] for row in rows}.values())

        hook.delay_seconds = 3
        mesh.append("@/t", [{"n": n, "version": 1} for n in keys])
        wait("a first request", lambda: len(hook.requests))
        frozen.send_signal(signal.SIGSTOP)
        try:
            hook.delay_seconds = 0
            mesh.append("@/t", [{"n": n, "version": 2} for n in keys])
            eventually(versions, {2: len(keys)})
            eventually(lambda: mesh.state("@/out")["behind_rows"], 0)
        finally:
            frozen.send_signal(signal.SIGCONT)
        wait("one mesh", lambda: all(is_settled(it, 3) for it in started))
        mesh.append("@/t", [{"n": 0, "version": 3}])
        eventually(versions, {2: len(keys) - 1, 3: 1})
