"""A view keeps the ANSI mode and the time zone in which it was made."""

# mypy: allow-untyped-defs, allow-untyped-calls
from __future__ import annotations

QUERY = "SELECT 1 / id AS x, hour(timestamp_seconds(id)) AS h FROM range(1)"


def switch(spark, is_ansi, zone):
    spark.conf.set("spark.sql.ansi.enabled", is_ansi)
    spark.conf.set("spark.sql.session.timeZone", zone)


def test_each_kind_of_view_keeps_its_settings(spark):
    switch(spark, False, "Asia/Tokyo")
    spark.sql(f"CREATE TEMP VIEW of_sql AS {QUERY}")
    spark.sql(f"CREATE VIEW made_in_tokyo AS {QUERY}")
    spark.sql(QUERY).createTempView("of_frame")
    spark.sql(f"{QUERY} WHERE id < 5").cache().createTempView("cached")
    switch(spark, True, "UTC")
    for view in ["of_sql", "made_in_tokyo", "of_frame", "cached"]:
        assert spark.sql(f"SELECT *, hour(timestamp_seconds(0)) FROM {view}").collect() == [(None, 9, 0)], view
    assert spark.catalog.isCached("cached")
    spark.sql("DROP VIEW made_in_tokyo")


def test_a_view_within_another_keeps_its_own(spark):
    switch(spark, False, "Asia/Tokyo")
    spark.sql(f"CREATE TEMP VIEW within AS {QUERY}")
    switch(spark, True, "UTC")
    spark.sql("CREATE TEMP VIEW around AS SELECT *, hour(timestamp_seconds(0)) AS here FROM within")
    switch(spark, False, "Asia/Tokyo")
    assert spark.table("around").collect() == [(None, 9, 0)]
