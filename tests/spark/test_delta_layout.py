# mypy: allow-untyped-defs, allow-untyped-calls
"""How the files of a table are laid out: `OPTIMIZE`, and the properties that tune files or choose a protocol."""

import json

import pyarrow.parquet as pq
import pytest
from pyspark.errors import PySparkException
from server import session


def last_commit(table, kind):
    lines = max((table / "_delta_log").glob("0*.json")).read_text().splitlines()
    return [action[kind] for action in map(json.loads, lines) if kind in action]


def test_zorder_puts_the_rows_of_the_chosen_partitions_on_the_curve(spark, tmp_path):
    grid = spark.range(32).selectExpr("id % 4 AS x", "string(id div 4 % 4) AS Y", "id div 16 AS p")
    grid.write.format("delta").partitionBy("p").save(str(tmp_path))
    spark.sql(f"OPTIMIZE '{tmp_path}' WHERE p / 2 = 0.5 ZORDER BY (x, y)")
    [added] = last_commit(tmp_path, "add")
    assert (added["partitionValues"], added["dataChange"]) == ({"p": "1"}, False)
    rows = pq.ParquetFile(tmp_path / added["path"]).read().to_pylist()
    assert " ".join(f"{row['x']}{row['Y']}" for row in rows) == "00 01 10 11 02 03 12 13 20 21 30 31 22 23 32 33"


def test_optimize_finds_partitions_of_any_value(spark, tmp_path, monkeypatch):
    monkeypatch.setenv("SPARK_CONNECT_MODE_ENABLED", "1")
    from delta.connect.tables import DeltaTable

    spark.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
    rows = spark.range(3).selectExpr("id", "timestamp_seconds(id * 3600) AS t", """if(id = 0, NULL, "o'x") AS k""")
    for _ in range(2):
        rows.write.format("delta").mode("append").partitionBy("t", "k").save(str(tmp_path))
    DeltaTable.forPath(spark, str(tmp_path)).optimize().where("hour(t) = 10 OR k IS NULL").executeCompaction()
    assert sorted(json.loads(it["stats"])["minValues"]["id"] for it in last_commit(tmp_path, "add")) == [0, 1]


def test_shoals_sql_has_the_clauses_of_optimize(mesh):
    mesh.sql("CREATE TABLE ordered.t AS SELECT * FROM (VALUES (2, 2), (1, 2), (2, 1), (1, 1)) AS v(a, b)")
    mesh.sql("OPTIMIZE ordered.t WHERE true ZORDER BY b, a")
    with session(mesh.remote) as spark:
        assert spark.table("ordered.t").collect() == [(1, 1), (2, 1), (1, 2), (2, 2)]
    assert "partition columns alone" in mesh.error("OPTIMIZE ordered.t WHERE a = 1")


def test_properties_are_obeyed_or_refused(spark, tmp_path):
    table = f"delta.`{tmp_path}`"

    def indexed(properties):
        spark.sql(f"ALTER TABLE {table} SET TBLPROPERTIES ({properties})")
        spark.sql(f"INSERT INTO {table} VALUES (1, 2, 3)")
        return list(json.loads(last_commit(tmp_path, "add")[0]["stats"])["minValues"])

    versions = "delta.minReaderVersion = 2, delta.minWriterVersion = 5"
    spark.sql(f"CREATE TABLE {table} (p INT, a INT, B INT) PARTITIONED BY (p) TBLPROPERTIES ({versions})")
    assert last_commit(tmp_path, "protocol") == [{"minReaderVersion": 2, "minWriterVersion": 5}]
    assert "delta.minWriterVersion" not in last_commit(tmp_path, "metaData")[0]["configuration"]
    assert indexed("delta.dataSkippingNumIndexedCols = 1") == ["a"]
    assert indexed("delta.dataSkippingStatsColumns = 'B', delta.targetFileSize = '1kb'") == ["B"]
    assert spark.sql(f"OPTIMIZE {table}").first().metrics.numFilesRemoved == 0
    for key in ["enableDeletionVectors", "tuneFileSizesForRewrites", "targetFileSize", "feature.rowTracking"]:
        with pytest.raises(PySparkException, match=key):
            indexed(f"delta.{key} = true")


def test_a_transaction_commits_a_protocol_that_is_its_only_change(server, tmp_path):
    change = f"ALTER TABLE '{tmp_path}' SET TBLPROPERTIES ('delta.minWriterVersion' = '3')"
    server.run("sql", "--local", f"CREATE TABLE '{tmp_path}' (a INT); BEGIN; {change}; COMMIT")
    assert last_commit(tmp_path, "protocol") == [{"minReaderVersion": 1, "minWriterVersion": 3}]
