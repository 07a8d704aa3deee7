"""The errors for what needs a JVM."""

from __future__ import annotations

from collections.abc import Callable
from typing import NoReturn

from pyspark.errors import PySparkNotImplementedError

HADOOP_FORMATS = "Use spark.read and df.write, with Parquet or text."


def refuse(what: str, remedy: str) -> NoReturn:
    raise PySparkNotImplementedError(f"Shoal does not support {what}. {remedy}")


def refused(what: str, remedy: str) -> Callable[..., NoReturn]:
    """Returns a function or method that refuses each call."""
    return lambda *_, **__: refuse(what, remedy)
