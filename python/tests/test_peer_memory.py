"""A peer's memory over many queries. With -s it prints figures."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import shoal

from .secure_mesh import start_mesh

pytestmark = pytest.mark.slow

ROUND_QUERIES = 10_000


def test_memory_levels_off_over_a_hundred_thousand_distinct_small_queries(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"], "--local-access", "owner", "--memory", "1GiB") as [peer]:
        peer.run("sql", "CREATE TABLE b.t AS SELECT i AS k FROM generate_series(1, 25) g(i)")
        mesh, resident = shoal.connect(peer.gateway), []

        def is_right(n):
            # Each has a text, a constant and a column name of its own.
            query = f"SELECT max(k) + {n} AS c{n} FROM b.t" if n % 4 == 0 else f"SELECT 25 + {n} AS c{n}"
            return mesh.sql(query).rows() == [(25 + n,)]

        with ThreadPoolExecutor(4) as threads:
            for first in range(0, 10 * ROUND_QUERIES, ROUND_QUERIES):
                assert all(threads.map(is_right, range(first, first + ROUND_QUERIES)))
                status = Path(f"/proc/{peer.process.pid}/status").read_text()
                resident.append(int(re.search(r"RssAnon:\s*(\d+)", status)[1]) >> 10)
        print(f"MiB after each {ROUND_QUERIES:,} queries: {resident}")
        # A leak of 1 KiB a query would add 49 MiB.
        assert min(resident[-3:]) < max(resident[:5]) + 24
