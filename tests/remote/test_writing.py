"""Delta tables and plain files are written to stores. `deltalake` and pyarrow are the other side."""

from __future__ import annotations

import io
from concurrent.futures import ThreadPoolExecutor

import deltalake
import pyarrow
import pyarrow.csv
import pyarrow.parquet
import pytest
from faulty_proxy import (
    Fault,
    FaultyProxy,
    Forward,
    Request,
    Response,
    fail_afterwards,
    lose_answer,
    lose_request,
    refuse,
)
from harness import Peer, Rows, Shoal, peers, rows_of
from servers import Minio, Store
from trips import TOTALS, encode, totals, trips


def options(s3: Minio) -> dict[str, str]:
    return s3.environment() | {"AWS_ALLOW_HTTP": "true"}


def read_by_deltalake(s3: Minio, url: str, query: str) -> Rows:
    table = deltalake.DeltaTable(url, storage_options=options(s3))
    return rows_of(pyarrow.table(deltalake.QueryBuilder().register("t", table).execute(query).read_all()))


def is_commit(request: Request) -> bool:
    return request.method == "PUT" and "/_delta_log/" in request.path and request.path.endswith(".json")


@pytest.fixture(params=["mesh", pytest.param("shoal", marks=pytest.mark.slow)])
def writer(request: pytest.FixtureRequest) -> Shoal:
    found: Shoal = request.getfixturevalue(request.param)
    return found


def test_shoal_and_deltalake_take_turns_at_a_table(writer: Shoal, s3: Minio, folder: str) -> None:
    url, source = f"{s3.url(folder)}/t", f"{s3.url(folder)}/source.parquet"
    s3.put(f"{folder}/source.parquet", encode(trips(0, 100), "parquet"))
    writer.sql(f"CREATE TABLE '{url}' PARTITIONED BY (city) AS FROM '{source}'")
    everything = "SELECT id, city, fare FROM t ORDER BY id"
    assert read_by_deltalake(s3, url, everything) == rows_of(trips(0, 100))

    deltalake.write_deltalake(url, trips(100, 200), mode="append", storage_options=options(s3))
    deltalake.DeltaTable(url, storage_options=options(s3)).create_checkpoint()
    assert writer.rows(TOTALS.format(url)) == totals(trips(0, 200))

    writer.sql(f"DELETE FROM '{url}' WHERE id >= 150; UPDATE '{url}' SET fare = 0 WHERE id < 10")
    expected = [(it, city, fare if it >= 10 else 0) for it, city, fare in rows_of(trips(0, 150))]
    assert read_by_deltalake(s3, url, everything) == expected
    assert writer.rows(f"{TOTALS.format(url)} VERSION AS OF 0") == totals(trips(0, 100))


@pytest.mark.slow
def test_a_table_of_deltalake_with_odd_partitions_is_merged_and_maintained(mesh: Shoal, s3: Minio, folder: str) -> None:
    url, keys = s3.url(folder), ["a b", "a/b", "a%20b", "a=b:c", "東京", None]
    table = pyarrow.table({"n": range(len(keys)), "key": keys})
    for _ in range(2):
        deltalake.write_deltalake(url, table, mode="append", partition_by=["key"], storage_options=options(s3))
    assert mesh.rows(f"SELECT DISTINCT n, key FROM '{url}' ORDER BY n") == rows_of(table)

    mesh.sql(f"MERGE INTO '{url}' t USING (SELECT 1 AS n) s ON t.n = s.n WHEN MATCHED THEN DELETE")
    mesh.sql(f"OPTIMIZE '{url}'; VACUUM '{url}' RETAIN 0 HOURS FORCE")
    expected = [(n, key, 2) for n, key in rows_of(table) if n != 1]
    assert read_by_deltalake(s3, url, "SELECT n, key, count(*) FROM t GROUP BY n, key ORDER BY n") == expected
    assert len([key for key in s3.keys(f"{folder}/") if "_delta_log" not in key]) == len(expected)

    s3.put(f"{folder}-neighbour/a.csv", b"n\n1\n")
    mesh.sql(f"DROP TABLE '{url}'")
    assert s3.keys(folder) == [f"{folder}-neighbour/a.csv"]
    mesh.sql(f"UNDROP TABLE '{url}'")
    assert read_by_deltalake(s3, url, "SELECT n, key, count(*) FROM t GROUP BY n, key ORDER BY n") == expected
    mesh.sql(f"DROP TABLE '{url}' PURGE")
    assert s3.keys(folder) == [f"{folder}-neighbour/a.csv"]


