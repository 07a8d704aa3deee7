"""Shoal reads the tables that `pyiceberg` writes, and gives the rows that `pyiceberg` gives."""

from __future__ import annotations

import gzip
import json
import os
import shutil
import subprocess
import threading
import uuid
from collections.abc import Iterator
from datetime import UTC, date, datetime, time
from decimal import Decimal
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pyiceberg.transforms import MonthTransform
from pyiceberg.types import DecimalType, DoubleType, LongType, StringType

import shoal
from shoal._transport.process import command

from .iceberg_tables import catalog_in, commit_file, data_files, delete_positions

#: Two values and NULL of each type, the lesser first.
SCALARS = {
    "truth": pa.array([False, True, None]),
    "i32": pa.array([-(2**31), 2**31 - 1, None], pa.int32()),
    "i64": pa.array([-(2**63), 2**63 - 1, None], pa.int64()),
    "f32": pa.array([-0.1, 0.1, None], pa.float32()),
    "f64": pa.array([-1e30, 0.1, None]),
    "price": pa.array([Decimal("-0.05"), Decimal("12345.67"), None], pa.decimal128(7, 2)),
    "wide": pa.array([Decimal("0.0000000001"), Decimal("9" * 28 + ".0123456789"), None], pa.decimal128(38, 10)),
    "text": pa.array(["", "a/b %20=ü" + "z" * 20, None]),
    "day": pa.array([date(1900, 1, 1), date(9999, 12, 31), None]),
    "hour": pa.array([time(0, 0), time(23, 59, 59, 999_999), None]),
    "clock": pa.array([*map(datetime.fromisoformat, ["1969-12-31 23:59:59.999999", "2500-01-01 00:00:00"]), None]),
    "moment": pa.array([datetime(1950, 1, 1, tzinfo=UTC), datetime(2026, 3, 1, 1, 2, 3, 456_789, UTC), None]),
    "bytes": pa.array([b"", b"\x00\xff", None]),
}
OTHERS = {
    "odd name": pa.array([b"ab", b"\x00\xff", None], pa.binary(2)),
    "numbers": pa.array([[], [1, None], None]),
    "points": pa.array([[{"x": 1, "tags": ["a"]}], [None], []]),
    "lookup": pa.array([[("a", 1), ("b", None)], [], None], pa.map_(pa.string(), pa.int64())),
}


@pytest.fixture
def catalog(folder: Path) -> Any:
    return catalog_in(folder)


def by_id(table: Any) -> list[dict[str, Any]]:
    return sorted(pa.table(table).to_pylist(), key=lambda row: row["id"])


def ours(table: str = "shop.t") -> list[dict[str, Any]]:
    return by_id(shoal.sql(f"SELECT * FROM {table}").arrow())


def theirs(table: Any, **options: Any) -> list[dict[str, Any]]:
    return by_id(table.scan(**options).to_arrow())


def ids(table: str = "shop.t") -> list[int]:
    return [row["id"] for row in by_id(shoal.sql(f"SELECT id FROM {table}").arrow())]


def refusal(table: str = "shop.t") -> str:
    with pytest.raises(shoal.Error) as raised:
        ours(table)
    return str(raised.value)


def numbers(catalog: Any, *files: range, name: str = "shop.t") -> Any:
    table = catalog.create_table(
        name, pa.schema([("id", pa.int64())]), properties={"write.parquet.row-group-limit": "4"}
    )
    for file in files:
        table.append(pa.table({"id": file}))
    return table


def local(path: str) -> Path:
    return Path(path.removeprefix("file://"))


@pytest.mark.parametrize("version", ["1", "2"])
def test_every_type_is_read_and_no_bound_hides_a_value(catalog: Any, version: str) -> None:
    rows = pa.table({"id": [0, 1, 2], **SCALARS, **OTHERS})
    table = catalog.create_table("shop.t", rows.schema, properties={"format-version": version})
    assert ours() == []
    for row in range(3):
        table.append(rows.slice(row, 1))
    assert ours() == ours("iceberg_scan('shop/t')") == theirs(table) == by_id(rows)
    greater = "id = 1 AND price = 12345.67 AND i64 > 0 AND text > 'a/b %20=üzzzzzzzzz' AND day = DATE '9999-12-31'"
    lesser = "price = -0.05 AND i32 < 0 AND text = '' AND clock = TIMESTAMP '1969-12-31 23:59:59.999999'"
    nulls = " AND ".join(f"{name} IS NULL" for name in SCALARS)
    assert [ids(f"shop.t WHERE {where}") for where in (lesser, greater, nulls)] == [[0], [1], [2]]


