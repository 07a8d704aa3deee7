"""Which plans read a cache, and which writes empty it."""

# mypy: allow-untyped-defs, allow-untyped-calls

from __future__ import annotations

import pytest
from pyspark.sql import functions as F


def put(path, text):
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)


def read(spark, path):
    return spark.read.schema("n int").csv(str(path))


def values(frame):
    return sorted(row[0] for row in frame.collect())


def test_a_cached_glob_stands_for_what_it_has_matched(spark, tmp_path):
    put(tmp_path / "mon/a", "1")
    days = read(spark, tmp_path / "*").cache()
    assert values(days) == [1]
    put(tmp_path / "tue/a", "2")
    assert values(read(spark, tmp_path / "*")) == [1, 2]
    spark.range(5, 6).write.mode("append").csv(f"{tmp_path}/tue/../mon")
    assert values(days) == [1, 5] and days.storageLevel.useMemory


def test_a_write_that_is_skipped_empties_no_cache(spark, tmp_path):
    put(tmp_path / "a", "1")
    kept = read(spark, tmp_path).cache()
    assert values(kept) == [1]
    put(tmp_path / "b", "2")
    spark.range(1).write.mode("ignore").csv(str(tmp_path))
    assert values(kept) == [1]


def test_neither_a_hint_nor_a_filter_past_another_cache_loses_cached_rows(spark, tmp_path):
    put(tmp_path / "a", "1")
    small = read(spark, tmp_path)
    assert values(F.broadcast(small).cache()) == [1]
    (tmp_path / "a").unlink()
    narrow = spark.range(3).withColumn("k", F.col("id") * 2).select("id").cache()
    assert values(narrow.filter("k = 4").union(small)) == [1, 2]


def test_folders_of_timestamps_refuse_another_time_zone(spark, tmp_path):
    writer = spark.sql("SELECT 1 AS a, timestamp'2020-01-01' AS t").write.mode("append").partitionBy("t")
    writer.csv(str(tmp_path))
    with pytest.raises(Exception, match="the option timeZone"):
        writer.option("timeZone", "Asia/Tokyo").csv(str(tmp_path))
    with pytest.raises(Exception, match="the option timeZone"):
        spark.read.option("timeZone", "Asia/Tokyo").csv(str(tmp_path)).collect()


def test_a_new_frame_in_another_time_zone_has_a_cache_of_its_own(spark):
    def hour():
        return spark.range(1).select(F.hour(F.timestamp_seconds("id")))

    utc = hour().cache()
    assert values(utc) == [0]
    spark.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
    assert values(hour()) == [9]
    tokyo = hour().cache()
    assert (values(utc), values(tokyo)) == ([0], [9])
    utc.unpersist()
    assert tokyo.storageLevel.useMemory
