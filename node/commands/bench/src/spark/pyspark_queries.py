"""Runs queries through PySpark, for `shoal bench spark`.

The arguments are the engine, and the path of a table with `{}` for its name. The engine is `spark`, `sail`, or
`shoal` with an address or the binary as a third argument. A line of standard input is a query as JSON text. Its
answer is a line of JSON: the seconds until all rows were there, their number, and the sum of each column of numbers.
"""

import atexit
import json
import os
import re
import subprocess
import sys
import time
from decimal import Decimal
from typing import Any

TABLES = ["customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier"]


def start_server(engine: str, place: str) -> str:
    """Returns the address of a server of Spark Connect."""
    if engine == "sail":
        from pysail.spark import SparkConnectServer

        sail = SparkConnectServer("127.0.0.1", 0)
        sail.start()
        atexit.register(sail.stop)
        return f"sc://127.0.0.1:{sail.listening_address[1]}"
    if place.startswith("sc://"):
        return place
    # Its command waits for this pipe, so the server ends with this process.
    command = [place, "spark", "--listen", "127.0.0.1:0", "--", "sh", "-c", 'echo "$SPARK_REMOTE"; cat']
    shoal = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    atexit.register(shoal.communicate)
    assert shoal.stdout
    return shoal.stdout.readline().strip()


def start_session(engine: str, place: str) -> Any:
    from pyspark.sql import SparkSession

    if engine != "spark":
        return SparkSession.builder.remote(start_server(engine, place)).getOrCreate()
    settings = {
        "spark.master": "local[*]",
        "spark.driver.host": "127.0.0.1",
        "spark.driver.bindAddress": "127.0.0.1",
        "spark.driver.memory": "8g",
        "spark.ui.enabled": "false",
        "spark.ui.showConsoleProgress": "false",
        "spark.log.level": "ERROR",
        # The default of 200 is for a cluster.
        "spark.sql.shuffle.partitions": str(os.cpu_count()),
    }
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    return SparkSession.builder.config(map=settings).getOrCreate()


def total(column: tuple[object, ...]) -> float | None:
    numbers = [float(value) for value in column if isinstance(value, (int, float, Decimal))]
    return sum(numbers) if numbers else None


def main() -> None:
    engine, path, place = [*sys.argv[1:], ""][:3]
    spark, unread = start_session(engine, place), set(TABLES)
    for line in sys.stdin:
        sql = json.loads(line)
        for table in unread.intersection(re.findall(r"\w+", sql)):
            spark.read.parquet(path.replace("{}", table)).createOrReplaceTempView(table)
            unread.remove(table)
        started = time.perf_counter()
        rows = spark.sql(sql).collect()
        seconds = time.perf_counter() - started
        sums = [total(column) for column in zip(*rows, strict=True)]
        print(json.dumps({"seconds": seconds, "rows": len(rows), "sums": sums}), flush=True)


if __name__ == "__main__":
    # PySpark takes a program without a file for one of its doctests.
    __file__ = "pyspark_queries.py"
    main()
