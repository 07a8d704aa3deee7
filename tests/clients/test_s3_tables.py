"""What S3 has put is a table, and Shoal's tables are tables for other engines."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import duckdb
import duckdb_extension_httpfs
import pyarrow
import pyarrow.dataset
import pyarrow.fs
import pytest
from deltalake import DeltaTable, write_deltalake
from mesh import Mesh
from s3 import PART_BYTES, REGION, keys, upload


def quoted_lines(rows: int) -> bytes:
    """A CSV file in which most line breaks are inside quotes."""
    note = "line\n" * 200
    return ("id,note\n" + "".join(f'{n},"{note}"\n' for n in range(rows))).encode()


@pytest.mark.parametrize("rows", [5_300, pytest.param(40_000, marks=pytest.mark.slow)])
def test_a_csv_file_in_parts_is_a_table_at_once(mesh: Mesh, s3: Any, made: str, rows: int) -> None:
    content = quoted_lines(rows)
    pieces = [content[at : at + PART_BYTES] for at in range(0, len(content), PART_BYTES)]
    s3.complete_multipart_upload(**upload(s3, made, "t/parts.csv", pieces))
    s3.put_object(Bucket=made, Key="t/whole.csv", Body=quoted_lines(3))
    s3.put_object(Bucket=made, Key="t/")
    found = mesh.answer(f"SELECT count(*), sum(id), min(length(note)), max(length(note)) FROM '{made}/t/'")
    assert found == f"{rows + 3},{sum(range(rows)) + 3},1000,1000"
    if len(content) > 32 << 20:
        stat = json.loads(mesh.run("stat", "--json", f"{made}/t/parts.csv"))
        assert stat["chunks"] > 1, "it is not cut for parallel reading"


def test_pyarrow_writes_and_reads_a_partitioned_dataset(mesh: Mesh, s3: Any, made: str) -> None:
    key = {"access_key": mesh.key.id, "secret_key": mesh.key.secret}
    files = pyarrow.fs.S3FileSystem(endpoint_override=mesh.s3, region=REGION, **key)
    table = pyarrow.table({"id": range(100), "day": ["mon", "tue"] * 50})
    options = {"filesystem": files, "format": "parquet"}
    pyarrow.dataset.write_dataset(table, f"{made}/t", partitioning=["day"], partitioning_flavor="hive", **options)
    assert mesh.answer(f"SELECT day, sum(id) FROM '{made}/t/' GROUP BY day ORDER BY day") == "mon,2450\ntue,2500"
    assert pyarrow.dataset.dataset(f"{made}/t", partitioning="hive", **options).to_table().sort_by("id") == table
    files.create_dir(f"{made}/empty")
    files.delete_dir(f"{made}/t")
    assert keys(s3, made) == ["empty/"]
    assert files.get_file_info(f"{made}/empty").type == pyarrow.fs.FileType.Directory


def test_duckdb_and_shoal_read_each_others_files(mesh: Mesh, made: str) -> None:
    duck = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    duck.load_extension(str(next(Path(duckdb_extension_httpfs.__file__).parent.rglob("*.duckdb_extension"))))
    place = f"ENDPOINT '{mesh.s3.removeprefix('http://')}', REGION '{REGION}', URL_STYLE 'path', USE_SSL false"
    duck.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{mesh.key.id}', SECRET '{mesh.key.secret}', {place})")
    duck.execute(f"COPY (SELECT range AS id FROM range(1000)) TO 's3://{made}/duck.parquet'")
    mesh.answer(f"COPY (SELECT id * 2 AS id FROM '{made}/duck.parquet') TO 'shoal://{made}/out/shoal.parquet'")
    assert duck.sql(f"SELECT count(*), sum(id) FROM 's3://{made}/out/*.parquet'").fetchall() == [(1000, 999_000)]


def test_deltalake_and_shoal_commit_to_one_table_at_once(mesh: Mesh, made: str) -> None:
    options = {"AWS_ACCESS_KEY_ID": mesh.key.id, "AWS_SECRET_ACCESS_KEY": mesh.key.secret}
    options |= {"AWS_ENDPOINT_URL": mesh.s3, "AWS_REGION": REGION, "AWS_ALLOW_HTTP": "true"}
    mesh.answer(f"CREATE TABLE '{made}/ours' AS SELECT 0::BIGINT AS id")

    def append(number: int) -> None:
        if number % 2:
            mesh.answer(f"INSERT INTO '{made}/ours' VALUES ({number})")
        else:
            write_deltalake(
                f"s3://{made}/ours", pyarrow.table({"id": [number]}), mode="append", storage_options=options
            )

    list(ThreadPoolExecutor(6).map(append, range(1, 7)))
    table = DeltaTable(f"s3://{made}/ours", storage_options=options)
    assert (table.version(), sorted(table.to_pyarrow_table()["id"].to_pylist())) == (6, list(range(7)))
    table.delete("id > 4")
    assert mesh.answer(f"SELECT id FROM '{made}/ours' ORDER BY id").split() == list("01234")

    write_deltalake(f"s3://{made}/theirs", pyarrow.table({"id": [1, 2]}), storage_options=options)
    mesh.answer(f"UPDATE '{made}/theirs' SET id = id * 10")
    theirs = DeltaTable(f"s3://{made}/theirs", storage_options=options)
    assert sorted(theirs.to_pyarrow_table()["id"].to_pylist()) == [10, 20]
