"""Writes the files in `orc/` with Apache Spark. Run it with the full `pyspark`."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).parent / "orc"
COMPRESSIONS = ["none", "zlib", "snappy", "lzo", "lz4", "zstd"]

#: Every type, and values for each encoding of integers.
COLUMNS = {
    "flag": "id % 3 = 0",
    "tiny": "tinyint(id - 60)",
    "falling": "smallint(100 - id * id)",
    "outliers": "int(if(id = 70, 2000000000, pmod(hash(id), 50) - 20))",
    "wide": "if(id < 12, xxhash64(id), id div 6)",
    "single": "float(id / 4)",
    "fraction": "if(id < 30, id / 7, NULL)",
    "word": "elt(int(id % 3 + 1), 'größe', '', repeat('ab', 200))",
    "text": "concat('row ', id)",
    "bytes": "unhex(hex(id * 2))",
    "price": "CAST(id / 4 - 9 AS decimal(9, 2))",
    "huge": "CAST(if(id = 4, '-9999999999999999999999999999.9999999999', '1') AS decimal(38, 10))",
    "day": "date_add(DATE '0001-01-01', int(id * 30000))",
    "moment": "timestamp_micros((id - 24) * 2000000123456500)",
    "local": "CAST(timestamp_micros(id * 1234567) AS timestamp_ntz)",
    "span": "make_dt_interval(0, 0, id)",
    "items": "array_repeat(nullif(id % 5, 0), int(id % 3))",
    "pairs": "map(string(id % 4), array(id))",
    "nested": "named_struct('a', nullif(id % 4, 1), 'b', if(id % 5 = 0, NULL, named_struct('c', 'x')))",
    "nothing": "string(NULL)",
}

#: Written by a JVM in Los Angeles, where these are the times on the clock.
LOCAL_TIMES = ["1960-01-01 10:00:00.25", "2026-01-15 12:00:00", "2026-07-15 12:00:00.5"]
LOCAL_ZONE = "America/Los_Angeles"


def rows(spark: Any) -> Any:
    with_nulls = [f"if(id % 11 = 3, NULL, {value}) AS {name}" for name, value in COLUMNS.items()]
    return spark.range(0, 120, 1, 1).selectExpr("id", *with_nulls)


def local_times(spark: Any) -> Any:
    return spark.sql("VALUES " + ", ".join(f"TIMESTAMP '{time} {LOCAL_ZONE}'" for time in LOCAL_TIMES)).coalesce(1)


def save(frame: Any, name: str, options: dict[str, str]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        frame.write.mode("overwrite").options(**options).orc(folder)
        shutil.copy(next(Path(folder).glob("part-*")), FOLDER / f"{name}.orc")


def write_all(spark: Any) -> None:
    zones = spark.sparkContext._jvm.java.util.TimeZone
    zones.setDefault(zones.getTimeZone(LOCAL_ZONE))
    save(local_times(spark), "local-times", {})
    zones.setDefault(zones.getTimeZone("UTC"))
    spark.conf.set("spark.sql.session.timeZone", "UTC")
    for compression in COMPRESSIONS:
        save(rows(spark), compression, {"compression": compression})
    save(rows(spark), "version-0", {"compression": "none", "orc.write.format": "0.11"})


if __name__ == "__main__":
    from pyspark.sql import SparkSession

    write_all(SparkSession.builder.master("local[1]").getOrCreate())
