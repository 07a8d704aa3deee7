"""One query joins a Delta table in S3, Parquet in Azure, CSV in HDFS and an object of the mesh."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import deltalake
import duckdb
import pyarrow
import pytest
from faulty_proxy import FaultyProxy, Forward, Request, Response
from harness import PATIENCE_SECONDS, Peer, Rows, Shoal, peers
from servers import Minio, Store
from trips import CITIES, encode, trips

QUERY = """
SELECT c.country, d.licence, count(*) AS trips, sum(t.fare + p.tip) AS paid
FROM {trips} t JOIN {payments} p ON p.trip = t.id JOIN {drivers} d ON d.driver = p.driver JOIN {cities} c ON c.city = t.city
WHERE t.fare > 150
GROUP BY ALL ORDER BY ALL
"""

PARTS, PART_ROWS = 6, 2_000


def payments(start: int, end: int) -> pyarrow.Table:
    ids = [it for it in range(start, end) if it % 11]
    return pyarrow.table({"trip": ids, "driver": [it % 97 for it in ids], "tip": [it % 13 for it in ids]})


DRIVERS = pyarrow.table({"driver": range(90), "licence": ["ABC"[it % 3] for it in range(90)]})
COUNTRIES = pyarrow.table({"city": CITIES, "country": ["NO", "IT", "BR", "UA", "NG"]})


def answer_of_duckdb() -> Rows:
    end = PARTS * PART_ROWS
    tables = {"trips": trips(0, end), "payments": payments(0, end), "drivers": DRIVERS, "cities": COUNTRIES}
    connection = duckdb.connect()
    for name, table in tables.items():
        connection.register(name, table)
    return list(connection.sql(QUERY.format(**{name: name for name in tables})).fetchall())


def store_tables(folder: str, s3: Minio, second: Store, third: Store) -> str:
    """Returns the query over them."""
    for part in range(PARTS):
        start, end = part * PART_ROWS, (part + 1) * PART_ROWS
        options = s3.environment() | {"AWS_ALLOW_HTTP": "true"}
        deltalake.write_deltalake(s3.url(f"{folder}/trips"), trips(start, end), mode="append", storage_options=options)
        second.put(f"{folder}/payments/{part}.parquet", encode(payments(start, end), "parquet"))
    for part in range(3):
        third.put(f"{folder}/drivers/{part}.csv", encode(DRIVERS.slice(part * 30, 30), "csv"))
    urls = {
        "trips": s3.url(f"{folder}/trips"),
        "payments": second.url(f"{folder}/payments/"),
        "drivers": third.url(f"{folder}/drivers/*.csv"),
        "cities": "geo/cities.csv",
    }
    return QUERY.format(**{name: f"'{url}'" for name, url in urls.items()})


def rows_while_killing(victim: Peer, asked: Peer, query: str, proxy: FaultyProxy) -> Rows:
    """Holds back the data files of S3 until the victim is dead, so that the query is under way by then."""
    reading, dead = threading.Event(), threading.Event()

    def hold(request: Request, forward: Forward) -> Response:
        reading.set()
        dead.wait(PATIENCE_SECONDS)
        return forward(request)

    proxy.inject(hold, lambda it: it.reads and "/trips/part-" in it.path)
    with ThreadPoolExecutor(1) as pool:
        rows = pool.submit(asked.shoal.rows, query)
        rows.add_done_callback(lambda _: reading.set())
        reading.wait(PATIENCE_SECONDS)
        was_running = not rows.done()
        victim.process.kill()
        victim.process.wait()
        dead.set()
        answer = rows.result()
    assert was_running
    return answer


@pytest.mark.parametrize(
    "names", [("s3", "s3"), pytest.param(("azure", "hadoop"), marks=pytest.mark.slow)], ids="-".join
)
def test_the_answer_is_duckdbs_also_while_a_peer_is_killed(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str, request: pytest.FixtureRequest, names: tuple[str, str]
) -> None:
    second, third = (request.getfixturevalue(name) for name in names)
    owner = shoal.given(**(second.environment() | third.environment() | shoal.environment))
    expected = answer_of_duckdb()
    assert len(expected) == 15
    with peers(owner, 3, "--allow-remote") as (asked, victim, other):
        asked.shoal.run("put", "-", "geo/cities.csv", stdin=encode(COUNTRIES, "csv"))
        query = store_tables(f"{folder}/cached", s3, second, third)
        assert asked.shoal.rows(query) == expected
        # Other URLs, since the cache would answer before anybody can be killed.
        assert rows_while_killing(victim, asked, store_tables(f"{folder}/new", s3, second, third), proxy) == expected
        assert other.shoal.rows(query) == expected, "the dead peer's share of the cache is fetched again"
