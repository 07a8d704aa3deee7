"""`SparkContext`, over a session of Spark Connect."""

from __future__ import annotations

import builtins
import functools
import getpass
import itertools
import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, ClassVar, NoReturn, TypeVar

from pyspark import SparkConf, accumulators
from pyspark.errors import PySparkRuntimeError
from pyspark.sql import SparkSession
from pyspark.util import _parse_memory

from . import _java, _shipping, _submitted
from ._class_names import NamedAsInSpark
from ._rdd import files, from_frames, lineage, local_items, stages
from ._rdd.rdd import RDD
from ._refusals import HADOOP_FORMATS, refused
from ._shared import Broadcast
from ._udf_accumulators import Accumulator

T = TypeVar("T")
U = TypeVar("U")

_GROUP = "spark.jobGroup.id"
_GROUP_TAG = "job-group-"
_accumulator_ids = itertools.count()


class SparkContext(metaclass=NamedAsInSpark):
    """Makes RDDs, broadcasts and accumulators. Its methods are those of PySpark's class."""

    _active_spark_context: ClassVar[SparkContext | None] = None
    _defaults: ClassVar[dict[str, str]] = {}
    _lock = threading.RLock()
    _gateway = sparkHome = uiWebUrl = None
    _jvm: _java.JavaObject | None = None
    pythonExec = sys.executable
    pythonVer = f"{sys.version_info.major}.{sys.version_info.minor}"

    def __init__(
        self,
        master: str | None = None,
        appName: str | None = None,
        sparkHome: str | None = None,
        pyFiles: list[str] | None = None,
        environment: dict[str, str] | None = None,
        batchSize: int = 0,
        serializer: object = None,
        conf: Any = None,
    ) -> None:
        if "SHOAL_SPARK_FILES" in os.environ:
            self.__reduce__()
        if active := SparkContext._active_spark_context:
            raise ValueError(f"Cannot run multiple SparkContexts at once; existing {active}")
        named = {"spark.master": master, "spark.app.name": appName}
        named.update({f"spark.executorEnv.{name}": value for name, value in (environment or {}).items()})
        options = {**dict(conf.getAll() if conf else ()), **{key: it for key, it in named.items() if it is not None}}
        session = SparkSession.builder.config(map=options).getOrCreate()
        vars(self).update(vars(session.sparkContext), _batch_items=batchSize)
        SparkContext._active_spark_context = session._context = self
        for path in pyFiles or ():
            self.addPyFile(path)

    @staticmethod
    def _of(session: Any) -> SparkContext:
        context: SparkContext | None = vars(session).get("_context")
        if context is None:
            context = session._context = object.__new__(SparkContext)
            context._attach(session)
            SparkContext._active_spark_context = SparkContext._active_spark_context or context
        return context

    def _attach(self, session: Any) -> None:
        self._session, self._batch_items, self._properties = session, 0, threading.local()
        self._checkpoint_folder: str | None = None
        self._jvm = _java.jvm()
        self.startTime = int(time.time() * 1000)
        self.applicationId = f"local-{self.startTime}"
        options = {"spark.master": "local[*]", "spark.app.name": "pyspark-shell", "spark.app.id": self.applicationId}
        options.update(vars(session).get("_options", {}))
        # An address may hold a key, and programs print their settings.
        options.pop("spark.remote", None)
        self._conf = SparkConf().setAll(options.items())
        self.master, self.appName = options["spark.master"], options["spark.app.name"]
        self._memory_mib: int = _parse_memory(options.get("spark.python.worker.memory", "512m"))
        self.environment = _shipping.environment
        _shipping.inherited_environment()
        self.listFiles: list[str] = []
        self.listArchives: list[str] = []
        adders: dict[str, Callable[[str], None]] = {
            "spark.files": self.addFile,
            "spark.submit.pyFiles": self.addPyFile,
            "spark.archives": self.addArchive,
        }
        for key, value in options.items():
            if key.startswith("spark.executorEnv."):
                self.environment[key.removeprefix("spark.executorEnv.")] = value
            for path in value.split(",") if key in adders and value else ():
                adders[key](path)

    @classmethod
    def getOrCreate(cls, conf: Any = None) -> SparkContext:
        with cls._lock:
            return cls._active_spark_context or cls(conf=conf)

    def stop(self) -> None:
        self._session.stop()

    def __enter__(self) -> SparkContext:  # noqa: PYI034
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def __repr__(self) -> str:
        return f"<SparkContext master={self.master} appName={self.appName}>"

    def __reduce__(self) -> NoReturn:
        raise PySparkRuntimeError(errorClass="CONTEXT_ONLY_VALID_ON_DRIVER", messageParameters={})

    # Settings

    @property
    def version(self) -> str:
        return str(self._session.version)

    @functools.cached_property
    def defaultParallelism(self) -> int:
        local = re.fullmatch(r"local(?:\[(\d+)(?:,\s*\d+)?\])?", self.master)
        given = self._conf.get("spark.default.parallelism") or (local and (local[1] or 1))
        return int(given or self._session.conf.get("spark.shoal.slots", None) or os.cpu_count() or 1)

    @property
    def defaultMinPartitions(self) -> int:
        return min(self.defaultParallelism, 2)

    @property
    def _jsc(self) -> _java.JavaObject | None:
        return None if self._session.is_stopped else _java.java_context(self._session)

    def getConf(self) -> Any:
        return SparkConf().setAll(self._conf.getAll())

    @classmethod
    def setSystemProperty(cls, key: str, value: str) -> None:
        cls._defaults[key] = value

    @classmethod
    def getSystemProperty(cls, key: str) -> str | None:
        return cls._default_settings().get(key)

    @classmethod
    def _default_settings(cls) -> dict[str, str]:
        return {**_submitted.settings(), **cls._defaults}

    def setLogLevel(self, logLevel: str) -> None:
        _java.logger("").setLevel(logLevel)

    def setCheckpointDir(self, dirName: str) -> None:
        """The name is only told back: the server keeps checkpoints."""
        self._checkpoint_folder = dirName

    def getCheckpointDir(self) -> str | None:
        return self._checkpoint_folder

    def sparkUser(self) -> str:
        return os.environ.get("SPARK_USER") or getpass.getuser()

    # RDDs

    def parallelize(self, c: Iterable[T], numSlices: int | None = None) -> RDD[T]:
        count = lineage.positive(self.defaultParallelism if numSlices is None else int(numSlices))
        return RDD(self, local_items.node_of(self._session, c, count, self._batch_items))

    def range(self, start: int, end: int | None = None, step: int = 1, numSlices: int | None = None) -> RDD[int]:
        bounds = (0, start) if end is None else (start, end)
        return self.parallelize(builtins.range(*bounds, step), numSlices)

    def emptyRDD(self) -> RDD[Any]:
        return RDD(self, lineage.concatenate([], []))

    def textFile(self, name: str, minPartitions: int | None = None, use_unicode: bool = True) -> RDD[Any]:
        lines: RDD[str] = RDD(self, from_frames.Lines(self._session, name, minPartitions or self.defaultMinPartitions))
        return (lines if use_unicode else lines.map(str.encode)).setName(name)

    def wholeTextFiles(self, path: str, minPartitions: int | None = None, use_unicode: bool = True) -> RDD[Any]:
        rows: RDD[Any] = RDD(self, from_frames.Rows(files.whole_texts(self._session, path), slices=minPartitions))
        texts = rows.map(lambda row: (files.url_of(row[0]), row[1])) if _shipping.is_local() else rows.map(tuple)
        return texts if use_unicode else texts.map(lambda file: (file[0].encode(), file[1].encode()))

    def binaryFiles(self, path: str, minPartitions: int | None = None) -> RDD[tuple[str, bytes]]:
        return files.read_binaries(self, path, minPartitions or self.defaultParallelism)

    def pickleFile(self, name: str, minPartitions: int | None = None) -> RDD[Any]:
        return RDD(self, files.SavedPickles(self._session, name))

    def union(self, rdds: Sequence[RDD[T]]) -> RDD[T]:
        rdds = [rdd for rdd in rdds if rdd.getNumPartitions()]
        nodes, partitioner = [rdd._node for rdd in rdds], rdds[0].partitioner if rdds else None
        if partitioner and all(rdd.partitioner == partitioner for rdd in rdds):
            return RDD(self, lineage.concatenate(nodes, lineage.side_by_side(nodes)), partitioner)
        reads = [[(at, index)] for at, node in enumerate(nodes) for index in builtins.range(node.count)]
        return RDD(self, lineage.concatenate(nodes, reads))

    def runJob(
        self,
        rdd: RDD[T],
        partitionFunc: Callable[[Iterator[T]], Iterable[U]],
        partitions: Sequence[int] | None = None,
        allowLocal: bool = False,
    ) -> list[U]:
        return list(stages.fetch(self._session, rdd.mapPartitions(partitionFunc)._node, partitions))

    sequenceFile = binaryRecords = refused("Hadoop's input formats", HADOOP_FORMATS)
    hadoopFile = hadoopRDD = newAPIHadoopFile = newAPIHadoopRDD = sequenceFile

    # What functions share

    def broadcast(self, value: T) -> Broadcast[T]:
        return Broadcast._of(value)

    def accumulator(self, value: Any, accum_param: Any = None) -> Any:
        if accum_param is None:
            if not isinstance(value, (int, float, complex)):
                raise TypeError(f"No default accumulator param for type {type(value)}")
            accum_param = accumulators.AddingAccumulatorParam(type(value)())
        return Accumulator(next(_accumulator_ids), value, accum_param)

    def addFile(self, path: str, recursive: bool = False) -> None:
        self.listFiles.append(_shipping.add(path, recursive=recursive))

    def addPyFile(self, path: str) -> None:
        self.listFiles.append(_shipping.add(path, is_library=True))

    def addArchive(self, path: str) -> None:
        self.listArchives.append(_shipping.add(path, is_archive=True))

    # Jobs

    def setLocalProperty(self, key: str, value: str | None) -> None:
        if key == _GROUP:
            self.removeJobTag(_tag_of(self.getLocalProperty(key) or ""))
            if value:
                self._session.addTag(_tag_of(value))
        setattr(self._properties, key, value)

    def getLocalProperty(self, key: str) -> str | None:
        return vars(self._properties).get(key)

    def setJobDescription(self, value: str | None) -> None:
        self.setLocalProperty("spark.job.description", value)

    def setJobGroup(self, groupId: str, description: str, interruptOnCancel: bool = False) -> None:
        self.setLocalProperty(_GROUP, groupId)
        self.setJobDescription(description)

    def setInterruptOnCancel(self, interruptOnCancel: bool) -> None:
        """The processes of a cancelled job are always ended."""

    def addJobTag(self, tag: str) -> None:
        self._session.addTag(tag)

    def removeJobTag(self, tag: str) -> None:
        if tag in self._session.getTags():
            self._session.removeTag(tag)

    def getJobTags(self) -> set[str]:
        return {tag for tag in self._session.getTags() if not tag.startswith(_GROUP_TAG)}

    def clearJobTags(self) -> None:
        for tag in self.getJobTags():
            self.removeJobTag(tag)

    def cancelJobGroup(self, groupId: str) -> None:
        self._session.interruptTag(_tag_of(groupId))

    def cancelJobsWithTag(self, tag: str) -> None:
        self._session.interruptTag(tag)

    def cancelAllJobs(self) -> None:
        self._session.interruptAll()

    statusTracker = show_profiles = dump_profiles = refused("Spark's status and profiles", "See `shoal job ls`.")


def _tag_of(group: str) -> str:
    """A tag cannot have commas."""
    return _GROUP_TAG + group.encode().hex()
