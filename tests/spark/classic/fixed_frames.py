"""A classic DataFrame means what it meant when it was made, and paths start where its session was made."""

# mypy: allow-untyped-defs, allow-untyped-calls
import os

import pytest

os.makedirs("out")
os.makedirs("project")
with open("out/report.txt", "w") as report:
    report.write("of another job")
os.chdir("project")

from pyspark.sql import SparkSession, functions as F  # noqa: I001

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
print("fixed")
