"""Gives the sessions and DataFrames of Spark Connect what those of classic Spark have."""

from __future__ import annotations

import atexit
import copy
import functools
import os
import sys
import uuid
import weakref
from typing import Any

from pyspark import InheritableThread, SparkConf
from pyspark.sql import SparkSession as ClassicSession
from pyspark.sql.connect.dataframe import DataFrame
from pyspark.sql.connect.expressions import PythonUDF
from pyspark.sql.connect.plan import PythonUDTF
from pyspark.sql.connect.readwriter import DataFrameReader
from pyspark.sql.connect.session import SparkSession

from . import _names, _shipping
from ._context import SparkContext
from ._rdd import from_frames, to_frames
from ._rdd.rdd import RDD
from ._sql_context import SQLContext


class _Session(SparkSession):  # type: ignore[misc]
    """Passes `isinstance(spark, pyspark.sql.SparkSession)` too, and prints as that class."""

    __class__ = ClassicSession
    __module__, __qualname__ = ClassicSession.__module__, ClassicSession.__qualname__


_Session.__name__ = ClassicSession.__name__


def apply() -> None:
    _names.publish()
    _patch_settings()
    _patch_builder()
    _patch_session()
    _patch_frames()
    _patch_functions(PythonUDF)
    _patch_functions(PythonUDTF)
    _patch_threads()
    for name in ("csv", "json"):
        _patch_reader(name)


def is_classic(session: Any) -> bool:
    """Whether the program cannot be one for Spark Connect, which has other results for a few calls."""
    has_master = "spark.master" in vars(session).get("_options", ())
    return has_master or "_has_used_context" in vars(session) or "SHOAL_SPARK_CONF" in os.environ


def _patch_settings() -> None:
    """The options of `shoal spark submit` are the defaults of each `SparkConf`."""

    def initialize(self: Any, loadDefaults: bool = True, _jvm: None = None, _jconf: None = None) -> None:
        self._jconf, self._conf = None, SparkContext._default_settings() if loadDefaults else {}

    SparkConf.__init__ = initialize


def _patch_builder() -> None:
    def create(self: Any) -> Any:
        name = os.path.basename(sys.argv[0]) if "SHOAL_SPARK_CONF" in os.environ else None
        options = {**({"spark.app.name": name} if name else {}), **SparkContext._default_settings(), **self._options}
        remote = options.get("spark.remote", "")
        if not remote.startswith("sc://"):
            remote = os.environ["SPARK_REMOTE"]
        session = SparkSession.builder.config(map=options).remote(remote).create()
        session.__class__ = _Session
        session._options = options
        session.client._is_classic = "spark.remote" not in options
        if "spark.remote" not in options:
            session.conf.set("spark.master", options.get("spark.master", "local[*]"))
            session.conf.set("shoal.frames.seed", uuid.uuid4().hex)
        if "session_id=" not in remote:
            atexit.register(_stop_at_exit, weakref.ref(session), os.getpid())
        SparkContext._of(session)
        return session

    def get_or_create(self: Any) -> Any:
        with SparkSession._lock:
            if SparkSession.getActiveSession() or SparkSession._get_default_session():
                return SparkSession.builder.config(map=self._options).getOrCreate()
            return create(self)

    builder = ClassicSession.Builder
    builder.create, builder.getOrCreate = create, get_or_create
    builder._validate_startup_urls = lambda self: None
    builder.enableHiveSupport = lambda self: self


def _stop_at_exit(reference: weakref.ref[Any], process: int) -> None:
    """Frees what the peers keep for a program that does not stop its session."""
    session = reference()
    if session is not None and not session.is_stopped and process == os.getpid():
        session.client.set_retry_policies([])
        session.stop()


