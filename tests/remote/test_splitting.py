"""A large text file is split where it lies, and programs read and write URLs."""

from __future__ import annotations

import csv
import io

import pytest
from harness import Shoal
from servers import Minio


@pytest.mark.slow
def test_a_large_csv_is_split_outside_its_quotes(mesh: Shoal, s3: Minio, folder: str) -> None:
    note = b"\n".join([b"7," + b"x" * 500] * 20)
    s3.put(f"{folder}/a.csv", b"n,note\n" + b"".join(b'%d,"%s"\n' % (n, note) for n in range(7_000)))
    query = f"SELECT count(*), sum(n) FROM '{s3.url(folder)}/a.csv'"
    assert mesh.rows(query) == [(7_000, sum(range(7_000)))]
    assert next(csv.DictReader(io.StringIO(mesh.sql(f"EXPLAIN {query}"))))["plan"].startswith("2 tasks")


@pytest.mark.slow
def test_a_program_reads_each_line_once_and_leaves_only_its_output(mesh: Shoal, s3: Minio, folder: str) -> None:
    url, lines = s3.url(folder), b"".join(b"line %d\n" % n for n in range(50_000))
    s3.put(f"{folder}/in/a.txt", lines)
    mesh.run("run", "--input", f"{url}/in/", "--output", f"{url}/out/", "cat")
    parts = sorted(s3.keys(f"{folder}/out/"))
    assert len(parts) > 1 and b"".join(s3.get(key) for key in parts) == lines
