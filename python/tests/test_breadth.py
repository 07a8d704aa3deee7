"""The benchmark of breadth finds its calls by itself, and gets DuckDB's answers. No test claims a speed."""

import json
import subprocess
import sys

from shoal._transport.process import command


def test_each_family_is_measured_and_compared() -> None:
    pattern = r"editdist3|kurtosis_pop|^joins FULL JOIN t.id|read t.parquet"
    options = ["--rows", "10000", "--runs", "1", "--python", sys.executable, "--queries", pattern, "--json"]
    report = json.loads(subprocess.check_output([command(), "bench", "breadth", *options]))
    queries = report["queries"]
    assert {its["family"] for its in queries} == {"scalars", "aggregates", "windows", "joins", "formats"}
    assert [its for its in queries if its["difference"] or len(its["mesh_seconds"]) != 2] == []
    assert "list_kurtosis" in report["missing_functions"]
