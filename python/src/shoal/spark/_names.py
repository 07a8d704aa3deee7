"""Puts the classes of classic Spark where programs import them from, in the driver and on the peers."""

from __future__ import annotations

import sys
from types import ModuleType
from typing import Any

import pyspark
import pyspark.sql.context

from ._context import SparkContext
from ._rdd.hashing import portable_hash
from ._rdd.partitioners import Partitioner
from ._rdd.rdd import RDD, PipelinedRDD
from ._shared import Broadcast, SparkFiles
from ._sql_context import SQLContext


def publish() -> None:
    modules: dict[str, dict[str, Any]] = {
        "context": {"SparkContext": SparkContext, "SparkConf": pyspark.SparkConf},
        "rdd": {"RDD": RDD, "PipelinedRDD": PipelinedRDD, "Partitioner": Partitioner, "portable_hash": portable_hash},
        "broadcast": {"Broadcast": Broadcast},
        "files": {"SparkFiles": SparkFiles},
    }
    for name, members in modules.items():
        module = sys.modules.setdefault(f"pyspark.{name}", ModuleType(f"pyspark.{name}"))
        vars(module).update(members)
        setattr(pyspark, name, module)
    vars(pyspark).update(SparkContext=SparkContext, RDD=RDD, Broadcast=Broadcast, SparkFiles=SparkFiles)
    for module in (pyspark, pyspark.sql, pyspark.sql.context):
        vars(module).update(SQLContext=SQLContext, HiveContext=SQLContext)
    # pyspark-client lists names that it lacks, so `from pyspark import *` would fail.
    pyspark.__all__ = [name for name in pyspark.__all__ if hasattr(pyspark, name)]
