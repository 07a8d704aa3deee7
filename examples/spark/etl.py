"""An ETL job in PySpark: raw CSV and JSON to partitioned Parquet, a table and a report.

    shoal dev -n 3 --spark -- python examples/spark/etl.py lake

Nothing in it is Shoal's: Apache Spark prints the same, which is in `etl.py.out`.
"""

import sys

from pyspark.sql import SparkSession, Window
from pyspark.sql import functions as F

spark = SparkSession.builder.getOrCreate()
spark.conf.set("spark.sql.session.timeZone", "Europe/Paris")
lake = sys.argv[1]

# What another system would have delivered: trips with gaps, stray blanks and doubles, and a list of cities.
n = F.col("id") % 60_000
spark.range(61_000).select(
    n.alias("trip"),
    F.concat(F.lit(" c"), (n * n % 7).cast("string")).alias("code"),
    F.date_format(F.timestamp_seconds(1_774_000_000 + n * 61), "dd.MM.yyyy HH:mm").alias("began"),
    F.when(n % 50 != 0, (n * 37 % 4000 + 250) / 100).alias("fare"),
    F.concat_ws("|", F.when(n % 3 == 0, "card"), F.when(n % 5 == 0, "night")).alias("tags"),
).write.mode("overwrite").csv(f"{lake}/raw/trips", header=True, ignoreLeadingWhiteSpace=False)
cities = [("C0", "Lyon"), ("C1", "Paris"), ("C2", "Nantes"), ("C3", "Lille")]
spark.createDataFrame(cities, "code string, city string").write.mode("overwrite").json(f"{lake}/raw/cities")

raw = spark.read.csv(f"{lake}/raw/trips", header=True, inferSchema=True)
raw.printSchema()
sys.stdout.flush()

trips = (
    raw.dropDuplicates(["trip"])
    .dropna(subset=["fare"])
    .withColumn("code", F.upper(F.trim("code")))
    .withColumn("began", F.to_timestamp("began", "dd.MM.yyyy HH:mm"))
    .withColumn("fare", F.col("fare").cast("decimal(8,2)"))
    .join(spark.read.json(f"{lake}/raw/cities"), "code", "left")
    .fillna({"city": "unknown"})
    .withColumn("month", F.month("began"))
)
trips.write.mode("overwrite").partitionBy("city").parquet(f"{lake}/trips")
trips = spark.read.parquet(f"{lake}/trips")

spark.sql("CREATE DATABASE IF NOT EXISTS shop")
fares = trips.groupBy("city").agg(F.count("*").alias("trips"), F.avg("fare"), F.max("began").alias("last"))
fares.withColumnRenamed("avg(fare)", "fare").write.mode("overwrite").saveAsTable("shop.fares")
spark.sql("SELECT *, round(100 * trips / sum(trips) OVER (), 1) AS percent FROM shop.fares ORDER BY city").show()

trips.groupBy("city").pivot("month").sum("fare").orderBy("city").show()
trips.select(F.explode_outer(F.split("tags", r"\|")).alias("tag")).groupBy("tag").count().orderBy("tag").show()

days = trips.groupBy("city", F.to_date("began").alias("day")).agg(F.sum("fare"))
rank = F.rank().over(Window.partitionBy("city").orderBy(F.desc("sum(fare)"), "day"))
days.withColumn("rank", rank).where("rank = 1").drop("rank").orderBy("city").show()
