"""What a streaming query does when its checkpoint, its input or its table has changed between two runs."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
from pyspark.errors import AnalysisException, StreamingQueryException
from test_streaming import column, finish, numbers, put


def store(frame: Any, folder: Path, checkpoint: str = "checkpoint", form: str = "delta", mode: str = "append") -> Any:
    finish(frame.writeStream.format(form).outputMode(mode), folder / checkpoint, f"{folder}/out")
    return column(frame.sparkSession.read.load(f"{folder}/out", form))


def test_a_state_in_another_order_or_without_its_files_is_refused(spark: Any, tmp_path: Path) -> None:
    put(tmp_path, 3)
    rows, sums = numbers(spark, tmp_path), ["sum(n) AS n", "sum(n * n) AS squares"]
    assert store(rows.selectExpr(*sums), tmp_path, mode="complete") == [3]
    with pytest.raises(AnalysisException, match="has the order"):
        store(rows.selectExpr(*reversed(sums)), tmp_path, mode="complete")
    next(tmp_path.glob("checkpoint/**/*.parquet")).unlink()
    with pytest.raises(AnalysisException, match="has lost files of its state"):
        store(rows.selectExpr(*sums), tmp_path, mode="complete")


def test_a_checkpoint_that_is_older_than_its_table_is_refused(spark: Any, tmp_path: Path) -> None:
    put(tmp_path, 1)
    store(rows := numbers(spark, tmp_path), tmp_path)
    shutil.copytree(tmp_path / "checkpoint", tmp_path / "backup")
    put(tmp_path, 2)
    assert store(rows, tmp_path) == [1, 2]
    with pytest.raises(AnalysisException, match="the table has batch 1"):
        store(rows, tmp_path, "backup")


def test_a_query_goes_on_once_a_bad_file_is_deleted(spark: Any, tmp_path: Path) -> None:
    put(tmp_path, 0, 2)
    rows = numbers(spark, tmp_path).selectExpr("12 div n AS n")
    with pytest.raises(StreamingQueryException, match="DIVIDE_BY_ZERO"):
        store(rows, tmp_path)
    (tmp_path / "in/000.csv").unlink()
    assert store(rows, tmp_path) == [6]
    (tmp_path / "in/000.csv").write_text("3\n")
    assert store(rows, tmp_path) == [4, 6]


@pytest.mark.parametrize(("form", "checkpoint"), [("delta", "out"), ("delta", "out/checkpoint"), ("parquet", "out")])
def test_a_checkpoint_may_lie_in_the_output(spark: Any, tmp_path: Path, form: str, checkpoint: str) -> None:
    for number in range(2):
        put(tmp_path, number)
        assert store(numbers(spark, tmp_path), tmp_path, checkpoint, form) == list(range(number + 1))


@pytest.mark.parametrize("form", ["delta", "parquet"])
def test_a_table_with_a_location_is_a_source(spark: Any, tmp_path: Path, form: str) -> None:
    name = f"located_{form}"
    spark.sql(f"CREATE TABLE {name} (n INT) USING {form} LOCATION '{tmp_path}/in'")
    for number in range(2):
        spark.sql(f"INSERT INTO {name} VALUES ({number})")
        assert store(spark.readStream.table(name).select(f"{name}.n"), tmp_path) == list(range(number + 1))
    spark.sql(f"DROP TABLE {name}")
