"""Writers and readers that never pause, through each peer in turn and with the client of its release."""

from __future__ import annotations

import hashlib
import itertools
import random
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from harness import PATIENCE_SECONDS, Shoal
from releases import Mesh, eventually

#: The exit code after which the manual says to repeat a command. Any other failure fails the test.
MESH_TROUBLE = 3

SCHEMA = """
CREATE TABLE shop.orders (n BIGINT);
CREATE SOURCE live.events (n BIGINT, price DECIMAL(10, 2));
CREATE MATERIALIZED VIEW live.totals AS SELECT n, count(*) AS times, sum(price * 1.5) AS gross FROM live.events GROUP BY n;
CREATE SINK live.archive FROM live.events WITH (connector = 'delta', table = 'shop/events');
"""


def content(number: int) -> bytes:
    """Every other object is small enough to live in its manifest."""
    return random.Random(number).randbytes(100_000 if number % 2 else 100)


def request_id(kind: str, number: int) -> str:
    return hashlib.md5(f"{kind} {number}".encode()).hexdigest()


class Load:
    """Each kind of write stores the numbers from 0 on, and repeats one under its id until it is acknowledged."""

    def __init__(self, mesh: Mesh) -> None:
        self.mesh = mesh
        #: The peers that get its commands.
        self.numbers = list(mesh.peers)
        self.done: Counter[str] = Counter()
        self._key = mesh.json(0, "key", "new", "load")["token"]
        self._kinds = [self.put, self.append, self.insert, self.feed, self.query]
        self._threads: list[Future[None]] = []
        self._stop = threading.Event()
        mesh[0].given(SHOAL_KEY=self._key).sql(SCHEMA)

    @contextmanager
    def running(self) -> Iterator[None]:
        self._stop.clear()
        with ThreadPoolExecutor(len(self._kinds)) as pool:
            self._threads = [pool.submit(self._repeat, kind) for kind in self._kinds]
            try:
                yield
            finally:
                self._stop.set()
        for thread in self._threads:
            thread.result()

    def advance(self, steps: int) -> None:
        """Waits until each kind has been done `steps` more times, and the sink has caught up with that."""
        goal = {kind.__name__: self.done[kind.__name__] + steps for kind in self._kinds}

        def is_reached() -> bool:
            for thread in filter(Future.done, self._threads):
                thread.result()
            return all(self.done[kind] >= count for kind, count in goal.items())

        eventually("the load's progress", is_reached)
        self.mesh.until_rows(self.numbers[-1], "FROM shop.events", goal["feed"])

    def check(self, shoal: Shoal) -> None:
        """Every acknowledged write is there once, and nothing else is."""
        folder = Path(tempfile.mkdtemp(dir=shoal.home))
        shoal.run("get", "files/", f"{folder}/")
        objects = {file.name: file.read_bytes() for file in folder.iterdir()}
        assert objects == {f"{n}.bin": content(n) for n in range(self.done["put"])}
        assert shoal.run("cat", "logs/all.txt").split() == [str(n) for n in range(self.done["append"])]
        assert shoal.rows("SELECT n FROM shop.orders ORDER BY n") == [(n,) for n in range(self.done["insert"])]
        fed = range(self.done["feed"])
        self.mesh.until_rows(self.numbers[-1], "FROM shop.events", len(fed))
        for table in ("live.events", "shop.events"):
            assert shoal.rows(f"SELECT n FROM {table} ORDER BY n") == [(n,) for n in fed]
        assert shoal.rows("FROM live.totals ORDER BY n") == [(n, 1, 3.75) for n in fed]

    def put(self, n: int) -> None:
        self._ask(n, "put", "-", f"files/{n}.bin", "--id", request_id("put", n), stdin=content(n))
        assert self._ask(n + 2, "cat", f"files/{n}.bin") == content(n)

    def append(self, n: int) -> None:
        self._ask(n, "append", "logs/all.txt", "--id", request_id("append", n), stdin=f"{n:<500}\n".encode())

    def insert(self, n: int) -> None:
        self._ask(n, "sql", "--request-id", f"order-{n}", f"INSERT INTO shop.orders VALUES ({n})")

    def feed(self, n: int) -> None:
        file = self.mesh.home / "event.jsonl"
        file.write_text(f'{{"n": {n}, "price": 2.5}}\n')
        self._ask(n, "append", str(file), "live/events", "--id", request_id("feed", n))

    def query(self, n: int) -> None:
        """A reader sees all that was acknowledged before it began, and no row twice."""
        for kind, query in [("insert", "n, 1 FROM shop.orders"), ("feed", "n, times FROM live.totals")]:
            acknowledged = self.done[kind]
            rows = self._ask(n, "sql", "--format", "csv", f"SELECT {query} ORDER BY n").decode().splitlines()[1:]
            assert rows == [f"{n},1" for n in range(max(len(rows), acknowledged))]

    def _repeat(self, kind: Callable[[int], None]) -> None:
        while not self._stop.wait(0.2):
            kind(self.done[kind.__name__])
            self.done[kind.__name__] += 1

    def _ask(self, turn: int, *command: str, stdin: bytes = b"") -> bytes:
        until = time.monotonic() + PATIENCE_SECONDS
        turns = itertools.count(turn)
        while True:
            numbers = self.numbers
            client = self.mesh[numbers[next(turns) % len(numbers)]].given(SHOAL_KEY=self._key)
            done = client.attempt(*command, stdin=stdin)
            if done.returncode == 0:
                return done.stdout
            failure = f"{client.binary} {' '.join(command)} at {client.home.name}: {done.stderr.decode()}"
            assert done.returncode == MESH_TROUBLE and time.monotonic() < until, failure
            time.sleep(0.2)