def _patch_session() -> None:
    create_frame, create_range, stop = SparkSession.createDataFrame, SparkSession.range, SparkSession.stop

    @functools.wraps(create_frame)
    def create_from_any(
        self: Any, data: Any, schema: Any = None, samplingRatio: float | None = None, verifySchema: bool = True
    ) -> Any:
        if isinstance(data, RDD):
            return to_frames.frame_of(data, schema, samplingRatio, verifySchema)
        return create_frame(self, data, schema)

    @functools.wraps(create_range)
    def range_by_master(
        self: Any, start: int, end: int | None = None, step: int = 1, numPartitions: int | None = None
    ) -> Any:
        if numPartitions is None and {"spark.master", "spark.default.parallelism"} & {*vars(self).get("_options", ())}:
            numPartitions = self.sparkContext.defaultParallelism
        return create_range(self, start, end, step, numPartitions)

    @functools.wraps(stop)
    def stop_with_context(self: Any) -> None:
        stop(self)
        if SparkContext._active_spark_context is vars(self).get("_context"):
            SparkContext._active_spark_context = None
            _shipping.forget_added()

    def context(self: Any) -> SparkContext:
        self._has_used_context = True
        return SparkContext._of(self)

    def new_session(self: Any) -> Any:
        return ClassicSession.builder.config(map=vars(self).get("_options", {})).create()

    SparkSession.createDataFrame, SparkSession.stop = create_from_any, stop_with_context
    SparkSession.newSession, SparkSession.range = new_session, range_by_master
    SparkSession.sparkContext = SparkSession._sc = property(context)
    SparkSession._jvm = property(lambda self: self.sparkContext._jvm)
    SparkSession._jsc = property(lambda self: self.sparkContext._jsc)
    ClassicSession.__new__ = lambda cls, sparkContext, *_, **__: sparkContext._session


def _patch_frames() -> None:
    def rdd(self: Any) -> Any:
        if "_rdd" not in vars(self):
            self._rdd = RDD(self.sparkSession.sparkContext, from_frames.Rows(from_frames.pin_versions(self)))
        return self._rdd

    def to_json(self: Any, use_unicode: bool = True) -> Any:
        texts = self.selectExpr("to_json(struct(*)) AS value")
        if not is_classic(self.sparkSession):
            return texts
        rows = from_frames.Rows(from_frames.pin_versions(texts), is_text=True)
        lines: RDD[str] = RDD(self.sparkSession.sparkContext, rows)
        return lines if use_unicode else lines.map(str.encode)

    def rdd_for_action(self: Any) -> Any:
        """In Spark Connect, each `foreach` reads the latest versions of tables."""
        if getattr(self.sparkSession.client, "_is_classic", False):
            return rdd(self)
        return RDD(self.sparkSession.sparkContext, from_frames.Rows(self))

    DataFrame.rdd, DataFrame.toJSON = property(rdd), to_json
    DataFrame.foreach = lambda self, f: rdd_for_action(self).foreach(f)
    DataFrame.foreachPartition = lambda self, f: rdd_for_action(self).foreachPartition(f)
    DataFrame.sql_ctx = property(lambda self: SQLContext(self.sparkSession.sparkContext))


def _patch_functions(kind: Any) -> None:
    to_plan = kind.to_plan

    def to_plan_with_modules(self: Any, session: Any) -> Any:
        # It is pickled once, as in classic Spark. So the plan of a cached DataFrame stays the same.
        if not isinstance(self._func, _shipping.Parcel):
            self._func = _shipping.Parcel(self._func)
        return to_plan(self, session)

    kind.to_plan = to_plan_with_modules


def _patch_threads() -> None:
    initialize = InheritableThread.__init__

    def initialize_with_session(self: Any, *arguments: Any, session: Any = None, **options: Any) -> None:
        initialize(self, *arguments, session=session or SparkSession.active(), **options)

    InheritableThread.__init__ = initialize_with_session


def _patch_reader(name: str) -> None:
    read = getattr(DataFrameReader, name)

    @functools.wraps(read)
    def read_any(self: Any, path: Any, *arguments: Any, **options: Any) -> Any:
        if not isinstance(path, RDD):
            return read(self, path, *arguments, **options)
        lines = to_frames.lines_of(path)
        if name != "csv" or str(options.get("header", self._options.get("header"))).lower() != "true":
            return read(self, lines, *arguments, **options)

        def parse(frame: Any, **changes: Any) -> Any:
            reader = copy.copy(self)
            reader._options = dict(self._options)
            return read(reader, frame, *arguments, **{**options, "header": False, **changes})

        # Spark drops each line that equals the header.
        header = lines.where("trim(value) != ''").take(1)
        rows = parse(lines.where(lines.value != header[0].value) if header else lines)
        if not header or self._schema or options.get("schema") or any(arguments[:1]):
            return rows
        names = parse(lines.sparkSession.createDataFrame(header), inferSchema=False).first()
        return rows.toDF(*(name or f"_c{at}" for at, name in enumerate(names)))

    setattr(DataFrameReader, name, read_any)
