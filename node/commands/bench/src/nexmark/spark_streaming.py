"""Runs Nexmark's queries in Spark's structured streaming, for `shoal bench nexmark` to compare with.

The second argument is a folder with the events as Parquet files. A line of standard input names a query as
JSON text. Its answer is a line of JSON with the seconds that all events took.
"""

import json
import os
import sys
import tempfile
import time

from pyspark.sql import SparkSession
from pyspark.sql.functions import col

#: The files of one micro-batch: 250,000 events, about as many as a step of Shoal takes at most.
FILES_PER_BATCH = 5

HOUR = "hour(date_time)"
CHANNEL_ID = "regexp_extract(url, '(&|^)channel_id=([^&]*)', 2)"

#: Their rows are written to Parquet files, as Shoal stores them.
ROW_QUERIES = {
    "q0": "SELECT auction, bidder, price, date_time, extra FROM bid",
    "q1": "SELECT auction, bidder, 0.908 * price AS price, date_time, extra FROM bid",
    "q2": "SELECT auction, price FROM bid WHERE auction % 123 = 0",
    "q8": """SELECT p.id, p.name, p.window.start FROM
        (SELECT id, name, window(date_time, '10 seconds') AS window FROM person GROUP BY ALL) p JOIN
        (SELECT seller, window(date_time, '10 seconds') AS window FROM auction GROUP BY ALL) a
        ON p.id = a.seller AND p.window = a.window""",
    "q10": """SELECT auction, bidder, price, date_time, extra, date_format(date_time, 'yyyy-MM-dd') AS day,
        date_format(date_time, 'HH:mm') AS minute FROM bid""",
    "q13": "SELECT auction, bidder, price, date_time, value FROM bid JOIN side_input ON auction % 10000 = key",
    "q14": f"""SELECT auction, bidder, 0.908 * price AS price, date_time, extra,
        CASE WHEN {HOUR} BETWEEN 8 AND 18 THEN 'dayTime' WHEN {HOUR} <= 6 OR {HOUR} >= 20 THEN 'nightTime'
        ELSE 'otherTime' END AS time_of_day, length(extra) - length(replace(extra, 'c', '')) AS c_counts
        FROM bid WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000""",
    "q21": f"""SELECT auction, bidder, price, channel, CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1'
        WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3' ELSE {CHANNEL_ID} END AS channel_id
        FROM bid WHERE {CHANNEL_ID} <> '' OR lower(channel) IN ('apple', 'google', 'facebook', 'baidu')""",
    "q22": """SELECT auction, bidder, price, channel, split_part(url, '/', 4) AS dir1,
        split_part(url, '/', 5) AS dir2, split_part(url, '/', 6) AS dir3 FROM bid""",
}

#: Their state is checkpointed, and their changes go nowhere. Of q5 this is the part that Shoal keeps too.
GROUP_QUERIES = {
    "q5": "SELECT auction, window(date_time, '10 seconds', '2 seconds'), count(*) FROM bid GROUP BY ALL",
    "q12": "SELECT bidder, window(current_timestamp(), '10 seconds'), count(*) FROM bid GROUP BY ALL",
    "q17": """SELECT auction, to_date(date_time), count(*), count_if(price < 10000),
        count_if(price >= 10000 AND price < 1000000), count_if(price >= 1000000),
        min(price), max(price), avg(price), sum(price) FROM bid GROUP BY ALL""",
}

folder = sys.argv[2]
# The JVM must not write between the answers.
answers = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
spark = (
    SparkSession.builder.master("local[*]")
    .config("spark.ui.enabled", "false")
    .config("spark.ui.showConsoleProgress", "false")
    .config("spark.driver.memory", "4g")
    .config("spark.sql.session.timeZone", "UTC")
    .config("spark.sql.warehouse.dir", os.path.join(folder, "warehouse"))
    .config("spark.sql.shuffle.partitions", str(os.cpu_count()))
    .getOrCreate()
)
spark.sparkContext.setLogLevel("ERROR")
spark.sql("SELECT id AS key, string(id) AS value FROM range(10000)").createTempView("side_input")
for source in ("person", "auction", "bid"):
    files = os.path.join(folder, source)
    events = spark.readStream.schema(spark.read.parquet(files).schema).option("maxFilesPerTrigger", FILES_PER_BATCH)
    timed = events.parquet(files).withColumn("date_time", col("date_time").cast("timestamp"))
    timed.withWatermark("date_time", "4 seconds").createTempView(source)


def run(query: str) -> float:
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        if query in ROW_QUERIES:
            writer = spark.sql(ROW_QUERIES[query]).writeStream.format("parquet").option("path", f"{scratch}/rows")
        else:
            writer = spark.sql(GROUP_QUERIES[query]).writeStream.format("noop").outputMode("update")
        began = time.perf_counter()
        writer.option("checkpointLocation", f"{scratch}/state").trigger(availableNow=True).start().awaitTermination()
        return time.perf_counter() - began


# The JVM loads and compiles its code in these runs, which do not count.
run("q0")
run("q17")
for line in sys.stdin:
    print(json.dumps({"seconds": run(json.loads(line)), "rows": 0, "sums": []}), file=answers, flush=True)
