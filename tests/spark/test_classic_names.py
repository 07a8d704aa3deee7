"""Aggregates have the names and the types that programs for classic Spark expect."""

import sys
from pathlib import Path
from typing import Any

from server import owner

PROGRAM = """
from pyspark.sql import SparkSession
rows = SparkSession.builder.getOrCreate().range(3)
assert rows.agg({"id": "mean"}).columns == ["mean(id)"] and rows.toJSON().columns == ["value"]
rows.sparkSession.sparkContext.setLogLevel("WARN")
print(*rows.agg({"id": "mean"}).columns, *rows.groupBy().agg({"id": "mean", "*": "count"}).columns)
"""


def test_the_mean_of_a_dict_is_named_avg_once_a_program_is_classic(tmp_path: Path) -> None:
    assert owner(tmp_path).run("spark", "--", sys.executable, "-c", PROGRAM).split() == [
        "avg(id)",
        "avg(id)",
        "count(1)",
    ]


def test_a_grouping_id_is_never_null(spark: Any) -> None:
    assert not spark.sql("SELECT grouping_id() FROM range(3) GROUP BY ROLLUP (id)").schema[0].nullable