def test_partition_values_of_every_type(catalog: Any) -> None:
    rows = pa.table({"id": [0, 1, 2], **SCALARS})
    table = catalog.create_table("shop.t", rows.schema)
    with table.update_spec() as spec:
        for name in SCALARS:
            spec.add_identity(name)
    table.append(rows)
    assert ours() == by_id(rows)
    # Files need not hold their partition's values.
    for path in map(local, data_files(table)):
        pq.write_table(pq.ParquetFile(path).read(["id"]), path)
    assert ours() == by_id(rows)
    assert [ids(f"shop.t WHERE {where}") for where in ("text = ''", "truth", "day IS NULL")] == [[0], [1], [2]]


def test_uuids_are_text(catalog: Any) -> None:
    key = uuid.UUID(int=2**127 + 5)
    rows = pa.table({"id": [1], "key": pa.array([key.bytes], pa.uuid())})
    catalog.create_table("shop.t", rows.schema).append(rows)
    assert ours(f"shop.t WHERE key = '{key}'") == [{"id": 1, "key": str(key)}]


def test_columns_are_found_by_id_whatever_they_were_named(catalog: Any) -> None:
    narrow = {"n": pa.array([-3], pa.int32()), "f": pa.array([0.5], pa.float32()), "d": [Decimal("1.25")]}
    first = pa.table({"id": [1], "a": ["a1"], "b": ["b1"], "gone": ["old"], **narrow, "s": [{"x": 1, "y": "y1"}]})
    table = catalog.create_table("shop.t", first.schema)
    table.append(first)
    before = table.current_snapshot().snapshot_id
    table.update_schema().rename_column("a", "c").delete_column("gone").delete_column("s.y").commit()
    table.update_schema().rename_column("b", "a").rename_column("s.x", "z").commit()
    with table.update_schema() as schema:
        schema.rename_column("c", "b").add_column("gone", StringType()).add_column(("s", "y"), StringType())
        schema.update_column("n", LongType()).update_column("f", DoubleType()).update_column("d", DecimalType(20, 2))
    old = {
        "id": 1,
        "b": "a1",
        "a": "b1",
        "n": -3,
        "f": 0.5,
        "d": Decimal("1.25"),
        "s": {"z": 1, "y": None},
        "gone": None,
    }
    assert ours() == [old]
    new = {**old, "id": 2, "a": "a2", "b": "b2", "n": 2**40, "s": {"z": 2, "y": "y2"}, "gone": "new"}
    table.append(pa.Table.from_pylist([new], table.schema().as_arrow()))
    assert ours() == theirs(table) == [old, new]
    for where in ("a = 'b1'", "gone IS NULL", "n = -3 AND f = 0.5 AND d = 1.25"):
        assert ids(f"shop.t WHERE {where}") == [1], where
    assert ours(f"shop.t VERSION AS OF {before}") == theirs(table, snapshot_id=before) == by_id(first)


def test_files_without_ids_are_read_by_the_name_mapping_and_their_partition(catalog: Any, folder: Path) -> None:
    rows = pa.table({"id": [1], "city": ["Oslo"], "name": ["x"]})
    table = catalog.create_table("shop.t", rows.schema)
    table.update_spec().add_identity("city").commit()
    pq.write_table(rows, "hive.parquet")
    table.add_files([str(folder / "hive.parquet")])
    # Hive keeps partition values out of its files.
    pq.write_table(rows.drop_columns("city"), "hive.parquet")
    table.update_schema().rename_column("name", "label").commit()
    assert ours() == theirs(table) == [{"id": 1, "city": "Oslo", "label": "x"}]
    table.update_spec().remove_field("city").commit()
    table.append(pa.table({"id": [2], "city": ["Rome"], "label": ["y"]}))
    assert ours() == theirs(table)
    assert ids("shop.t WHERE city = 'Oslo'") == [1]
    table.transaction().remove_properties("schema.name-mapping.default").commit_transaction()
    assert "name-mapping" in refusal()


