"""Refuses MLlib and DStreams where they are used. Imports alone, and local vectors, work."""

from __future__ import annotations

import importlib.util
import sys

from ._imports import after_import
from ._refusals import refused

_MLLIB = refused(
    "MLlib, which runs in a JVM",
    "Call scikit-learn, XGBoost or PyTorch in Python functions: applyInPandas trains a model for each group, "
    "and a pandas_udf predicts.",
)
_DSTREAMS = refused("DStreams", "Use spark.readStream.")


def apply() -> None:
    after_import("pyspark.ml.wrapper", _refuse_wrappers)
    after_import("pyspark.mllib.common", _refuse_calls)
    after_import("pyspark.streaming.context", _refuse_streams)
    if not importlib.util.find_spec("py4j"):
        # pyspark-client has this package, and cannot import its modules.
        after_import("pyspark.mllib", _MLLIB)


def _refuse_wrappers() -> None:
    wrapper = sys.modules["pyspark.ml.wrapper"].JavaWrapper
    wrapper.__init__, wrapper.__del__ = _MLLIB, lambda _: None


def _refuse_calls() -> None:
    vars(sys.modules["pyspark.mllib.common"]).update(callMLlibFunc=_MLLIB, callJavaFunc=_MLLIB)


def _refuse_streams() -> None:
    sys.modules["pyspark.streaming.context"].StreamingContext.__init__ = _DSTREAMS
