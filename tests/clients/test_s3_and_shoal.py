"""What S3 has stored, as Shoal's own commands and queries see it."""

from __future__ import annotations

import io
import json
from pathlib import Path
from typing import Any

import pyarrow
import pyarrow.parquet
import pytest
from mesh import Mesh
from s3 import PART_BYTES, keys, read, upload


def test_parquet_in_parts_is_read_across_their_borders(mesh: Mesh, s3: Any, made: str) -> None:
    rows, file = 700_000, io.BytesIO()
    table = pyarrow.table({"n": range(rows)})
    pyarrow.parquet.write_table(table, file, row_group_size=150_000, compression="none", use_dictionary=False)
    content = file.getvalue()
    # The name says no format.
    s3.complete_multipart_upload(**upload(s3, made, "numbers", [content[:PART_BYTES], content[PART_BYTES:]]))
    assert mesh.answer(f"SELECT count(*), sum(n) FROM '{made}/numbers'") == f"{rows},{sum(range(rows))}"
    # A file that is cut short is stored all the same.
    s3.put_object(Bucket=made, Key="short.parquet", Body=content[:50_000])
    assert read(s3, made, "short.parquet") == content[:50_000]


@pytest.mark.slow
def test_a_copy_that_becomes_a_csv_file_has_the_chunks_of_a_put(mesh: Mesh, s3: Any, made: str) -> None:
    rows = 20_000
    content = b"id,note\n" + b"".join(b'%d,"%s"\n' % (n, b"line\n" * 200) for n in range(rows))
    s3.put_object(Bucket=made, Key="t.tmp", Body=content)
    s3.copy_object(Bucket=made, Key="t.csv", CopySource=f"{made}/t.tmp")
    mesh.run("put", "-", f"{made}/put.csv", stdin=content)
    copy, put = (json.loads(mesh.run("stat", "--json", f"{made}/{key}")) for key in ["t.csv", "put.csv"])
    assert copy["chunks"] == put["chunks"] == 2 and copy["etag"] == put["etag"]
    assert mesh.answer(f"SELECT count(*), sum(length(note)) FROM '{made}/t.csv'") == f"{rows},{rows * 1000}"


def test_folders_are_no_objects_and_go_with_what_is_in_them(mesh: Mesh, s3: Any, made: str, tmp_path: Path) -> None:
    for key, content in [("a/", b""), ("a/empty/", b""), ("a/t.csv", b"n\n1\n")]:
        s3.put_object(Bucket=made, Key=key, Body=content, ContentType="text/csv")
    assert mesh.run("ls", f"{made}/").splitlines() == [f"{made}/a/t.csv"]
    assert mesh.answer(f"FROM '{made}/a/**'") == "1"
    mesh.run("get", "-r", f"{made}/a", str(tmp_path))
    assert [path.name for path in tmp_path.rglob("*") if path.is_file()] == ["t.csv"]
    mesh.run("mv", "-r", f"{made}/a", f"{made}/b")
    assert keys(s3, made) == ["b/", "b/empty/", "b/t.csv"]
    assert s3.head_object(Bucket=made, Key="b/t.csv")["ContentType"] == "text/csv"
    mesh.run("rm", "-r", f"{made}/b")
    assert keys(s3, made) == []
