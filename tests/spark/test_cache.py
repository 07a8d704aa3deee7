"""Caches, listings and partitions, beyond what cases/cache.txt and cases/partitions.txt have recorded."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from harness import wait
from pyspark.sql import functions as F
from server import Server, owner, session

ROWS = 150_000


def drawn(spark: Any) -> Any:
    return spark.range(0, ROWS, 1, 3).withColumn("key", F.expr("uuid()"))


def digest(frame: Any) -> Any:
    """Depends on each row, its partition and its position."""
    placed = frame.select(F.hash("*", F.monotonically_increasing_id()).alias("h"), F.spark_partition_id().alias("p"))
    return tuple(placed.agg(F.count("h"), F.max("p"), F.sum("h")).first())


def kept_files(mesh: Server) -> int:
    return mesh.attempt("ls", "_shoal-pending/").stdout.count(b".arrows")


def wait_for_files(mesh: Server, count: int) -> None:
    wait(f"{count} files", lambda: kept_files(mesh) == count)


def test_large_rows_stay_in_files_until_nothing_uses_them(mesh: Server) -> None:
    with session(mesh.remote) as spark:
        cached = drawn(spark).repartition(5, "key").cache()
        assert kept_files(mesh) == 0
        first = digest(cached)
        assert (first[:2], digest(cached), kept_files(mesh)) == ((ROWS, 4), first, 5)
        checkpoint = cached.localCheckpoint()
        cached.unpersist()
        wait_for_files(mesh, 5)
        assert digest(checkpoint) == first != digest(cached)
    wait_for_files(mesh, 0)


def test_a_large_cache_keeps_its_order_and_leaves_the_working_directory_alone(spark: Any, server: Server) -> None:
    ordered = drawn(spark).localCheckpoint().orderBy("key").cache()
    keys = ordered.toArrow()["key"].to_pylist()
    assert len(set(keys)) == ROWS and keys == sorted(keys)
    assert digest(ordered)[1] > 0
    assert [row.key for row in ordered.head(2)] == keys[:2]
    firsts = ordered.groupBy(F.col("id") % 7).agg(F.first("key") == F.min("key"))
    assert [row[1] for row in firsts.collect()] == [True] * 7
    assert not (server.home / "_shoal-pending").exists()


def test_a_key_that_may_not_write_caches_outside_the_common_folder(mesh: Server) -> None:
    with session(f"{mesh.remote}/;x-shoal={mesh.new_key('caching-reader', '--read-only')}") as spark:
        cached = drawn(spark).cache()
        assert digest(cached) == digest(cached)
        assert kept_files(mesh) == 0


def test_no_bucket_gets_the_cached_rows_of_another(mesh: Server) -> None:
    key = mesh.new_key("caching-writer", "--bucket", "open", "--bucket", "secret")
    with session(f"{mesh.remote}/;x-shoal={key}") as spark:
        cached = drawn(spark).cache()
        assert digest(cached) == digest(cached)
        assert b".arrows" not in mesh.attempt("ls", "open/_shoal-pending/").stdout


def test_a_loop_may_stack_empty_caches(spark: Any) -> None:
    frame = spark.range(1)
    for _ in range(20):
        frame = frame.select((frame.id + 1).alias("id")).cache()
    assert frame.first().id == 20


CLASSIC = """
import pathlib
from pyspark.sql import SparkSession

spark = SparkSession.builder.master("local").getOrCreate()
pathlib.Path("early-1.csv").write_text("1")
early = spark.read.schema("n int").csv("early-*.csv")
pathlib.Path("early-2.csv").write_text("2")
early.createTempView("t")
frames = [spark.table("t")]
for _ in range(2):
    frames.append(spark.sql("SELECT n * 10 AS n FROM t"))
    frames[-1].createOrReplaceTempView("t")
spark.catalog.dropTempView("t")
print([[row.n for row in frame.collect()] for frame in frames], spark.conf.get("spark.sql.session.timeZone"))
"""


def test_a_classic_data_frame_keeps_the_files_and_views_that_it_was_made_of(tmp_path: Path) -> None:
    printed = owner(tmp_path, TZ="Asia/Tokyo").run("spark", "--", sys.executable, "-c", CLASSIC)
    assert printed == "[[1], [10], [100]] Asia/Tokyo\n"


def test_a_limit_changes_no_partition_of_the_rows_before_it(spark: Any) -> None:
    placed = spark.range(0, 6, 1, 3).select(F.spark_partition_id(), F.monotonically_increasing_id(), F.rand(1))
    assert placed.head(5) == placed.coalesce(1).collect()[:5] == placed.collect()[:5]
