"""A job of classic Spark, below the folder that its argument names. It prints what it has read, as JSON."""

import json
import sys

from pyspark.sql import SparkSession

folder = sys.argv[1]
settings = {
    "spark.master": "local[2]",
    "spark.driver.host": "127.0.0.1",
    "spark.driver.bindAddress": "127.0.0.1",
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.sql.shuffle.partitions": "2",
}
spark = SparkSession.builder.config(map=settings).getOrCreate()

trips = spark.read.parquet(f"{folder}/input.parquet").selectExpr("id", "id % 3 AS k").repartition(2)
trips.write.partitionBy("k").parquet(f"{folder}/trips")
# This committer replaces one partition by renaming its whole folder.
again = spark.range(10).selectExpr("id", "2L AS k")
again.write.mode("overwrite").option("partitionOverwriteMode", "dynamic").partitionBy("k").parquet(f"{folder}/trips")

sums = spark.read.parquet(f"{folder}/trips").groupBy("k").sum("id").collect()
print(json.dumps(sorted(map(list, sums))))
spark.stop()
