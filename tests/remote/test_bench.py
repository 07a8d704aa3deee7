"""`shoal bench remote`: what it prints. No test claims a speed."""

from __future__ import annotations

import json
import statistics
import sys

import pytest
from harness import Shoal
from servers import installed


@pytest.mark.slow
def test_first_runs_fetch_data_and_second_ones_do_not(shoal: Shoal) -> None:
    options = ["--sf", "0.002", "--queries", "6,9,13", "--runs", "2", "--python", sys.executable, "--json"]
    report = json.loads(shoal.given(PYTHONPATH=str(installed("httpfs"))).run("bench", "remote", *options))
    assert [row["query"] for row in report["queries"]] == [6, 9, 13]
    for row in [*report["queries"], report["all"]]:
        assert row["equal"]
        assert row["first"]["bytes"] > 0 and row["duckdb"]["bytes"] > 0 and row["second"]["bytes"] == 0
        assert row["first_ratio"] == pytest.approx(row["first"]["seconds"] / row["duckdb"]["seconds"])
        assert row["second_ratio"] == pytest.approx(row["second"]["seconds"] / row["stored_seconds"])
    for run in ["first", "second"]:
        mean = statistics.geometric_mean(row[f"{run}_ratio"] for row in report["queries"])
        assert report[f"{run}_geometric_mean"] == pytest.approx(mean)
