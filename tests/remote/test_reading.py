"""A URL is a table: in each store and format, with patterns and partitions."""

from __future__ import annotations

import pytest
from faulty_proxy import FaultyProxy
from harness import Shoal
from servers import Minio, Store
from trips import TOTALS, encode, numbered, totals, trips, union

FORMATS = ["parquet", "csv", "tsv", "csv.gz", "csv.zst", "jsonl", "json", "jsonl.gz", "arrow", "zip"]
OTHER_STORES = [pytest.param(name, marks=pytest.mark.slow) for name in ("azure", "google", "hadoop")]


@pytest.fixture(params=["s3", *OTHER_STORES])
def store(request: pytest.FixtureRequest) -> Store:
    found: Store = request.getfixturevalue(request.param)
    return found


@pytest.fixture
def reader(shoal: Shoal, store: Store) -> Shoal:
    return shoal if isinstance(store, Minio) else shoal.given(**store.environment())


def check_formats(shoal: Shoal, store: Store, folder: str, endings: list[str]) -> None:
    tables = [trips(number, 300) for number in range(len(endings))]
    for ending, table in zip(endings, tables):
        store.put(f"{folder}/trips.{ending}", encode(table, ending))
    urls = [store.url(f"{folder}/trips.{ending}").replace(".zip", ".zip/trips.csv") for ending in endings]
    assert shoal.rows(union([TOTALS.format(url) for url in urls])) == numbered([totals(it) for it in tables])


def test_each_format_is_read(reader: Shoal, store: Store, folder: str) -> None:
    check_formats(reader, store, folder, FORMATS)


@pytest.mark.slow
def test_each_format_is_read_on_a_mesh(mesh: Shoal, s3: Minio, folder: str) -> None:
    check_formats(mesh, s3, folder, [*FORMATS, "avro", "xlsx"])
    s3.put(f"{folder}/app.log", b"up\ndown\n")
    assert mesh.rows(f"SELECT line FROM '{s3.url(folder)}/app.log' ORDER BY line") == [("down",), ("up",)]


def test_patterns_and_folders_choose_files(reader: Shoal, store: Store, folder: str) -> None:
    keys = ["t/a1.csv", "t/a2.csv", "t/b1.csv", "t/deep/a3.csv", "t-other/a4.csv", "t/_hidden.csv", "t/.a5.csv"]
    for number, key in enumerate(keys):
        store.put(f"{folder}/{key}", f"n\n{10**number}\n".encode())
    store.put(f"{folder}/t/_SUCCESS", b"")
    sums = {"t/": 1111, "t": 1111, "t/*.csv": 111, "t/a?.csv": 11, "t/**/a*.csv": 1011, "*/a*.csv": 10011}
    queries = [f"SELECT sum(n) FROM '{store.url(folder)}/{pattern}'" for pattern in sums]
    assert reader.rows(union(queries)) == list(enumerate(sums.values()))


def test_odd_names_are_read_as_they_are(reader: Shoal, store: Store, folder: str) -> None:
    names = ["a b", "a+b", "a%20b", "100%", "größe-東京", "a&b=c", "a#b", "it's", "a~b(1),@", "a{b}^|"]
    for number, name in enumerate(names):
        store.put(f"{folder}/{name}.csv", f"n\n{number}\n".encode())
    urls = [f"{store.url(folder)}/{name}.csv" for name in names]
    listed = f"SELECT n, filename FROM read_csv('{store.url(folder)}/*.csv', filename => true) ORDER BY n"
    assert reader.rows(listed) == list(enumerate(urls))
    named = union(["SELECT n FROM '{}'".format(url.replace("'", "''")) for url in urls])
    assert reader.rows(named) == [(number, number) for number in range(len(names))]


