"""Lets classes print as PySpark's, since programs print `type(rdd)`. Pickles need their true modules."""

from __future__ import annotations

_MODULES = {
    "Accumulator": "pyspark.accumulators",
    "Broadcast": "pyspark.core.broadcast",
    "PipelinedRDD": "pyspark.core.rdd",
    "RDD": "pyspark.core.rdd",
    "SparkContext": "pyspark.core.context",
}


class NamedAsInSpark(type):
    def __repr__(cls) -> str:
        return f"<class '{_MODULES.get(cls.__name__, cls.__module__)}.{cls.__qualname__}'>"