def test_files_are_skipped_by_bounds_and_partitions(catalog: Any) -> None:
    days = [date(2026, 1, 31), date(2026, 2, 1), date(2026, 2, 28)]
    rows = pa.table({"id": [1, 2, 3], "day": days, "city": ["Oslo", "Rome", "Rome"]})
    no_bounds = {f"write.metadata.metrics.column.{name}": "none" for name in ("day", "city")}
    table = catalog.create_table("shop.t", rows.schema, properties=no_bounds)
    table.update_spec().add_field("day", MonthTransform()).add_identity("city").commit()
    table.append(rows)
    (oslo,) = [path for path in data_files(table) if "Oslo" in path]
    local(oslo).write_bytes(b"whoever reads this fails")
    assert ".parquet" in refusal()
    for where in ("id > 1", "day >= DATE '2026-02-01'", "city LIKE '%me'"):
        assert ids(f"shop.t WHERE {where}") == [2, 3], where


def test_deleted_rows_and_files_are_left_out_in_every_snapshot(catalog: Any) -> None:
    table = numbers(catalog, range(10), range(10, 20), range(20, 30))
    table.delete("id >= 20")
    first, second = data_files(table)
    delete_positions(table, {first: [0, 3, 4, 5], second: [9], "file:///gone.parquet": [1]})
    delete_positions(table, {first: [5, 9]})
    # These are as old as the first file, and so older than the second.
    delete_positions(table, {first: [1]}, sequence_number=1)
    delete_positions(table, {second: [1]}, sequence_number=1)
    assert ids() == [2, 6, 7, 8, *range(10, 19)]
    assert shoal.sql("SELECT count(*) AS id FROM shop.t").arrow().to_pylist() == [{"id": 13}]
    # Not the last: pyiceberg applies a delete file that it has loaded to every file that it names, however new.
    for snapshot in table.snapshots()[3:-1]:
        assert ours(f"shop.t VERSION AS OF {snapshot.snapshot_id}") == theirs(table, snapshot_id=snapshot.snapshot_id)
    table.append(pa.table({"id": [99]}))
    oldest = table.history()[0]
    then = datetime.fromtimestamp(oldest.timestamp_ms / 1000, UTC).isoformat()
    for spelling in (
        f"'shop/t' TIMESTAMP AS OF '{then}'",
        f"iceberg_scan('shop/t') AT (VERSION => {oldest.snapshot_id}) t",
        f"iceberg_scan('shop/t', snapshot_from_timestamp = TIMESTAMP '{then}', allow_moved_paths = true)",
    ):
        assert ids(spelling) == [*range(10)], spelling
    assert "no snapshot 7" in refusal("shop.t VERSION AS OF 7")
    assert "no snapshot as old as" in refusal("shop.t TIMESTAMP AS OF '2001-01-01'")


def test_what_is_not_read_is_refused_by_name(catalog: Any) -> None:
    kinds = {"equality deletes": ("EQUALITY_DELETES", "PARQUET"), "deletion vectors": ("POSITION_DELETES", "PUFFIN")}
    for at, (named, (content, file_format)) in enumerate({**kinds, "ORC": ("DATA", "ORC")}.items()):
        commit_file(numbers(catalog, range(3), name=f"shop.t{at}"), "file:///unread", content, file_format)
        assert named in refusal(f"shop.t{at}")
    table = numbers(catalog, range(3))
    # Compaction leaves such a file behind.
    commit_file(table, "file:///unread", *kinds["equality deletes"], sequence_number=1)
    assert ids() == [0, 1, 2]
    for files in ("'shop/t/data'", "'shop/t/**/*.parquet'", "read_parquet('shop/t')"):
        assert "Iceberg table 'shop/t'" in refusal(files)
    written = local(table.metadata_location).read_text()
    for named, before, after in (
        ("variant", '"long"', '"variant"'),
        ("default value", '"long"', '"long","initial-default":1'),
        ("format version 4", '"format-version":2', '"format-version":4'),
    ):
        local(table.metadata_location).write_text(written.replace(before, after))
        assert named in refusal()


