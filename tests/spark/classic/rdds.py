"""A program for classic Spark. `python rdds.py > rdds.out`, run with Spark itself, records what it must print."""

# mypy: ignore-errors
import datetime
import functools
from collections import namedtuple
from operator import add

import shapes
from pyspark import SparkConf, SparkContext, TaskContext
from pyspark.sql import Row, SparkSession, SQLContext
from pyspark.sql import functions as F

sc = SparkContext(conf=SparkConf().setMaster("local[2]").setAppName("rdds"))
spark = SparkSession(sc)
Point = namedtuple("Point", "x y")


def show(name, rdd):
    print(name, rdd.glom().collect(), flush=True)


def table(name, frame):
    print(name, frame.schema.simpleString(), frame.collect())


print(sc, sc.defaultParallelism, spark.sparkContext is sc, sc.getConf().get("spark.app.name"))
numbers = sc.parallelize(list(range(23)), 4)
show("list", numbers)
show("range", sc.range(30, 2, -3, 4))
show("few", sc.parallelize("ab", 5).mapPartitions(lambda items: [TaskContext.get().partitionId(), *items]))
show("repartition", sc.range(70, numSlices=3).repartition(5))
show("by four", numbers.repartition(4))
show("coalesce", numbers.coalesce(3))
show("sample", numbers.sample(True, 0.5, 7) + numbers.randomSplit([1, 2], 3)[0])
show("zip", numbers.zipWithIndex().zip(numbers.zipWithUniqueId()).filter(lambda it: it[0][0] % 5 == 0))
show("cartesian", sc.parallelize("abcd").cartesian(sc.parallelize([1, 2, 3, 4])))
print(numbers.takeSample(False, 4, 1), numbers.filter(lambda n: n > 8).take(7), numbers.stats(), numbers.histogram(3))
print(numbers.aggregate([], lambda seen, n: seen.append(n) or seen, add), numbers.fold(1, add))

lines = sc.textFile("texts", 3)
show("lines", lines)
counts = lines.flatMap(str.split).map(lambda word: (word, 1)).reduceByKey(add)
show("counts", counts)
show("sorted", counts.sortBy(lambda pair: pair[1], False))
show("aligned join", counts.join(counts.filter(lambda pair: pair[1] > 1)))
pairs = sc.parallelize([((1, None), "a"), ("the", "b"), (None, "c"), (2.0, "d"), (2, "e")])
show("groups", pairs.groupByKey(3).mapValues(list))
show("outer join", pairs.fullOuterJoin(counts.filter(lambda pair: pair[1] > 1)))
show("sets", numbers.map(lambda n: n % 7).distinct().subtract(sc.range(3)))
show("empty", sc.emptyRDD().reduceByKey(add).union(sc.parallelize([]).sortByKey()))
print(functools.reduce(lambda rdd, _: rdd.map(lambda n: n + 1), range(40), numbers).sum())

calls, names = sc.accumulator(0), sc.broadcast({0: "even", 1: "odd"})
counted = numbers.map(lambda n: calls.add(1) or (names.value[n % 2], n))
for name, rdd in [("plain", counted), ("shuffled", counted.groupByKey()), ("cached", counted.keys().cache())]:
    print(name, rdd.count(), rdd.count(), calls.value)
spark.range(5).foreach(lambda row: calls.add(row.id))
print(counted.toDF("name string, n int").count(), calls)

show("classes", sc.parallelize([Point(1, 2), shapes.Square(3)]).repartition(1).map(lambda it: (it, shapes.Square(1))))
table("module", spark.range(3).select(F.udf(shapes.area, "long")("id")))
table("inferred", numbers.map(lambda n: Row(n=n, tags={"a": [n]}, half=n / 2 if n else None)).toDF().limit(3))
table("mixed", sc.parallelize([(1, "a"), (2.5, 3)], 3).toDF(["n"]))
table("dicts", SQLContext(sc).createDataFrame(sc.parallelize([{"b": 1, "a": datetime.date(2020, 1, 2)}])))
table("in order", counts.sortByKey().toDF(["word", "word"]))
table("atoms", spark.createDataFrame(sc.range(3), "int"))
table("none", spark.createDataFrame(sc.emptyRDD(), "a int"))
table("json", spark.read.json(spark.range(2).toDF("value").toJSON().map(str.upper)))
frame = spark.createDataFrame([(n, "abc"[n % 3]) for n in range(6)], ["n", "k"])
show("rows", frame.rdd)
show("by key", frame.repartition(4, "k").rdd.map(tuple))
show("of a range", spark.range(10).where("id > 2").rdd.keys())
show("two sources", spark.range(4).rdd.keys().zip(spark.range(4, 8).rdd.keys()) + lines.map(len))
show("ordered", frame.orderBy(F.desc("n")).rdd.keys())
print([it.rdd.getNumPartitions() for it in (frame.coalesce(1), frame.groupBy("k").count(), counts.toDF())])
sc.stop()
with SparkContext("local") as sc:
    show("again", sc.parallelize([1, 2]))
