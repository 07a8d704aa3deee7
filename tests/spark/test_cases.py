"""Shoal gives the answers that Apache Spark has given."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from cases import FOLDER, differences
from server import Server


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.txt")), ids=lambda path: path.stem)
def test_answers_are_those_of_spark(path: Path, server: Server) -> None:
    found = differences(path, server.remote)
    assert not found, "\n\n".join(found)


def test_many_distinct_pairs_are_counted_within_the_memory_of_a_task(spark: Any) -> None:
    counts = spark.range(60_000).selectExpr("count(DISTINCT id % 30000, id % 2)", "count(DISTINCT id % 7)")
    assert tuple(counts.first()) == (30_000, 7)