def test_a_filter_on_partitions_leaves_files_unread(shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    for year in range(2020, 2026):
        s3.put(f"{folder}/year={year}/zone=a%3Ab/part.parquet", encode(trips(year, year + 10), "parquet"))
    query = f"SELECT year, zone, sum(id) FROM '{s3.url(folder)}/' WHERE year = 2023 GROUP BY ALL"
    assert shoal.rows(query) == [(2023, "a:b", sum(range(2023, 2033)))]
    assert {request.path.split("/")[3] for request in proxy.reads()} == {"year=2023"}


@pytest.mark.slow
def test_large_files_are_read_in_parts(reader: Shoal, store: Store, folder: str) -> None:
    # More than a block of the cache, with quoted line breaks wherever it is cut.
    table = trips(0, 20_000)
    table = table.append_column("note", [["x\n" * 500] * len(table)])
    store.put(f"{folder}/a.csv", encode(table, "csv"))
    store.put(f"{folder}/a.parquet", encode(table, "parquet", row_group_size=3_000))
    queries = [TOTALS.format(store.url(f"{folder}/a.{ending}")) for ending in ("csv", "parquet")]
    assert reader.rows(union(queries)) == numbered([totals(table)] * 2)


@pytest.mark.slow
def test_empty_files_and_marks_of_folders_add_no_rows(shoal: Shoal, s3: Minio, folder: str) -> None:
    for key, data in {"t/": b"", "t/sub/": b"", "t/sub_$folder$": b"", "t/0.csv": b"", "t/a[1].csv": b"n\n7\n"}.items():
        s3.put(f"{folder}/{key}", data)
    queries = [f"SELECT sum(n) FROM '{s3.url(folder)}/{name}'" for name in ("t", "t/**", "t/a[1].csv")]
    assert shoal.rows(union(queries)) == [(0, 7), (1, 7), (2, 7)]


@pytest.mark.slow
def test_views_and_tables_of_the_mesh_are_made_from_urls(mesh: Shoal, s3: Minio, folder: str) -> None:
    s3.put(f"{folder}/a.csv", b"n\n1\n")
    url = f"{s3.url(folder)}/"
    mesh.sql(
        f"CREATE VIEW lake.v AS FROM '{url}'; CREATE TABLE lake.t AS FROM '{url}';"
        f"CREATE EXTERNAL TABLE lake.e STORED AS CSV LOCATION '{url}'"
    )
    s3.put(f"{folder}/b.csv", b"n\n2\n")
    assert mesh.rows(union([f"SELECT sum(n) FROM lake.{name}" for name in "vte"])) == [(0, 3), (1, 1), (2, 3)]


@pytest.mark.slow
def test_what_is_not_there_is_named(reader: Shoal, store: Store, folder: str) -> None:
    store.put(f"{folder}/a.csv", b"n\n1\n")
    for name in ("b.csv", "*.parquet", "nothing/"):
        assert f"{folder}/{name}".rstrip("/") in reader.error(f"FROM '{store.url(folder)}/{name}'")


@pytest.mark.slow
def test_a_missing_bucket_and_a_damaged_file_are_named(shoal: Shoal, s3: Minio, folder: str) -> None:
    assert "no bucket 'nothing'" in shoal.error("FROM 's3://nothing/a/'")
    s3.put(f"{folder}/a.parquet", encode(trips(0, 100), "parquet")[:-20])
    assert f"{folder}/a.parquet" in shoal.error(f"FROM '{s3.url(folder)}/a.parquet'")


@pytest.mark.slow
def test_each_spelling_of_a_store_is_understood(shoal: Shoal, s3: Minio, azure: Store, folder: str) -> None:
    for each in (s3, azure):
        each.put(f"{folder}/a.csv", b"n\n7\n")
    bases = ["s3a://lake", "azure://lake", "abfss://lake@shoaltests.dfs.core.windows.net"]
    query = union([f"FROM '{base}/{folder}/a.csv'" for base in bases])
    assert shoal.given(**azure.environment()).rows(query) == [(0, 7), (1, 7), (2, 7)]
