"""`shoal run` and the Python package take URLs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from harness import PATIENCE_SECONDS, Shoal
from servers import Minio
from trips import encode, trips

PACKAGE = Path(__file__).parents[2] / "python/src"


@pytest.fixture(params=["mesh", pytest.param("shoal", marks=pytest.mark.slow)])
def user(request: pytest.FixtureRequest) -> Shoal:
    found: Shoal = request.getfixturevalue(request.param)
    return found


def test_a_program_reads_urls(user: Shoal, s3: Minio, folder: str) -> None:
    s3.put(f"{folder}/a.log", b"ERROR a\nfine\n")
    s3.put(f"{folder}/b.log.gz", encode(trips(0, 1), "csv.gz"))
    s3.put(f"{folder}/c.log", b"fine\nERROR c\n")
    found = user.run("run", "--input", f"{s3.url(folder)}/", "sed -n '/ERROR/p; /Oslo/p'")
    assert sorted(found.splitlines()) == ['0,"Oslo",100', "ERROR a", "ERROR c"]


@pytest.mark.slow
def test_a_program_writes_to_a_url(user: Shoal, s3: Minio, folder: str) -> None:
    s3.put(f"{folder}/in/a.txt", b"b\na\nb\n")
    url = s3.url(folder)
    user.run("run", "--input", f"{url}/in/*.txt", "--map", "cat", "--reduce", "uniq -c", "--output", f"{url}/out/")
    assert b"".join(s3.get(key) for key in s3.keys(f"{folder}/out/")).split() == [b"1", b"a", b"2", b"b"]


def test_python_reads_and_saves_at_urls(user: Shoal, s3: Minio, folder: str) -> None:
    s3.put(f"{folder}/a.parquet", encode(trips(0, 100), "parquet"))
    program = f"""
import shoal
url = {s3.url(folder)!r}
session = shoal.connect()
session.sql(f"FROM '{{url}}/a.parquet' WHERE id < 10").save(f"{{url}}/t")
print(session.sql(f"SELECT sum(id) AS n FROM '{{url}}/t'").arrow()["n"][0])
"""
    variables = user.given(PYTHONPATH=str(PACKAGE), SHOAL=os.environ["SHOAL"]).variables
    done = subprocess.run(
        [sys.executable, "-c", program],
        env=variables,
        cwd=user.home,
        capture_output=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    assert done.stdout == b"45\n", done.stderr.decode()
    assert f"{folder}/t/_delta_log/{0:020}.json" in s3.keys(folder)
