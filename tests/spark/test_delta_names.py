# mypy: allow-untyped-defs, allow-untyped-calls
"""The names that Spark defines: how Shoal's SQL reads them, and what they may do to the files behind them."""

import pytest
from pyspark.errors import PySparkException
from server import session


def run(spark, *statements):
    return [spark.sql(it) for it in statements][-1].collect()


def test_shoals_sql_reads_sparks_views_with_their_meaning_and_the_readers_rights(mesh):
    with session(mesh.remote) as spark:
        spark.range(2).selectExpr("id", "id AS p").write.partitionBy("p").saveAsTable("mixed.f", "csv", path="safe/f")
        mesh.sql("CREATE VIEW mixed.lower AS SELECT id + p AS n FROM mixed.f")
        query = "SELECT n, 1 / n AS Part, hour(timestamp_seconds(n)) AS h FROM mixed.lower"
        run(spark, "SET TIME ZONE '+09:00'", "SET spark.sql.ansi.enabled = false", f"CREATE VIEW mixed.v AS {query}")
    assert mesh.sql("SELECT n, part, v.h FROM mixed.v ORDER BY n").split()[1:] == ["0,,9", "2,0.5,9"]
    columns = "SELECT column_name FROM information_schema.columns WHERE table_schema = 'mixed' AND table_name = 'v'"
    assert mesh.sql(columns).split()[1:] == ["n", "Part", "h"]
    assert "would read itself" in mesh.error("CREATE OR REPLACE VIEW mixed.lower AS SELECT n FROM mixed.v")
    assert "which Spark has defined" in mesh.error("CREATE MATERIALIZED VIEW mixed.kept AS FROM mixed.v")
    remote = f"{mesh.remote.rstrip('/')}/;x-shoal={mesh.new_key('mixer', '--bucket', 'mixed')}"
    with session(remote) as spark:
        spark.sql("CREATE TABLE mixed.own (line STRING) USING hive")
        for statement in [
            "TABLE mixed.lower",
            "LOAD DATA LOCAL INPATH 'safe/f/p=0' INTO TABLE mixed.own",
            "INSERT OVERWRITE mixed.f VALUES (1, 1)",
            "CREATE TABLE mixed.g USING csv LOCATION 'safe/f'",
        ]:
            with pytest.raises(PySparkException, match="'safe'"):
                run(spark, statement)


@pytest.mark.slow
def test_views_that_a_rename_has_made_a_cycle_are_refused(mesh):
    with session(mesh.remote) as spark:
        run(spark, "CREATE VIEW ring.a AS SELECT 1 AS n", "CREATE VIEW ring.b AS TABLE ring.a", "DROP VIEW ring.a")
        run(spark, "ALTER VIEW ring.b RENAME TO ring.a")
        assert "reads itself" in mesh.error("FROM ring.a")
        run(spark, "DROP VIEW ring.a")


def test_a_rename_moves_no_files_that_were_saved_by_their_path(spark):
    spark.sql("CREATE TABLE pinned.t USING delta LOCATION 'pinned/t' AS SELECT 1 AS n")
    with pytest.raises(PySparkException, match="rename it in shoal sql"):
        spark.sql("ALTER TABLE pinned.t RENAME TO u")
    assert run(spark, "SELECT * FROM delta.`pinned/t`") == [(1,)]


def test_a_location_gets_hives_text_and_keeps_its_partitions(spark, tmp_path):
    (tmp_path / "in").write_text('1|"x\n\\N|\n')
    layout = "PARTITIONED BY (p INT) ROW FORMAT DELIMITED FIELDS TERMINATED BY '|' STORED AS TEXTFILE"
    spark.sql(f"CREATE EXTERNAL TABLE hived.t (a INT, b STRING) {layout} LOCATION '{tmp_path}/t'")
    for value in [1, 2, 2]:
        spark.sql(f"LOAD DATA LOCAL INPATH '{tmp_path}/in' OVERWRITE INTO TABLE hived.t PARTITION (P = {value})")
    for statement in ["ALTER TABLE hived.t DROP PARTITION (p = 1)", "LOAD DATA INPATH 'in' INTO TABLE hived.t"]:
        with pytest.raises(PySparkException, match="UNSUPPORTED_FEATURE"):
            spark.sql(statement)
    assert [file.read_text() for file in tmp_path.glob("t/p=*/part*")] == ['1|"x\n\\N|\n'] * 2
    assert run(spark, "SELECT * FROM hived.t WHERE p = 1") == [(1, '"x', 1), (None, "", 1)]


def test_a_view_keeps_the_comments_of_its_columns(spark):
    run(spark, "CREATE TABLE noted.t (a INT COMMENT 'why') USING delta", "CREATE VIEW noted.v AS TABLE noted.t")
    assert run(spark, "DESCRIBE noted.v") == [("a", "int", "why")]


def test_alter_view_changes_no_table(spark):
    spark.sql("CREATE TABLE unviewed.t AS SELECT 1 AS n")
    for change, said in [("RENAME TO u", "EXPECT_VIEW_NOT_TABLE"), ("ADD COLUMN m INT", "it can rename a view")]:
        with pytest.raises(PySparkException, match=said):
            spark.sql(f"ALTER VIEW unviewed.t {change}")
    assert run(spark, "TABLE unviewed.t") == [(1,)]
