"""Delta tables and the mesh's own names, for which Spark alone has no answers."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from pyspark.errors import PySparkException
from server import Server, session


@pytest.fixture
def on_mesh(mesh: Server) -> Iterator[Any]:
    with session(mesh.remote) as started:
        yield started


def rows(frame: Any) -> list[tuple[Any, ...]]:
    return sorted(map(tuple, frame.collect()))


def days(spark: Any, *values: tuple[str, int]) -> Any:
    return spark.createDataFrame(list(values), "day string, n int")


def test_a_table_keeps_its_versions_through_all_modes(spark: Any, tmp_path: Path) -> None:
    path = str(tmp_path / "t")

    def save(mode: str, frame: Any, **options: Any) -> list[tuple[Any, ...]]:
        frame.write.format("delta").mode(mode).options(**options).save(path)
        return rows(spark.read.format("delta").load(path))

    days(spark, ("a", 1), ("b", 2)).write.format("delta").partitionBy("day").save(path)
    with pytest.raises(PySparkException, match="PATH_ALREADY_EXISTS"):
        save("error", days(spark, ("c", 3)))
    assert save("ignore", days(spark, ("c", 3))) == [("a", 1), ("b", 2)]
    assert save("append", days(spark, ("c", 3)).select("n", "day")) == [("a", 1), ("b", 2), ("c", 3)]
    assert save("overwrite", days(spark, ("a", 4)), partitionOverwriteMode="dynamic") == [("a", 4), ("b", 2), ("c", 3)]
    assert save("overwrite", days(spark, ("d", 1)), replaceWhere="n < 4") == [("a", 4), ("d", 1)]
    with pytest.raises(PySparkException, match="does not match replaceWhere"):
        save("overwrite", days(spark, ("d", 9)), replaceWhere="n < 4")
    assert save("overwrite", spark.read.format("delta").load(path).where("n = 4")) == [("a", 4)]

    wider = days(spark, ("e", 5)).selectExpr("*", "'x' AS note")
    with pytest.raises(PySparkException, match="mergeSchema"):
        save("append", wider)
    assert save("append", wider, mergeSchema=True) == [("a", 4, None), ("e", 5, "x")]
    assert save("overwrite", spark.range(1), overwriteSchema=True) == [(0,)]

    assert rows(spark.read.format("delta").option("versionAsOf", 0).load(path)) == [("a", 1), ("b", 2)]
    with pytest.raises(PySparkException, match="Delta table"):
        spark.read.parquet(path).collect()


def test_write_to_creates_appends_and_replaces(spark: Any) -> None:
    with pytest.raises(PySparkException, match="TABLE_OR_VIEW_NOT_FOUND"):
        days(spark, ("a", 1)).writeTo("second_writer").append()
    days(spark, ("a", 1), ("b", 2)).writeTo("second_writer").using("delta").partitionedBy("day").create()
    days(spark, ("a", 3)).writeTo("second_writer").append()
    days(spark, ("b", 4)).writeTo("second_writer").overwritePartitions()
    assert rows(spark.table("second_writer")) == [("a", 1), ("a", 3), ("b", 4)]
    spark.range(1).writeTo("second_writer").createOrReplace()
    assert rows(spark.table("second_writer")) == [(0,)]
    spark.sql("DROP TABLE second_writer")


def test_a_dropped_table_is_kept_unless_it_is_purged(spark: Any, server: Server) -> None:
    for name in ["is_kept", "is_purged", "is_purged_too"]:
        spark.range(2).write.saveAsTable(name)
    spark.sql("DROP TABLE is_kept")
    spark.sql("DROP TABLE is_purged PURGE")
    spark.catalog.dropTable("is_purged_too", purge=True)
    dropped = server.run("sql", "--local", "SHOW DROPPED TABLES")
    assert "is_kept" in dropped
    assert "is_purged" not in dropped


def test_an_overwrite_may_read_its_folder_and_changes_nothing_if_it_fails(on_mesh: Any) -> None:
    days(on_mesh, ("a", 1), ("b c", 2)).write.partitionBy("day").csv("files/days", header=True)
    days(on_mesh, ("a", 3)).write.partitionBy("day").csv("files/days", header=True, mode="append")
    read = on_mesh.read.csv("files/days", header=True, inferSchema=True)
    with pytest.raises(PySparkException, match="DIVIDE_BY_ZERO"):
        read.selectExpr("1 / (n - 3) AS n").write.csv("files/days", mode="overwrite")
    assert rows(read) == [(1, "a"), (2, "b c"), (3, "a")]
    read.selectExpr("n / 2 AS n").write.csv("files/days", header=True, mode="overwrite")
    assert rows(on_mesh.read.csv("files/days", header=True, inferSchema=True)) == [(0.5,), (1.0,), (1.5,)]


def test_spark_and_sql_share_tables_views_and_sources(mesh: Server, on_mesh: Any) -> None:
    on_mesh.sql("CREATE DATABASE shared")
    days(on_mesh, ("a", 1), ("b", 2)).write.saveAsTable("shared.days")
    mesh.run("sql", "CREATE VIEW shared.halves AS SELECT day, n * 10 / 4 AS n FROM shared.days")
    mesh.run("sql", "CREATE SOURCE shared.events (n BIGINT); INSERT INTO shared.events VALUES (2)")
    assert rows(on_mesh.table("shared.halves")) == [("a", 2), ("b", 5)]
    assert rows(on_mesh.table("shared.events").join(on_mesh.table("shared.halves"), "n")) == [(2, "a")]


def test_spark_obeys_the_keys_of_a_table(mesh: Server, on_mesh: Any) -> None:
    mesh.run("sql", "CREATE TABLE keyed.days (day VARCHAR PRIMARY KEY, n INT)")
    days(on_mesh, ("a", 1), ("b", 2)).write.insertInto("keyed.days")
    twice = days(on_mesh, ("a", 3), ("a", 4))
    with pytest.raises(PySparkException, match="days_pkey"):
        days(on_mesh, ("a", 3)).write.saveAsTable("keyed.days", mode="append")
    with pytest.raises(PySparkException, match="days_pkey"):
        twice.write.format("delta").save("keyed/days", mode="overwrite")
    with pytest.raises(PySparkException, match="days_pkey"):
        on_mesh.sql("UPDATE keyed.days SET day = 'c'")
    assert rows(on_mesh.table("keyed.days")) == [("a", 1), ("b", 2)]


def test_sparks_functions_run_in_stages(on_mesh: Any, capsys: pytest.CaptureFixture[str]) -> None:
    days(on_mesh, ("a", 1)).write.csv("files/staged", header=True)
    frame = on_mesh.read.csv("files/staged", header=True, inferSchema=True)
    frame = frame.groupBy("day").agg({"n": "collect_list"}).toDF("day", "list")
    frame = frame.selectExpr("concat(day, '!')", "transform(list, n -> n / 2)", "ntile(2) OVER (ORDER BY day)")
    frame.explain()
    plan = capsys.readouterr().out
    assert "RecordScanExec" in plan and "the whole query" not in plan
    assert rows(frame) == [("a!", [0.5], 1)]


def test_no_overwrite_takes_rows_that_it_does_not_name(spark: Any, tmp_path: Path) -> None:
    path = str(tmp_path / "t")
    days(spark, ("a", 1), ("b", 2)).write.format("delta").partitionBy("day").save(path)
    writer = days(spark, ("a", 3)).write.format("delta").partitionBy("day").mode("overwrite")
    with pytest.raises(PySparkException, match="DELTA_OVERWRITE_SCHEMA_WITH_DYNAMIC_PARTITION_OVERWRITE"):
        writer.options(partitionOverwriteMode="dynamic", overwriteSchema=True).save(path)
    for folder in (str(tmp_path), f"{path}/day=a"):
        with pytest.raises(PySparkException, match="plain files"):
            spark.range(1).write.mode("overwrite").parquet(folder)
    assert rows(spark.read.format("delta").load(path)) == [("a", 1), ("b", 2)]


def test_a_drop_takes_only_tables_that_were_created_by_name(on_mesh: Any) -> None:
    on_mesh.range(2).write.saveAsTable("mixed.named")
    on_mesh.range(3).write.format("delta").save("mixed/saved")
    for statement in ("DROP TABLE IF EXISTS mixed.saved", "DROP DATABASE mixed CASCADE"):
        with pytest.raises(PySparkException, match="not created by that name"):
            on_mesh.sql(statement)
    assert (on_mesh.table("mixed.named").count(), on_mesh.table("mixed.saved").count()) == (2, 3)
    on_mesh.sql("DROP TABLE mixed.named")
    assert not on_mesh.catalog.tableExists("mixed.named")


def test_alter_table_renames_a_table_and_changes_its_columns(on_mesh: Any) -> None:
    on_mesh.sql("CREATE DATABASE altered")
    days(on_mesh, ("a", 1)).write.saveAsTable("altered.old")
    on_mesh.sql("ALTER TABLE altered.old RENAME TO new")
    added = "f float, at timestamp COMMENT 'it\\'s', s array<struct<m: map<string, binary>>>"
    for change in ('RENAME COLUMN n TO `a "b"`', "DROP COLUMN day", f"ADD COLUMNS ({added})"):
        on_mesh.sql(f"ALTER TABLE altered.new {change}")
    table = on_mesh.table("altered.new")
    types = [('a "b"', "int"), ("f", "float"), ("at", "timestamp"), ("s", "array<struct<m:map<string,binary>>>")]
    assert (table.dtypes, rows(table)) == (types, [(1, None, None, None)])
    with pytest.raises(PySparkException, match="TABLE_OR_VIEW_NOT_FOUND"):
        on_mesh.sql("ALTER TABLE altered.old DROP COLUMN n")
    on_mesh.sql("DROP DATABASE altered CASCADE")
