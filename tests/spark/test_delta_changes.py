"""Changes of Delta tables where they meet a mesh, keys, caches, Python functions and Shoal's SQL."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest
from pyspark.errors import PySparkException
from server import Server, owner, session


def rows(frame: Any) -> list[tuple[Any, ...]]:
    return sorted(map(tuple, frame.collect()))


def test_a_merge_on_a_mesh_rewrites_only_the_files_that_it_changes(mesh: Server) -> None:
    with session(mesh.remote) as spark:
        spark.conf.set("spark.databricks.delta.properties.defaults.enableChangeDataFeed", "true")
        stock = spark.range(400).selectExpr("id", "id div 100 AS k", "0 AS n")
        stock.write.format("delta").partitionBy("k").saveAsTable("merged.t", path="places/t")
        spark.sql("VALUES (7, 0, 1), (400, 4, 2) AS v(id, k, n)").write.csv("places/news", header=True)
        spark.read.csv("places/news", header=True, inferSchema=True).createTempView("news")
        before = set(spark.table("merged.t").inputFiles())
        clauses = "WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
        assert rows(spark.sql(f"MERGE INTO merged.t USING news ON t.id = news.id {clauses}")) == [(2, 1, 0, 1)]
        assert len(before - set(spark.table("merged.t").inputFiles())) == 1
        assert rows(spark.sql("SELECT id, n FROM table_changes('merged.t', 1)")) == [(7, 0), (7, 1), (400, 2)]
        assert mesh.run("sql", "--format", "csv", "SELECT sum(n) AS n FROM merged.t").split() == ["n", "3"]


def test_a_name_lends_no_rights(mesh: Server) -> None:
    with session(mesh.remote) as spark:
        spark.range(2).write.format("delta").saveAsTable("lobby.t", path="vault/t")
        spark.sql("CREATE VIEW lobby.v AS SELECT id / 2 AS half FROM lobby.t")
        spark.sql("CREATE VIEW vault.v AS SELECT 'secret'")
    refused = ["TABLE lobby.v", "DESCRIBE HISTORY lobby.t", "DELETE FROM lobby.t", "VACUUM lobby.t"]
    refused += ["SHOW TBLPROPERTIES vault.t", "SHOW CREATE TABLE vault.v", "CREATE VIEW vault.w AS SELECT 1"]
    key = mesh.new_key("visitor", "--bucket", "lobby")
    with session(f"{mesh.remote.rstrip('/')}/;x-shoal={key}") as spark:
        for statement in refused:
            with pytest.raises(PySparkException, match="no access to the bucket 'vault'"):
                spark.sql(statement).collect()


def test_conditions_may_draw_call_python_and_have_subqueries(spark: Any, tmp_path: Path) -> None:
    table = f"delta.`{tmp_path}/t`"
    spark.sql(f"CREATE TABLE {table} AS SELECT id, 0L AS a, 0L AS b FROM range(200)")
    ((drawn,),) = rows(spark.sql(f"UPDATE {table} SET a = 1, b = 1 WHERE rand() < 0.5"))
    assert rows(spark.table(table).groupBy("a", "b").count()) == [(0, 0, 200 - drawn), (1, 1, drawn)]
    spark.udf.register("twice", lambda n: 2 * n, "long")
    spark.sql(f"DELETE FROM {table} WHERE id NOT IN (SELECT id FROM range(4))")
    spark.sql(f"DELETE FROM {table} t WHERE EXISTS (SELECT 1 FROM range(2) r WHERE r.id = t.id)")
    spark.sql(f"UPDATE {table} SET id = twice(id) + (SELECT max(id) FROM {table}) WHERE twice(id) > 4")
    assert rows(spark.table(table).select("id")) == [(2,), (9,)]


def test_a_cache_follows_the_changes_of_its_table(spark: Any, tmp_path: Path) -> None:
    spark.range(3).write.format("delta").saveAsTable("followed", path=str(tmp_path / "t"))
    cached = [spark.table("followed").cache(), spark.read.format("delta").load(str(tmp_path / "t")).cache()]
    steps = {"OPTIMIZE followed": 3, "DELETE FROM followed WHERE id = 1": 2, "RESTORE followed VERSION AS OF 0": 3}
    for statement, count in {**steps, "TRUNCATE TABLE followed": 0}.items():
        spark.sql(statement)
        assert [frame.count() for frame in cached] == [count, count], statement
    spark.sql("DROP TABLE followed")


CLASSIC = """
from delta import DeltaTable, configure_spark_with_delta_pip
from pyspark.errors import AnalysisException
from pyspark.sql import SparkSession

builder = SparkSession.builder.master("local[*]")
builder.config("spark.databricks.delta.retentionDurationCheck.enabled", False)
spark = configure_spark_with_delta_pip(builder).getOrCreate()
try:
    DeltaTable.forPath(spark, "t")
except AnalysisException:
    spark.range(3).write.format("delta").save("t")
assert DeltaTable.isDeltaTable(spark, "t") is True
table = DeltaTable.forPath(spark, "t")
table.delete("id = 0")
print(table.vacuum(0).count(), spark.catalog.createTable("named", "t", "delta").count())
"""


def test_a_classic_program_creates_the_table_that_it_does_not_find(tmp_path: Path) -> None:
    assert owner(tmp_path).run("spark", "--", sys.executable, "-c", CLASSIC).split() == ["0", "2"]
    assert len(list(tmp_path.glob("t/*.parquet"))) == 1
