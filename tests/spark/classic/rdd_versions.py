"""An RDD of a DataFrame keeps the versions that its Delta tables had when it was made."""

# mypy: allow-untyped-defs, allow-untyped-calls
import pytest
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

spark = SparkSession.builder.master("local[2]").getOrCreate()


def numbers(rows):
    return sorted(row[0] for row in rows.collect())


def append(n):
    row = spark.sql(f"SELECT {n} AS n")
    row.write.format("delta").mode("append").save("lake/sales")
    row.write.format("delta").mode("append").saveAsTable("sales")


append(1)
spark.sql("CREATE TABLE outside USING delta LOCATION 'lake/sales'")
spark.sql("CREATE VIEW permanent AS SELECT * FROM sales")
spark.sql("CREATE TEMP VIEW of_sql AS SELECT * FROM sales")
spark.table("sales").createTempView("of_frame")
frames = {
    "path": spark.read.format("delta").load("lake/sales"),
    "option path": spark.read.format("delta").option("path", "lake/sales").load(),
    "path in SQL": spark.sql("SELECT * FROM delta.`lake/sales`"),
    "subquery": spark.sql("SELECT * FROM range(9) WHERE id IN (SELECT n FROM sales)"),
    "join": spark.range(9).join(spark.table("sales"), F.col("id") == F.col("n")),
    **{name: spark.table(name) for name in ("sales", "outside", "permanent", "of_sql", "of_frame")},
}
rdds = {name: frame.rdd for name, frame in frames.items()}
texts = spark.table("sales").toJSON()
assert numbers(rdds["sales"]) == [1]

append(2)
for name, frame in frames.items():
    assert (numbers(rdds[name]), numbers(frame)) == ([1], [1, 2]), name
assert texts.collect() == ['{"n":1}']
assert rdds["path"].count() == rdds["path"].map(lambda row: row.n).sum() == 1
assert numbers(spark.read.option("versionAsOf", 0).table("sales").rdd) == [1]

# One query reads a DataFrame both in its latest version and through its RDD.
assert numbers(rdds["sales"].toDF("n int").union(frames["sales"])) == [1, 1, 2]

# An RDD reads the cache of its DataFrame until the table changes.
drawn = spark.table("sales").withColumn("r", F.udf(lambda: __import__("uuid").uuid4().hex).asNondeterministic()())
cached = drawn.cache().rdd
assert sorted(cached.collect()) == sorted(drawn.collect())

for change in "UPDATE sales SET n = 7", "DELETE FROM sales", "CREATE OR REPLACE TABLE sales AS SELECT 'a' AS other":
    spark.sql(change)
    assert numbers(cached) == [1, 2], change

spark.sql("DROP TABLE sales")
append(3)
with pytest.raises(Exception, match="was dropped after an RDD was made"):
    rdds["sales"].collect()
print("kept")
