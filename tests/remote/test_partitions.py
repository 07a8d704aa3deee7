"""A filter on partition folders leaves files unopened, and changes no answer."""

from __future__ import annotations

import pyarrow
import pytest
from faulty_proxy import FaultyProxy
from harness import Shoal
from servers import Minio
from trips import encode


@pytest.mark.slow
def test_skipped_partitions_change_no_answer(shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    files = {"09": {"n": [1], "old": [7]}, "10": {"n": [2]}, "11": {"n": [4]}, "12": {"n": [8]}}
    for month, columns in files.items():
        content = encode(pyarrow.table(columns), "parquet")
        s3.put(f"{folder}/month={month}/a.parquet", content)
        (shoal.home / "t" / f"month={month}").mkdir(parents=True)
        (shoal.home / "t" / f"month={month}" / "a.parquet").write_bytes(content)
    every = set(files)
    for query, opened in [
        ("SELECT month, n FROM '{t}' WHERE month = '11'", {"11"}),
        ("SELECT sum(n) FROM '{t}' WHERE month > '10'", {"10", "11", "12"}),
        ("SELECT count(*) FROM '{t}' WHERE month = 'none'", {"12"}),
        ("SELECT n, old FROM '{t}' WHERE month = '11'", every),
        ("SELECT sum(n) FROM '{t}' WHERE month = '11' OR n = 1", every),
        ("SELECT n, (SELECT sum(n) FROM '{t}') FROM '{t}' WHERE month = '11'", every),
        ("WITH c AS MATERIALIZED (FROM '{t}') SELECT sum(c.n) FROM c, '{t}' t WHERE t.month = '11'", every),
        ("SELECT sum(a.n + b.n) FROM '{t}' a, '{t}' b WHERE a.month = '10' AND b.month = '11'", {"10", "11"}),
    ]:
        proxy.reset()
        assert shoal.rows(query.format(t=f"{s3.url(folder)}/")) == shoal.rows(query.format(t="t/")), query
        assert {request.path.split("/")[3][-2:] for request in proxy.reads()} == opened, query


def test_a_filter_changes_no_inferred_type(shoal: Shoal, s3: Minio, folder: str) -> None:
    s3.put(f"{folder}/p=1/a.csv", b"c\n1.10\n9\n10\n")
    s3.put(f"{folder}/p=2/a.csv", b"c\nabc\n")
    assert shoal.rows(f"SELECT max(c) FROM '{s3.url(folder)}/*/*.csv' WHERE p = 1") == [("9",)]


def test_copy_keeps_each_partition_value_or_refuses_it(shoal: Shoal, s3: Minio, folder: str) -> None:
    url = f"{s3.url(folder)}/"
    assert "too long" in shoal.error(f"COPY (SELECT 1 AS id, repeat('x', 300) AS p) TO '{url}' (PARTITION_BY (p))")
    shoal.sql(f"COPY (FROM (VALUES (1, ''), (2, 'a b')) t(id, p)) TO '{url}' (PARTITION_BY (p))")
    assert shoal.rows(f"SELECT id, p FROM '{url}' ORDER BY id") == [(1, ""), (2, "a b")]
