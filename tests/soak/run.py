"""Runs a mixed workload on three peers, and fails if a peer's memory still grows in the second half.

The live data keeps its size: objects are removed, rows are deleted, and the stream has a retention.
Every operation has a new connection, and goes to a random peer. It needs Linux, for /proc.
"""

from __future__ import annotations

import argparse
import http.client
import json
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import PATIENCE_SECONDS, Peer, Shoal, peers

#: The objects and the groups of rows that exist at a time.
OBJECTS_KEPT = 200
GROUPS_KEPT = 20

#: Memory is level if the last third of the second half exceeds its first third by no more than this share.
GROWTH_MAX = 0.1

#: The share of the operations that may fail.
FAILURES_MAX = 0.001

SCHEMA = [
    "CREATE TABLE soak.orders (id BIGINT, batch BIGINT, amount DOUBLE)",
    "CREATE TABLE soak.accounts (id BIGINT PRIMARY KEY, balance BIGINT)",
    "INSERT INTO soak.accounts SELECT value, 0 FROM range(10)",
    "CREATE SOURCE soak.events (kind BIGINT, note TEXT) WITH (retention = '1 minute')",
    "CREATE MATERIALIZED VIEW soak.kinds AS SELECT kind, count(*) AS n FROM soak.events GROUP BY kind",
]


class Failed(Exception):
    """A peer has answered with an error."""


class Workload:
    def __init__(self, gateways: list[str]) -> None:
        self.gateways, self.random = gateways, random.Random(1)
        self.objects = self.batches = 0

    def operations(self) -> dict[Callable[[], None], int]:
        """Each operation with its weight."""
        return {
            self.put: 12,
            self.get: 12,
            self.list: 2,
            self.append: 10,
            self.tail: 2,
            self.query: 8,
            self.insert: 2,
            self.transaction: 1,
            self.detached: 1,
            self.abandon: 1,
        }

    def send(self, method: str, path: str, body: bytes = b"", read_max: int | None = None, accept: str = "") -> bytes:
        connection = http.client.HTTPConnection(self.random.choice(self.gateways), timeout=PATIENCE_SECONDS)
        try:
            connection.request(method, f"/v1/{path}", body, {"x-shoal": "1", "Accept": accept or "application/json"})
            with connection.getresponse() as answer:
                if answer.status >= 300:
                    raise Failed(f"{method} {path}: {answer.status} {answer.read()!r}")
                return answer.read(read_max)
        finally:
            connection.close()

    def sql(self, text: str, options: str = "", **fields: str) -> Any:
        return json.loads(self.send("POST", f"sql{options}", json.dumps({"sql": text, **fields}).encode()))

    def put(self) -> None:
        size = self.random.choices([1 << 10, 64 << 10, 1 << 20], [80, 18, 2])[0]
        self.send("PUT", f"objects/files/{self.objects}.bin", self.random.randbytes(size))
        self.objects += 1
        if self.objects > OBJECTS_KEPT:
            self.send("DELETE", f"objects/files/{self.objects - OBJECTS_KEPT - 1}.bin")

    def get(self) -> None:
        self.send(
            "GET", f"objects/files/{self.random.randrange(max(0, self.objects - OBJECTS_KEPT), self.objects)}.bin"
        )

    def list(self) -> None:
        self.send("GET", self.random.choice(["objects?prefix=files/&limit=50", "jobs", "status"]))

    def append(self) -> None:
        rows = [json.dumps({"kind": self.random.randrange(20), "note": "x" * 50}) for _ in range(20)]
        self.send("POST", "appends/soak/events", "\n".join(rows).encode())

    def tail(self) -> None:
        self.send("GET", "appends/soak/events?follow=true", read_max=100)

    def query(self) -> None:
        number = self.random.randrange(1 << 30)
        queries = [
            f"SELECT {number}",
            f"SELECT batch, sum(amount) FROM soak.orders WHERE id <> {number} GROUP BY batch",
            f"SELECT count(*) FROM soak.orders JOIN soak.accounts USING (id) WHERE balance <> {number}",
            "FROM soak.kinds",
        ]
        self.sql(self.random.choice(queries))

    def insert(self) -> None:
        self.batches += 1
        self.sql(f"INSERT INTO soak.orders SELECT value, {self.batches}, value / 7 FROM range(100)")
        if self.batches % GROUPS_KEPT == 0:
            self.sql(f"DELETE FROM soak.orders WHERE batch <= {self.batches - GROUPS_KEPT}")

    def transaction(self) -> None:
        session, account = "", self.random.randrange(10)
        for text in [
            "BEGIN",
            f"UPDATE soak.accounts SET balance = balance + 1 WHERE id = {account}",
            "FROM soak.accounts",
            "COMMIT",
        ]:
            session = self.sql(text, session=session).get("session", session)

    def detached(self) -> None:
        self.sql("SELECT count(*) FROM soak.orders", "?detach=true&keep_s=60")

    def abandon(self) -> None:
        query = json.dumps({"sql": "SELECT value, repeat('x', 1000) FROM range(2000)"}).encode()
        self.send("POST", "sql", query, read_max=100, accept="application/vnd.apache.arrow.stream")


