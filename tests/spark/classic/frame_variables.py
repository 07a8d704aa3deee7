"""A classic DataFrame keeps the variables and the time zone under which it was made."""

# mypy: allow-untyped-defs, allow-untyped-calls
import os

import pytest
from pyspark.sql import SparkSession, SQLContext, Window
from pyspark.sql import functions as F

SWITCH, ZONE = "spark.sql.variable.substitute", "spark.sql.session.timeZone"

os.makedirs("project")
os.chdir("project")
spark = SparkSession.builder.master("local[2]").getOrCreate()
remote = SparkSession.builder.remote(os.environ["SPARK_REMOTE"]).create()


def value(frame):
    (row,) = frame.collect()
    return row[-1]


# Each place that takes SQL. The Column is older than the variable, and is used with both of its values.
one, numbers, column = spark.range(1), spark.range(3), F.expr("${n}")
below = Window.partitionBy(F.col("id") < column)
PLACES = {
    "sql": lambda: spark.sql("SELECT ${n}"),
    "sql with a frame": lambda: spark.sql("SELECT ${{n}} FROM {one}", one=one),
    "sql with an argument": lambda: spark.sql("SELECT :a", {"a": column}),
    "selectExpr": lambda: one.selectExpr("${n}"),
    "filter": lambda: numbers.filter("id = ${n}"),
    "select": lambda: one.select(column),
    "withColumn": lambda: one.withColumn("n", F.when(F.lit(True), column + 0).cast("long")),
    "join": lambda: one.join(numbers.toDF("n"), F.col("n") == column),
    "agg": lambda: one.groupBy("id").agg(F.max(column)),
    "sort": lambda: numbers.sort(F.abs(F.col("id") - column)).limit(1),
    "window": lambda: numbers.withColumn("n", F.count("*").over(below)).where("id = 0"),
    "lambda": lambda: one.select(F.transform(F.array("id"), lambda it: it + column)[0]),
    "subquery": lambda: one.select(one.select(column).scalar()),
}
made = []
for n in 1, 2:
    spark.sql(f"SET n={n}")
    made += [(place, n, make()) for place, make in PLACES.items()]
spark.conf.unset("n")
for place, n, frame in made:
    assert value(frame) == n, place

# The client substitutes as the server does.
for session in spark, remote:
    for key, text in {"a": "1", "b": "<${a}>", "dollar": "$", "loop": "${loop}", "p:": "2"}.items():
        session.conf.set(key, text)
references = "${b} ${hivevar:a} ${hiveconf:a} ${spark:a} ${sparkconf:a} ${other:a} ${p:} ${unset} ${} ${a b} ${a"
query = f"SELECT '{references} ${{dollar}}{{a}} $${{a}} ${{x${{a}}}} ${{{ZONE}}}'"
expected, kept = value(remote.sql(query)), [spark.sql(query), one.selectExpr(query.removeprefix("SELECT "))]
spark.conf.set("a", "changed")
spark.conf.set("unset", "changed")
assert [value(frame) for frame in kept] == [expected] * 2
for text, refusal in ("${loop}", "refers to itself"), ("${env:HOME}", "env:"):
    with pytest.raises(Exception, match=refusal):
        spark.sql(f"SELECT '{text}'")

# The switch counts as it was, too.
spark.conf.set(SWITCH, "false")
assert [value(frame) for frame in kept] == [expected] * 2
kept = [spark.sql("SELECT '${a}'"), spark.sql("SELECT '${{a}}' FROM {one}", one=one), one.selectExpr("'${a}'")]
spark.conf.set(SWITCH, "true")
assert [value(frame) for frame in kept] == ["${a}"] * 3

# Spark Connect substitutes at each action.
following = remote.sql("SELECT ${a}")
remote.conf.set("a", "5")
assert value(following) == 5

# A path is recognized as absolute after the substitution.
one.write.parquet("zero")
spark.conf.set("folder", os.getcwd())
assert value(spark.sql("SELECT * FROM parquet.`${folder}/zero`")) == 0

# Each way to change the time zone.
spark.conf.set("key", ZONE)
CHANGES = {
    "conf.set": lambda: spark.conf.set(ZONE, "UTC"),
    "conf.unset": lambda: spark.conf.unset(ZONE),
    "builder": lambda: SparkSession.builder.config(ZONE, "UTC").getOrCreate(),
    "setConf": lambda: SQLContext(spark.sparkContext).setConf(ZONE, "UTC"),
    "SET": lambda: spark.sql(f"SET {ZONE}=UTC"),
    "SET of a variable": lambda: spark.sql("SET ${key}=UTC"),
    "SET TIME ZONE": lambda: spark.sql("SET TIME\n  ZONE 'UTC'"),
    "RESET of a key": lambda: spark.sql(f"RESET {ZONE}"),
    "RESET": lambda: spark.sql("RESET"),
}
for way, change in CHANGES.items():
    spark.conf.set(ZONE, "Asia/Tokyo")
    earlier = spark.range(1).select(F.hour(F.timestamp_seconds("id")))
    change()
    assert value(earlier.withColumn("both", F.array(earlier[0], F.expr("hour(timestamp_seconds(0))")))) == [9, 0], way
remote.stop()
print("kept")
