"""Classic Spark looks at files and views when a DataFrame is made. Spark Connect would wait for its first use."""

from __future__ import annotations

import contextlib
import functools
import os
import zoneinfo
from typing import Any

from pyspark.sql.connect.readwriter import DataFrameReader
from pyspark.sql.connect.session import SparkSession

from ._context import SparkContext


def apply() -> None:
    DataFrameReader._df = _analyzing(DataFrameReader._df)
    SparkSession.sql = _analyzing(SparkSession.sql)
    _use_local_time_zone()


def _analyzing(make_frame: Any) -> Any:
    @functools.wraps(make_frame)
    def analyzed(*arguments: Any, **options: Any) -> Any:
        frame = make_frame(*arguments, **options)
        if "spark.remote" not in vars(frame.sparkSession).get("_options", ["spark.remote"]):
            _ = frame.schema
        return frame

    return analyzed


def _use_local_time_zone() -> None:
    """Spark's default is the zone of its machine, in which the program also reads and writes naive datetimes."""
    name = (os.environ.get("TZ") or os.path.realpath("/etc/localtime")).lstrip(":").rpartition("zoneinfo/")[2]
    with contextlib.suppress(ValueError, KeyError, OSError):
        if "/" in name and not name.endswith("UTC"):
            SparkContext._defaults.setdefault("spark.sql.session.timeZone", zoneinfo.ZoneInfo(name).key)