def test_the_current_metadata_file_is_found_or_the_doubt_is_named(catalog: Any) -> None:
    table = numbers(catalog, range(1), range(1, 2))
    _, one_row, two_rows = sorted(Path("shop/t/metadata").glob("*.metadata.json"))
    assert ids(f"iceberg_scan('{one_row}')") == [0]
    # The last commit may have failed, unless a hint names its file.
    hint = one_row.with_name("version-hint.text")
    hint.write_text(one_row.name)
    assert f"iceberg_scan('{two_rows}')" in refusal()
    hint.unlink()
    assert f"iceberg_scan('{two_rows}')" in refusal()
    shutil.copytree("shop/t", "hadoop", ignore=shutil.ignore_patterns("*.json"))
    shutil.copy(one_row, "hadoop/metadata/v9.metadata.json")
    Path("hadoop/metadata/v10.gz.metadata.json").write_bytes(gzip.compress(two_rows.read_bytes()))
    catalog.drop_table("shop.t")
    numbers(catalog, range(5, 6))
    hint.unlink()
    assert "two tables" in refusal()
    shutil.copy(two_rows, two_rows.with_name(f"00002-{uuid.uuid4()}.metadata.json"))
    assert "two metadata files" in refusal()
    shutil.rmtree(local(table.location()))
    assert ids("'hadoop'") == ids("iceberg_scan('hadoop/metadata/v10.gz.metadata.json')") == [0, 1]
    Path("hadoop/metadata/version-hint.text").write_text("9\n")
    assert ids("'hadoop/'") == [0, 1]
    # A hint that is left from Hadoop's catalogue does not hide what the next catalogue commits.
    later = json.loads(gzip.decompress(Path("hadoop/metadata/v10.gz.metadata.json").read_bytes()))
    later |= {"last-updated-ms": later["last-updated-ms"] + 1, "current-snapshot-id": -1}
    moved = Path(f"hadoop/metadata/00000-{uuid.uuid4()}.metadata.json")
    moved.write_text(json.dumps(later))
    assert moved.name in refusal("'hadoop/'")
    moved.unlink()
    next(Path("hadoop/data").iterdir()).unlink()
    assert "does not exist" in refusal("'hadoop'")


def test_a_table_is_read_after_it_was_put_into_the_mesh(catalog: Any, mesh: shoal.Mesh) -> None:
    table = numbers(catalog, range(10), range(10, 20))
    delete_positions(table, {data_files(table)[1]: [0, 5]})
    for file in Path("shop/t").glob("*/*"):
        mesh.put(file, f"lake/orders/{file.parent.name}/")
    assert by_id(mesh.sql("SELECT * FROM lake.orders").arrow()) == theirs(table)


class RestCatalog(SimpleHTTPRequestHandler):
    """Serves files, and `answers` to those who have the token."""

    def __init__(self, answers: dict[str, Any], *args: Any) -> None:
        self.answers = answers
        super().__init__(*args)

    def do_GET(self) -> None:
        if not self.path.startswith("/api/"):
            return super().do_GET()
        status, answer = 200, self.answers.get(self.path)
        if self.headers["Authorization"] != "Bearer sesame":
            status, answer = 401, {"error": {"message": "who are you?"}}
        elif answer is None:
            status, answer = 404, {"error": {"message": "never heard of it"}}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


@pytest.fixture
def server(folder: Path) -> Iterator[tuple[str, dict[str, Any]]]:
    answers: dict[str, Any] = {}
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(RestCatalog, answers)) as http:
        threading.Thread(target=http.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{http.server_port}", answers
        http.shutdown()


def test_a_table_is_read_from_a_web_server_and_through_a_rest_catalogue(
    catalog: Any, server: tuple[str, dict[str, Any]]
) -> None:
    rows = pa.table({"id": [1, 2], "part": ["a b/c", "100%"]})
    table, (url, answers) = catalog.create_table("shop.t", rows.schema), server
    table.update_spec().add_identity("part").commit()
    table.append(rows)
    metadata = local(table.metadata_location)
    assert ours(f"iceberg_scan('{url}/shop/t')") == by_id(rows)

    answers["/api/v1/config?warehouse=my%20lake"] = {"defaults": {"prefix": "no"}, "overrides": {"prefix": "w/1"}}
    answers["/api/v1/w/1/namespaces/eu%1Fshop/tables/t%2F1"] = {"metadata": json.loads(metadata.read_text())}

    def ask(name: str, **environment: str) -> str:
        query = f"SELECT sum(id) AS s FROM iceberg_scan('{name}', catalog => '{url}/api', warehouse => 'my lake')"
        done = subprocess.run(
            [command(), "sql", "--format", "csv", query],
            env={**os.environ, **environment},
            capture_output=True,
            text=True,
            check=False,
        )
        return done.stdout + done.stderr

    token = {"SHOAL_ICEBERG_URI": f"{url}/api", "SHOAL_ICEBERG_TOKEN": "sesame"}
    assert ask("eu.shop.t/1", **token).startswith("s\n3\n")
    assert "never heard of it" in ask("eu.shop.other", **token)
    assert "SHOAL_ICEBERG_TOKEN" in ask("eu.shop.t/1", **{**token, "SHOAL_ICEBERG_URI": f"{url}/other"})