@pytest.mark.slow
def test_concurrent_writers_lose_no_row(shoal: Shoal, three_peers: list[Peer], s3: Minio, folder: str) -> None:
    url = s3.url(folder)
    shoal.sql(f"CREATE TABLE '{url}' (writer BIGINT, turn BIGINT)")
    writers = [shoal, *(it.shoal for it in three_peers), None]

    def write(number: int) -> None:
        for turn in range(3):
            if by := writers[number]:
                by.sql(f"INSERT INTO '{url}' VALUES ({number}, {turn})")
            else:
                row = pyarrow.table({"writer": [number], "turn": [turn]})
                deltalake.write_deltalake(url, row, mode="append", storage_options=options(s3))

    with ThreadPoolExecutor(len(writers)) as pool:
        list(pool.map(write, range(len(writers))))
    expected = [(number, turn) for number in range(len(writers)) for turn in range(3)]
    assert read_by_deltalake(s3, url, "SELECT * FROM t ORDER BY writer, turn") == expected
    assert shoal.rows(f"FROM '{url}' ORDER BY writer, turn") == expected


def test_a_commit_whose_answer_is_lost_is_made_once(mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    url = s3.url(folder)
    faults: list[Fault] = [lose_answer, fail_afterwards, lose_request]
    for number, fault in enumerate(faults):
        rule = proxy.inject(fault, is_commit, times=1)
        mesh.sql(f"INSERT INTO '{url}' VALUES ({number})" if number else f"CREATE TABLE '{url}' AS SELECT 0 AS n")
        assert rule.applied
    assert read_by_deltalake(s3, url, "SELECT n FROM t ORDER BY n") == [(0,), (1,), (2,)]
    assert {request.headers.get("if-none-match") for request in proxy.requests if is_commit(request)} == {"*"}


def test_a_refused_commit_has_an_unknown_outcome_and_its_request_id_settles_it(
    mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    url = s3.url(folder)
    mesh.sql(f"CREATE TABLE '{url}' (n INT)")

    def refuse_afterwards(request: Request, forward: Forward) -> Response | None:
        forward(request)
        return refuse(400, "ExpiredToken")(request, forward)

    proxy.inject(refuse_afterwards, is_commit, times=1)
    mesh.sql(f"INSERT INTO '{url}' VALUES (1)")

    proxy.inject(refuse(400, "ExpiredToken"), is_commit, times=1)
    insert = ["sql", "--request-id", folder, f"INSERT INTO '{url}' VALUES (2)"]
    assert b"is unknown" in mesh.attempt(*insert).stderr
    for _ in range(2):
        mesh.run(*insert)
    assert read_by_deltalake(s3, url, "SELECT n FROM t ORDER BY n") == [(1,), (2,)]


@pytest.mark.slow
def test_a_writer_that_is_overtaken_commits_next_or_names_the_conflict(
    mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    url = s3.url(folder)
    deltalake.write_deltalake(url, pyarrow.table({"n": [1, 2]}), storage_options=options(s3))

    def append_first(request: Request, forward: Forward) -> None:
        deltalake.write_deltalake(url, pyarrow.table({"n": [3]}), mode="append", storage_options=options(s3))
        lose_answer(request, forward)

    def delete_first(request: Request, forward: Forward) -> Response:
        deltalake.DeltaTable(url, storage_options=options(s3)).delete("n = 1")
        return forward(request)

    def update_first(request: Request, forward: Forward) -> Response:
        deltalake.DeltaTable(url, storage_options=options(s3)).update({"n": "n + 1"})
        return forward(request)

    proxy.inject(append_first, is_commit, times=1)
    mesh.sql(f"INSERT INTO '{url}' VALUES (4)")
    proxy.inject(delete_first, is_commit, times=1)
    mesh.sql(f"UPDATE '{url}' SET n = n * 10")
    assert read_by_deltalake(s3, url, "SELECT n FROM t ORDER BY n") == [(20,), (30,), (40,)]

    rivals = proxy.inject(update_first, is_commit)
    assert "conflict" in mesh.error(f"UPDATE '{url}' SET n = 0").lower()
    assert read_by_deltalake(s3, url, "SELECT n FROM t ORDER BY n") == [(n + rivals.applied,) for n in (20, 30, 40)]


@pytest.mark.slow
def test_a_write_that_is_refused_changes_nothing(mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    url = s3.url(folder)
    mesh.sql(f"CREATE TABLE '{url}' AS SELECT 1 AS n")
    proxy.inject(refuse(403, "AccessDenied"), lambda it: it.method in ("PUT", "POST") and not is_commit(it))
    assert "AccessDenied" in mesh.error(f"INSERT INTO '{url}' VALUES (2)")
    assert "AccessDenied" in mesh.error(f"COPY (SELECT 1 AS n) TO '{url}-copy/a.csv'")
    assert read_by_deltalake(s3, url, "SELECT n FROM t") == [(1,)]


def test_files_are_written_in_place_and_those_of_a_failed_write_are_no_rows(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    url = s3.url(folder)

    def data_files() -> list[str]:
        return [key for key in s3.keys(f"{folder}/") if "_delta_log" not in key]

    shoal.sql(f"CREATE TABLE '{url}' PARTITIONED BY (p) AS SELECT 1 AS n, 'a b' AS p")
    committed = data_files()
    puts = [it for it in proxy.requests if it.method == "PUT" and "_delta_log" not in it.path]
    assert len(puts) == len(committed) == 1 and "x-amz-copy-source" not in puts[0].headers

    proxy.inject(refuse(403, "AccessDenied"), lambda it: it.method == "PUT" and "second" in it.path, times=1)
    assert "AccessDenied" in shoal.error(f"INSERT INTO '{url}' VALUES (2, 'first'), (3, 'second')")
    assert len(data_files()) == 2 and shoal.rows(f"SELECT n FROM '{url}'") == [(1,)]
    shoal.sql(f"VACUUM '{url}' RETAIN 0 HOURS FORCE")
    assert data_files() == committed

    def vacuum_afterwards(request: Request, forward: Forward) -> Response:
        response = forward(request)
        shoal.sql(f"VACUUM '{url}' RETAIN 0 HOURS FORCE")
        return response

    proxy.inject(vacuum_afterwards, lambda it: it.method == "PUT" and it.path.endswith(".parquet"), times=1)
    assert "removed before it was committed" in shoal.error(f"INSERT INTO '{url}' VALUES (4, 'a')")
    assert read_by_deltalake(s3, url, "SELECT n FROM t") == [(1,)]


def test_a_copy_can_be_detached(mesh: Shoal, s3: Minio, folder: str) -> None:
    job = mesh.run("sql", "--detach", f"COPY (SELECT 1 AS n) TO '{s3.url(folder)}/a.csv'").strip()
    mesh.run("job", "result", job)
    assert s3.get(f"{folder}/a.csv") == b"n\n1\n"


def test_copy_writes_files_and_partitions(writer: Shoal, s3: Minio, folder: str) -> None:
    url, table = s3.url(folder), trips(0, 100)
    s3.put(f"{folder}/source.parquet", encode(table, "parquet"))
    source = f"(FROM '{url}/source.parquet' ORDER BY id)"
    writer.sql(f"COPY {source} TO '{url}/a.csv'; COPY {source} TO '{url}/by/' (FORMAT parquet, PARTITION_BY (city))")
    assert pyarrow.csv.read_csv(io.BytesIO(s3.get(f"{folder}/a.csv"))) == table
    parts = [pyarrow.parquet.read_table(io.BytesIO(s3.get(key))) for key in s3.keys(f"{folder}/by/")]
    assert len(parts) == 5 and sorted(it for part in parts for it in part["id"].to_pylist()) == list(range(100))
    assert writer.rows(TOTALS.format(f"{url}/by/")) == totals(table)


def test_copy_replaces_no_table_below_its_folder(shoal: Shoal, s3: Minio, folder: str) -> None:
    url = s3.url(folder)
    shoal.sql(f"CREATE TABLE '{url}/orders' AS SELECT 1 AS n")
    assert "orders" in shoal.error(f"COPY (SELECT 1 AS id, 1 AS p) TO '{url}/' (PARTITION_BY (p), OVERWRITE)")
    assert shoal.rows(f"FROM '{url}/orders'") == [(1,)]


def test_no_plain_write_reaches_into_a_table(writer: Shoal, s3: Minio, folder: str) -> None:
    url = s3.url(folder)
    for name in ("one", "other"):
        writer.sql(f"CREATE TABLE '{url}/{name}' PARTITIONED BY (p) AS SELECT 1 AS n, 1 AS p")
    before = s3.keys(f"{folder}/")
    assert "folder of a table" in writer.error(f"COPY (SELECT 2 AS n) TO '{url}/one/p=1/' (OVERWRITE)")
    assert b"another table" in writer.attempt("cp", "-r", f"{url}/other", f"{url}/one").stderr
    assert s3.keys(f"{folder}/") == before
    for _ in range(2):
        writer.run("cp", "-r", f"{url}/one", f"{url}/copy")


@pytest.mark.slow
def test_copy_replaces_a_folder_only_when_told(writer: Shoal, s3: Minio, folder: str) -> None:
    url = f"{s3.url(folder)}/"
    s3.put(f"{folder}/old.csv", b"n\n1\n")
    assert "OVERWRITE" in writer.error(f"COPY (SELECT 2 AS n) TO '{url}' (FORMAT csv)")
    writer.sql(f"COPY (SELECT 2 AS n) TO '{url}' (FORMAT csv, OVERWRITE)")
    assert writer.rows(f"FROM '{url}'") == [(2,)]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["s3", "azure", "hadoop"])
def test_each_store_takes_tables_and_large_files(
    shoal: Shoal, request: pytest.FixtureRequest, folder: str, name: str
) -> None:
    store: Store = request.getfixturevalue(name)
    user, url = shoal.given(**store.environment()), store.url(folder)
    user.sql(f"CREATE TABLE '{url}/t' AS SELECT 1 AS n; INSERT INTO '{url}/t' VALUES (2), (3)")
    user.sql(f"DELETE FROM '{url}/t' WHERE n = 2")
    assert user.rows(f"FROM '{url}/t' ORDER BY n") == [(1,), (3,)]
    assert b'"remove"' in store.get(f"{folder}/t/_delta_log/{2:020}.json")

    # Several parts of an upload, or two blocks of HDFS: with more, a late DataNode fails the write.
    check_copy_of_kilobytes(user, store, f"{folder}/a.csv", 1_500 if name == "hadoop" else 20_000)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["s3", "azure", "hadoop"])
def test_files_in_partitions_with_odd_values_are_read_vacuumed_and_brought_back(
    shoal: Shoal, request: pytest.FixtureRequest, folder: str, name: str
) -> None:
    store: Store = request.getfixturevalue(name)
    user, table = shoal.given(**store.environment()), f"'{store.url(folder)}/t'"
    rows = list(enumerate(["a b", "a+b", "x%3Ay", "10:30", "a/b", "a//b", "..", "a~b", "é#?", "a&b<", "[*]"]))
    values = ", ".join(f"({n}, '{p}')" for n, p in rows)
    user.sql(f"CREATE TABLE {table} PARTITIONED BY (p) AS FROM (VALUES {values}) v(n, p)")
    user.sql(f"UPDATE {table} SET n = n + 100")
    assert len(user.rows(f"VACUUM {table} RETAIN 0 HOURS FORCE")) == len(rows)
    assert user.rows(f"VACUUM {table} RETAIN 0 HOURS FORCE") == []
    user.sql(f"DROP TABLE {table}; UNDROP TABLE {table}")
    assert user.rows(f"SELECT n - 100, p FROM {table} ORDER BY n") == rows


def check_copy_of_kilobytes(user: Shoal, store: Store, key: str, count: int) -> None:
    rows = f"SELECT value AS n, repeat('x', 1000) AS text FROM range({count}) ORDER BY n"
    user.sql(f"COPY ({rows}) TO '{store.url(key)}'")
    assert store.get(key) == b"n,text\n" + b"".join(b"%d,%s\n" % (n, b"x" * 1000) for n in range(count))


@pytest.mark.slow
def test_a_lost_answer_within_an_upload_is_retried_or_named(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    rules = [
        proxy.inject(lose_answer, lambda it: it.method == "POST" and "uploadId" not in it.target, times=1),
        proxy.inject(lose_answer, lambda it: it.method == "PUT", times=1),
        proxy.inject(refuse(503, "SlowDown"), lambda it: it.method == "PUT", times=2),
    ]
    check_copy_of_kilobytes(shoal, s3, f"{folder}/a.csv", 20_000)
    assert all(rule.applied for rule in rules)

    # MinIO forgets an upload once it is complete.
    proxy.inject(lose_answer, lambda it: it.method == "POST" and "uploadId" in it.target, times=1)
    copy = f"COPY (SELECT repeat('x', 1000) AS text FROM range(10000)) TO '{s3.url(folder)}/b.csv'"
    assert "may or may not be complete" in shoal.error(copy)


@pytest.mark.slow
def test_an_insert_is_made_once_while_a_peer_is_killed(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    url = s3.url(folder)
    for part in range(12):
        s3.put(f"{folder}/raw/{part}.csv", encode(trips(part * 100, part * 100 + 100), "csv"))
    with peers(shoal, 3, "--allow-remote") as (asked, victim, _):
        asked.shoal.sql(f"CREATE TABLE '{url}/t' (id BIGINT, city VARCHAR, fare BIGINT) PARTITIONED BY (city)")

        def kill_first(request: Request, forward: Forward) -> Response:
            victim.process.kill()
            return forward(request)

        rule = proxy.inject(kill_first, lambda it: it.method == "PUT", times=1)
        asked.shoal.sql(f"INSERT INTO '{url}/t' FROM '{url}/raw/'")
    assert rule.applied
    assert read_by_deltalake(s3, f"{url}/t", "SELECT id, city, fare FROM t ORDER BY id") == rows_of(trips(0, 1_200))
