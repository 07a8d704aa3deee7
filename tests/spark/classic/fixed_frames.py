"""A classic DataFrame means what it meant when it was made, and paths start where its session was made."""

# mypy: allow-untyped-defs, allow-untyped-calls
import os

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

os.makedirs("out")
os.makedirs("project")
with open("out/report.txt", "w") as report:
    report.write("of another job")
os.chdir("project")

from pyspark.sql import SparkSession, functions as F  # noqa: I001
from delta import DeltaTable

spark = SparkSession.builder.master("local[2]").getOrCreate()


def rows(frame):
    return sorted(map(tuple, frame.collect()))


keyed = spark.range(3).withColumn("key", F.expr("uuid()"))
keyed.write.mode("overwrite").parquet("out")
assert os.path.exists("../out/report.txt") and os.path.exists("out/_SUCCESS")
assert rows(spark.read.parquet("out")) == rows(spark.sql("SELECT * FROM parquet.`out`")) == rows(keyed)
assert keyed.union(spark.range(3).withColumn("key", F.expr("uuid()"))).select("key").distinct().count() == 6

for database in "staging", "live":
    spark.sql(f"CREATE DATABASE {database}")
    spark.sql(f"CREATE TABLE {database}.orders USING delta AS SELECT '{database}' AS origin")
spark.sql("USE staging")
earlier = [spark.table("orders"), spark.sql("SELECT * FROM orders")]
spark.catalog.setCurrentDatabase("live")
assert [rows(frame) for frame in [*earlier, spark.table("orders")]] == [[("staging",)], [("staging",)], [("live",)]]

frame = spark.range(1)
for step in 1, 2:
    frame = frame.withColumn(f"plus{step}", F.udf(lambda n: n + step, "long")("id"))  # noqa: B023
assert rows(frame) == [(0, 1, 2)]

assert not hasattr(frame, "rebate")
for attempt in lambda: frame["rebate"], lambda: frame.select("rebate"):
    with pytest.raises(Exception, match="UNRESOLVED_COLUMN"):
        attempt()
with pytest.raises(TypeError, match="can not accept"):
    spark.createDataFrame([(1.9,)], "price int")

for name, place in ("sales", ""), ("outside", "LOCATION 'lake/sales'"):
    spark.sql(f"CREATE TABLE {name} (n INT) PARTITIONED BY (day STRING) STORED AS PARQUET {place}")
    spark.sql(f"INSERT INTO {name} VALUES (1, 'mon'), (2, 'tue')")
    spark.sql(f"INSERT OVERWRITE TABLE {name} PARTITION (day) SELECT 9, 'tue'")
    assert rows(spark.table(name)) == [(1, "mon"), (9, "tue")]
assert os.path.isdir("lake/sales/day=mon")
spark.conf.set("spark.sql.sources.partitionOverwriteMode", "dynamic")
spark.sql("INSERT OVERWRITE sales PARTITION (day = 'mon') SELECT 7 WHERE false")
assert rows(spark.table("sales")) == [(9, "tue")]

days = spark.createDataFrame([(1, "mon"), (2, "tue"), (3, "tue")], "n int, day string")
days.coalesce(1).write.format("delta").partitionBy("day").save("days")
monday = [name for name in spark.read.format("delta").load("days").inputFiles() if "day=mon" in name]
days.where("n = 3").write.format("delta").mode("overwrite").option("replaceWhere", "n >= 3").save("days")
assert set(monday) < set(spark.read.format("delta").load("days").inputFiles())
assert rows(spark.read.format("delta").load("days")) == rows(days)

spark.conf.set("spark.sql.sources.partitionOverwriteMode", "static")
spark.sql("TRUNCATE TABLE sales")
assert rows(spark.table("sales")) == []
for name, place in ("own", ""), ("own_outside", "COMMENT 'daily values' LOCATION 'lake/own'"):
    options = "OPTIONS (partitionOverwriteMode 'dynamic') PARTITIONED BY (day)"
    spark.sql(f"-- nightly\nCREATE TABLE {name} (n INT, day STRING) USING parquet {options} {place}")
    spark.sql(f"INSERT INTO {name} VALUES (1, 'mon'), (2, 'tue')")
    spark.sql(f"INSERT OVERWRITE {name} PARTITION (day) SELECT 9, 'tue'")
    assert rows(spark.table(name)) == [(1, "mon"), (9, "tue")]
for clause, refusal in ("day = 2026-01-05", "PARSE_SYNTAX_ERROR"), ("n = 1", "NON_PARTITION_COLUMN"):
    with pytest.raises(Exception, match=refusal):
        spark.sql(f"INSERT OVERWRITE own PARTITION ({clause}) SELECT 5")
assert rows(spark.sql("SELECT delta.`n` FROM (SELECT 1 AS n) delta")) == [(1,)]
assert len(rows(spark.sql("DESCRIBE HISTORY 'days'").select("version"))) == 2

converted = DeltaTable.convertToDelta(spark, "parquet.`lake/own`", "day STRING")
converted.delete("day = 'mon'")
assert rows(converted.toDF()) == [(9, "tue")]
spark.sql("CONVERT TO DELTA outside")
assert rows(spark.sql("DELETE FROM outside WHERE n = 9")) == [(1,)]
with pytest.raises(Exception, match="DELTA_VIOLATE_CONSTRAINT"):
    spark.sql("ALTER TABLE outside ADD CONSTRAINT small CHECK (n < 5)")
    spark.sql("INSERT INTO outside VALUES (7, 'wed')")

spark.conf.set("spark.sql.session.timeZone", "UTC")
names = ["n"]
hour, unique = spark.sql("SELECT hour(timestamp_seconds(0)) AS h"), days.withColumn("n", F.lit(1)).dropDuplicates(names)
names.append("day")
spark.sql("SET TIME ZONE 'Asia/Tokyo'")
assert rows(hour.withColumn("now", F.expr("hour(timestamp_seconds(0))"))) == [(0, 9)] and unique.count() == 1
spark.sql("RESET")
earlier[0].createOrReplaceTempView("earlier")
assert rows(spark.table("earlier")) == [("staging",)]

old = {"org.apache.spark.version": "2.4.8"}
pq.write_table(pa.table({"n": [1], "since": pa.array([-719164], pa.date32())}, metadata=old), "old.parquet")
assert rows(spark.read.parquet("old.parquet").select("n")) == [(1,)]
with pytest.raises(Exception, match="old calendar"):
    spark.read.parquet("old.parquet").selectExpr("string(since)").collect()
print("fixed")
