"""A table's changes reach a Delta table and a Kafka topic through a view, while peers and servers fail."""

from __future__ import annotations

import json
import random
import signal
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from decimal import Decimal
from pathlib import Path

import deltalake
import pytest
from harness import Rows, Shoal, free_port, is_settled, peer, rows_of, wait
from kafka_broker import Kafka
from postgres_server import Postgres, postgres_server
from streams import Streams, eventually

COLUMNS = "id BIGINT PRIMARY KEY, city VARCHAR, balance DECIMAL(12, 2)"
CITIES = "SELECT city, count(*) AS n, sum(balance) AS total, max(id) AS newest FROM {} GROUP BY city"


class Trio:
    """Three peers, and a database. `mesh` asks a peer that runs."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.owner, self.stack, self.db = Shoal(folder, {}), stack, stack.enter_context(postgres_server())
        self.addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        self.peers = [self.start(0, "--new"), *(self.start(it, "--join", self.addresses[0]) for it in (1, 2))]
        wait("one mesh", lambda: all(is_settled(it.peer, 3) for it in self.peers))
        self.mesh = self.peers[0]
        members = json.loads(self.mesh.run("status", "--json"))["members"]
        self.ids = [it["id"] for it in sorted(members, key=lambda it: it["name"])]
        self.db.admit(self.mesh)

    def start(self, number: int, *options: str) -> Streams:
        options = ("--listen", self.addresses[number], "--allow-remote", *options)
        return Streams(self.stack.enter_context(peer(self.owner, f"peer-{number}", *options)), "live")

    @contextmanager
    def without_keeper(self, name: str, freezes: bool = False) -> Iterator[None]:
        victim = self.ids.index(self.mesh.state(name)["keeper"])
        process, self.mesh = self.peers[victim].peer.process, self.peers[victim - 1]
        process.send_signal(signal.SIGSTOP if freezes else signal.SIGKILL)
        yield
        if freezes:
            process.send_signal(signal.SIGCONT)
        else:
            process.wait()
            self.peers[victim] = self.start(victim)
        wait("its return", lambda: self.peers[victim].peer.shoal.attempt("stat", self.mesh.named(name)).returncode == 0)

    def moves_on(self, *names: str) -> None:
        def rows() -> list[int]:
            return [self.mesh.state(name)["rows"] for name in names]

        before = rows()
        eventually(lambda: [name for name, old, new in zip(names, before, rows()) if old == new], [])


@pytest.fixture
def trio(tmp_path: Path) -> Iterator[Trio]:
    with ExitStack() as stack:
        yield Trio(tmp_path, stack)


def trade(db: Postgres, done: threading.Event) -> None:
    """Changes rows and keys. After each transaction the balances add up to 0."""
    draw, new = random.Random(1), 1000
    with db.connect() as connection:
        while not done.wait(0.05):
            new, city = new + 1, f"'city {draw.randrange(40)}'"
            one = f"id = (SELECT id FROM customers WHERE id > 0 ORDER BY md5(id || '{new}') LIMIT 1)"
            changes = [
                f"INSERT INTO customers VALUES ({new}, {city}, {draw.randrange(9999) / 100})",
                f"UPDATE customers SET city = {city}, balance = balance + 0.07 WHERE {one}",
                f"UPDATE customers SET id = {new} WHERE {one}",
                f"DELETE FROM customers WHERE {one}",
            ]
            settle = "UPDATE customers SET balance = balance - (SELECT sum(balance) FROM customers) WHERE id = 0"
            connection.execute(f"{draw.choice(changes)}; {settle}")


def compacted(kafka: Kafka) -> Rows:
    last = {message.key(): message.value() for message in kafka.messages("cities")}
    rows = [json.loads(value, parse_float=Decimal) for value in last.values() if value is not None]
    return sorted((row["city"], row["n"], Decimal(row["total"]), row["newest"]) for row in rows)


@pytest.mark.parametrize("faults", [1, pytest.param(8, marks=pytest.mark.slow)])
def test_a_table_and_a_topic_equal_the_query(faults: int, trio: Trio, kafka: Kafka, tmp_path: Path) -> None:
    db, done = trio.db, threading.Event()
    kafka.create("cities", 3)
    db.run(f"CREATE TABLE customers ({COLUMNS})")
    db.run("INSERT INTO customers SELECT n, 'city ' || n % 30, 0 FROM generate_series(0, 60) n")
    trading = trio.stack.enter_context(ThreadPoolExecutor()).submit(trade, db, done)
    trio.stack.callback(done.set)
    trio.mesh.create("SOURCE", "@/customers", f"({COLUMNS}) WITH ({db.options('customers')})")
    trio.mesh.create("MATERIALIZED VIEW", "@/cities", "AS " + CITIES.format("live.customers"))
    trio.mesh.create(
        "SINK", "@/lake", "FROM live.cities WITH (connector = 'delta', table = 'shop.cities', interval = '1 s')"
    )
    trio.mesh.create("SINK", "@/topic", f"FROM live.cities WITH ({kafka.options('cities')})")
    trio.moves_on("@/lake", "@/topic")
    for fault in range(faults):
        with trio.without_keeper(["@/customers", "@/topic", "@/cities", "@/lake"][fault % 4], freezes=fault >= 4):
            if fault == 1:
                kafka.restart()
            trio.moves_on("@/customers")
            trio.moves_on("@/lake", "@/topic")
            for name in "live.cities", "shop.cities":
                assert trio.mesh.rows(f"SELECT sum(total) FROM {name}") == [(0,)], f"{name} has half a transaction"
    done.set()
    trading.result()

    mesh, expected = trio.mesh, sorted(db.rows(CITIES.format("customers")))
    mesh.shows("FROM live.customers ORDER BY id", db.rows("SELECT * FROM customers ORDER BY id"))
    assert mesh.rows("FROM live.cities ORDER BY city") == expected
    mesh.shows("FROM shop.cities ORDER BY city", expected)
    eventually(lambda: compacted(kafka), expected)
    assert mesh.rows("FROM '@/customers.errors'") == []
    mesh.run("get", "-r", "shop/cities/", str(tmp_path / "cities"))
    assert sorted(rows_of(deltalake.DeltaTable(tmp_path / "cities").to_pyarrow_dataset().to_table())) == expected
    mesh.run("sql", "DROP SOURCE live.customers CASCADE")
    assert db.rows("SELECT slot_name FROM pg_replication_slots") == []


@pytest.mark.slow
def test_a_snapshot_and_a_huge_transaction_go_on_where_their_peer_died(trio: Trio) -> None:
    db, count, columns = trio.db, 500_000, "id BIGINT PRIMARY KEY, n INT"

    def stored() -> int:
        return int(trio.mesh.state("@/t")["rows"])

    def append_of(key: int) -> Rows:
        return trio.mesh.rows(f"SELECT _append FROM live.t WHERE id = {key}")

    def agrees(changes: int) -> None:
        query = "SELECT count(*), sum(id), sum(n) FROM "
        eventually(lambda: stored() >= changes, True)
        trio.mesh.shows(query + "live.t", db.rows(query + "t"))

    db.run(f"CREATE TABLE t ({columns}); INSERT INTO t SELECT generate_series(1, {count}), 0")
    trio.mesh.create("SOURCE", "@/t", f"({columns}) WITH ({db.options('t')})")
    wait("the first rows", stored)
    db.run(f"UPDATE t SET n = 1 WHERE id IN (1, {count}); DELETE FROM t WHERE id IN (2, {count - 1})")
    with trio.without_keeper("@/t"):
        agrees(count - 2)
    assert append_of(3) == [(1,)]
    copied = trio.mesh.state("@/t")["appends"]
    db.run(f"INSERT INTO t SELECT -generate_series(1, {count}), 2")
    wait("a part of the transaction", lambda: trio.mesh.state("@/t")["appends"] > copied)
    with trio.without_keeper("@/t"):
        agrees(2 * count - 2)
    assert append_of(-1) == [(copied + 1,)]
    db.run("TRUNCATE t; INSERT INTO t VALUES (1, 3)")
    agrees(0)


@pytest.mark.slow
def test_stale_rows_go_although_the_peer_of_their_copy_died(trio: Trio) -> None:
    db, columns, query = trio.db, "id BIGINT PRIMARY KEY", "SELECT count(*), min(id) FROM live.t"
    db.run(f"CREATE TABLE t ({columns}); INSERT INTO t VALUES (0), (1)")
    trio.mesh.create("SOURCE", "@/t", f"({columns}) WITH ({db.options('t')})")
    trio.mesh.shows(query, [(2, 0)])
    db.run(f"DROP TABLE t; CREATE TABLE t ({columns}); INSERT INTO t SELECT generate_series(1, 300000)")
    wait("a part of the copy", lambda: trio.mesh.state("@/t")["rows"] > 2)
    with trio.without_keeper("@/t"):
        trio.mesh.shows(query, [(300_000, 1)])
