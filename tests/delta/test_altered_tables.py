"""Apache Spark reads a table and its change feed after each kind of ALTER."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Shoal
from pyspark.sql import SparkSession

MAPPED = "SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name')"
ALTERATIONS = [
    ["ADD COLUMN note VARCHAR"],
    ["ADD COLUMN at TIMESTAMP", "ALTER COLUMN id SET NOT NULL"],
    ["RENAME COLUMN amount TO total"],
    ["DROP COLUMN amount"],
    ["ALTER COLUMN amount TYPE BIGINT"],
    ["ALTER COLUMN amount TYPE VARCHAR USING amount || ' kg'"],
    ["ALTER COLUMN id SET NOT NULL", "ALTER COLUMN id DROP NOT NULL"],
    ["ALTER COLUMN amount SET DEFAULT 7", "ALTER COLUMN amount COMMENT 'in cents'"],
    ["ADD CONSTRAINT positive CHECK (id > 0)"],
    ["SET TBLPROPERTIES ('team' = 'sales')", "UNSET TBLPROPERTIES ('team')"],
    [MAPPED, "RENAME COLUMN amount TO total"],
    [MAPPED, "DROP COLUMN amount"],
    ["RENAME TO moved"],
]


@pytest.fixture(scope="module")
def spark(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    settings = {
        "spark.master": "local[1]",
        "spark.driver.extraClassPath": os.environ["DELTA_JARS"] + "/*",
        "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        "spark.ui.enabled": "false",
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        "spark.sql.warehouse.dir": str(tmp_path_factory.mktemp("warehouse")),
        "spark.databricks.delta.snapshotPartitions": "1",
    }
    session = SparkSession.builder.config(map=settings).getOrCreate()
    yield session
    session.stop()


@pytest.mark.parametrize("changes", ALTERATIONS, ids=", ".join)
def test_spark_reads_the_table_and_its_feed(changes: list[str], spark: Any, tmp_path: Path) -> None:
    shoal, name = (
        Shoal(tmp_path, {}),
        "moved" if changes == ["RENAME TO moved"] else "t",
    )
    feed = "TBLPROPERTIES ('delta.enableChangeDataFeed' = 'true')"
    script = [
        f"CREATE TABLE shop.t (id INT, amount INT, day INT) PARTITIONED BY (day) {feed}",
        "INSERT INTO shop.t VALUES (1, 10, 1), (2, 20, 1), (3, 30, 2)",
        *(f"ALTER TABLE shop.t {change}" for change in changes),
    ]
    shoal.run("sql", ";".join(script))
    before, altered = shoal.rows(f"FROM shop.{name}"), len(script) - 1
    shoal.run(
        "sql",
        f"UPDATE shop.{name} SET id = 9 WHERE id = 1; DELETE FROM shop.{name} WHERE id = 3",
    )
    after, folder = shoal.rows(f"FROM shop.{name}"), str(tmp_path / "shop" / name)
    assert Counter(map(tuple, spark.read.load(folder, "delta").collect())) == Counter(after)

    rows = Counter(before)
    for *row, kind, _, _ in spark.read.load(
        folder, "delta", readChangeFeed=True, startingVersion=altered + 1
    ).collect():
        rows[tuple(row)] += 1 if kind in ("insert", "update_postimage") else -1
    assert rows == Counter(after)