def usage(peer: Peer) -> tuple[float, float]:
    """A peer's memory in MiB, without mapped files, and its processor seconds."""
    assert peer.process.poll() is None, f"a peer has ended:\n{peer.log()}"
    process = Path(f"/proc/{peer.process.pid}")
    _, resident, shared, *_ = map(int, (process / "statm").read_text().split())
    times = (process / "stat").read_text().rsplit(")", 1)[1].split()[11:13]
    return (resident - shared) * os.sysconf("SC_PAGESIZE") / (1 << 20), sum(map(int, times)) / os.sysconf("SC_CLK_TCK")


def soak(mesh: list[Peer], seconds: float, rate: float) -> bool:
    workload = Workload([peer.shoal.environment["SHOAL_PEER"] for peer in mesh])
    for statement in SCHEMA:
        workload.sql(statement)
    workload.put()
    workload.append()
    operations = workload.operations()
    samples: list[tuple[float, list[float]]] = []
    began, done, failures, reports = time.monotonic(), 0, 0, 0
    while (now := time.monotonic() - began) < seconds:
        operation = workload.random.choices(list(operations), list(operations.values()))[0]
        try:
            operation()
        except (Failed, OSError, http.client.HTTPException) as error:
            failures += 1
            print(f"{operation.__name__} failed: {error}", flush=True)
        done += 1
        memories, times = zip(*map(usage, mesh))
        samples.append((now, list(memories)))
        if now >= reports * seconds / 60:
            reports += 1
            shown = " ".join(f"{memory:5.0f}" for memory in memories)
            print(f"{now / 60:5.1f} min {done:6} operations {sum(times):6.0f} s of processor, MiB: {shown}", flush=True)
        time.sleep(max(0, now + 1 / rate - (time.monotonic() - began)))
    print(f"{failures} of {done} operations failed")
    verdicts = [is_level(samples, at, seconds) for at in range(len(mesh))]
    return all(verdicts) and failures <= FAILURES_MAX * done


def is_level(samples: list[tuple[float, list[float]]], peer: int, seconds: float) -> bool:
    def median(sixth: int) -> float:
        return statistics.median(memories[peer] for at, memories in samples if int(6 * at / seconds) == sixth)

    first, last = median(3), median(5)
    level = last <= first * (1 + GROWTH_MAX)
    print(f"peer {peer}: from {first:.0f} to {last:.0f} MiB in the second half: {'level' if level else 'GROWS'}")
    return level


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="the duration (default: %(default)s)")
    parser.add_argument("--rate", type=float, default=4, help="operations per second at most (default: %(default)s)")
    # Larger peers have caches that take more than half an hour to fill.
    parser.add_argument("--memory", default="512MiB", help="the memory of each peer (default: %(default)s)")
    arguments = parser.parse_args()
    # The harness would turn the cache of answers off.
    with (
        tempfile.TemporaryDirectory() as home,
        peers(Shoal(Path(home), {"SHOAL_ANSWER_CACHE": ""}), 3, "--memory", arguments.memory) as mesh,
    ):
        is_good = soak(mesh, 60 * arguments.minutes, arguments.rate)
    sys.exit(0 if is_good else 1)


if __name__ == "__main__":
    main()
