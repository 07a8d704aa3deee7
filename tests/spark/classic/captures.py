"""When functions capture their variables, and what they find on a worker.

`COLOUR=red TZ=Asia/Tokyo python captures.py > captures.out`, run with Spark itself, records what it must print.
"""

# mypy: ignore-errors
# ruff: noqa: B023
import dataclasses
import datetime
import os
from operator import add

from pyspark.sql import SparkSession

spark = SparkSession.builder.master("local[2]").config("spark.sql.session.timeZone", "UTC").getOrCreate()
sc = spark.sparkContext

late = cached = shuffled = united = merged = one = sc.parallelize([(0, 0)], 1)
for step in (1, 10):
    late = late.mapValues(lambda n: n + step)
    cached = cached.mapValues(lambda n: n + step).cache()
    shuffled = shuffled.map(lambda it: (0, it[1] + step)).reduceByKey(add)
    united += one.map(lambda _: step)
    merged = merged.mapValues(lambda n: n + step).coalesce(1)
print("loop", sc.union([late, cached, shuffled, united, merged]).coalesce(1).collect())

limit = 2
small = sc.range(9, numSlices=1).filter(lambda n: n < limit)
before = small.collect()
limit = 4
print("again", before, small.collect(), small.count())


@dataclasses.dataclass(frozen=True)
class Place:
    number: int
    street: str = None


keys = sc.range(32).flatMap(lambda n: [Place(n % 16), frozenset([n % 16, None]), (n % 16, int)])
print("keys", keys.distinct(3).count())

noon = spark.sql("SELECT TIMESTAMP '2026-01-01 12:00:00'").rdd.map(lambda row: (str(row[0]), os.getenv("COLOUR")))
times = one.map(lambda _: [datetime.datetime(2026, 1, 1, 12)]).toDF("at timestamp")
print("surroundings", noon.collect(), times.selectExpr("string(at)").collect())
print(type(spark), type(sc), type(one), type(late), type(sc.broadcast(1)), type(sc.accumulator(1)))
print("inferred", sc.parallelize([(1, [1], {"a": 1}), (True, [1.5], {"a": 2.5})], 1).toDF().collect())
