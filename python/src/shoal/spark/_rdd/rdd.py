"""The class `RDD`, with the transformations of any items."""

from __future__ import annotations

import copy
import functools
import itertools
import random
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Generic, NoReturn, TypeVar

from pyspark import StorageLevel
from pyspark.errors import PySparkRuntimeError
from pyspark.rddsampler import RDDRangeSampler, RDDSampler

from .._class_names import NamedAsInSpark
from .._refusals import refused
from . import lineage, partitioners, streams, to_frames
from .actions import Actions
from .hashing import portable_hash
from .lineage import Narrow, Node, Scatter, Shuffle
from .pairs import Pairs
from .partitioners import Partitioner
from .snapshots import snapshot
from .statistics import Statistics

if TYPE_CHECKING:
    from .._context import SparkContext

T = TypeVar("T")
U = TypeVar("U")
Transform = Callable[[int, Iterator[Any]], Iterable[Any]]

_ids = itertools.count()


class RDD(Actions, Pairs, Statistics, Generic[T], metaclass=NamedAsInSpark):
    """A partitioned collection of Python objects. Its methods are those of PySpark's class."""

    #: Each partition of the source goes through these.
    _functions: tuple[Transform, ...] = ()

    def __init__(self, context: SparkContext, node: Node, partitioner: Partitioner | None = None) -> None:
        self.context = self.ctx = context
        self.partitioner, self._source, self._id = partitioner, node, next(_ids)
        self.is_cached = self.is_checkpointed = self._is_local_checkpoint = False
        self._level = StorageLevel.NONE
        self._name: str | None = None

    @functools.cached_property
    def _node(self) -> Node:
        """Its first use fixes what the functions have captured, as that of `_jrdd` does in PySpark."""
        if not self._functions:
            return self._source
        return Narrow([self._source], snapshot(functools.partial(_pipeline, self._functions)))

    @property
    def _plain_source(self) -> Node | None:
        """The source, if this RDD neither changes nor keeps it."""
        return None if self._functions or self._source.is_kept else self._source

    def id(self) -> int:
        return self._id

    def name(self) -> str | None:
        return self._name

    def setName(self, name: str) -> RDD[T]:
        self._name = name
        return self

    def getNumPartitions(self) -> int:
        return self._source.count

    def toDebugString(self) -> bytes:
        nodes = reversed(lineage.ancestry(self._node))
        lines = (f"({it.count}) {type(it).__name__}{'' if it.stored is None else ' [stored]'}" for it in nodes)
        return "\n |  ".join(lines).encode()

    def __repr__(self) -> str:
        return f"{self._name or ''} PythonRDD[{self._id}]".lstrip()

    def __reduce__(self) -> NoReturn:
        raise PySparkRuntimeError(errorClass="RDD_TRANSFORM_ONLY_VALID_ON_DRIVER", messageParameters={})

    def toDF(self, schema: Any = None, sampleRatio: float | None = None) -> Any:
        return to_frames.frame_of(self, schema, sampleRatio, True)

    # Keeping

    def cache(self) -> RDD[T]:
        return self.persist()

    def persist(self, storageLevel: Any = StorageLevel.MEMORY_ONLY) -> RDD[T]:
        self.is_cached = self._node.is_kept = True
        self._level = storageLevel
        return self

    def unpersist(self, blocking: bool = False) -> RDD[T]:
        self.is_cached, self._level = False, StorageLevel.NONE
        if not self._node.is_final:
            self._node.is_kept, self._node.stored = False, None
        return self

    def getStorageLevel(self) -> Any:
        return self._level

    def checkpoint(self) -> None:
        self.is_checkpointed = self._node.is_kept = self._node.is_final = True
        self._source, self._functions = self._node, ()

    def localCheckpoint(self) -> None:
        self.checkpoint()
        self._is_local_checkpoint = True

    def isCheckpointed(self) -> bool:
        return self.is_checkpointed and self._node.stored is not None

    def isLocallyCheckpointed(self) -> bool:
        return self._is_local_checkpoint

    def getCheckpointFile(self) -> None:
        """The server keeps a checkpoint, in no file of the program's."""

    # Within partitions. In a generator, a function's `StopIteration` is an error; `map` would drop the other items.

    def mapPartitionsWithIndex(
        self, f: Callable[[int, Iterator[T]], Iterable[U]], preservesPartitioning: bool = False
    ) -> RDD[U]:
        source, before = (self._node, ()) if self.is_cached else (self._source, self._functions)
        rdd: RDD[U] = PipelinedRDD(self.context, source, self.partitioner if preservesPartitioning else None)
        rdd._functions = (*before, f)
        return rdd

    mapPartitionsWithSplit = mapPartitionsWithIndex

    def mapPartitions(self, f: Callable[[Iterator[T]], Iterable[U]], preservesPartitioning: bool = False) -> RDD[U]:
        return self.mapPartitionsWithIndex(lambda _, items: f(items), preservesPartitioning)

    def map(self, f: Callable[[T], U], preservesPartitioning: bool = False) -> RDD[U]:
        return self.mapPartitions(lambda items: (f(item) for item in items), preservesPartitioning)

    def flatMap(self, f: Callable[[T], Iterable[U]], preservesPartitioning: bool = False) -> RDD[U]:
        return self.mapPartitions(
            lambda items: itertools.chain.from_iterable(f(item) for item in items), preservesPartitioning
        )

    def filter(self, f: Callable[[T], object]) -> RDD[T]:
        return self.mapPartitions(lambda items: (item for item in items if f(item)), True)

    def glom(self) -> RDD[list[T]]:
        return self.mapPartitions(lambda items: [list(items)])

    def keyBy(self, f: Callable[[T], U]) -> RDD[tuple[U, T]]:
        return self.mapPartitions(lambda items: ((f(item), item) for item in items))

    def pipe(self, command: str, env: dict[str, str] | None = None, checkCode: bool = False) -> RDD[str]:
        return self.mapPartitions(lambda items: streams.pipe(items, command, env or {}, checkCode))

    def sample(self, withReplacement: bool, fraction: float, seed: int | None = None) -> RDD[T]:
        if not fraction >= 0:
            raise ValueError("Fraction must be nonnegative.")
        return self._sampled(RDDSampler(withReplacement, fraction, seed))

    def randomSplit(self, weights: Sequence[float], seed: int | None = None) -> list[RDD[T]]:
        if min(weights) < 0 or not sum(weights) > 0:
            raise ValueError("Weights must be nonnegative, and their sum positive")
        seed = random.getrandbits(32) if seed is None else seed
        bounds = [0.0, *itertools.accumulate(weight / sum(weights) for weight in weights)]
        return [self._sampled(RDDRangeSampler(low, high, seed)) for low, high in itertools.pairwise(bounds)]

    def _sampled(self, sampler: Any) -> RDD[T]:
        # A sampler has state, and a task may read two of its partitions at once.
        return self.mapPartitionsWithIndex(lambda index, items: copy.copy(sampler).func(index, items), True)

    def zipWithIndex(self) -> RDD[tuple[T, int]]:
        starts = [0, *itertools.accumulate(self._sizes() if self.getNumPartitions() > 1 else ())]
        return self.mapPartitionsWithIndex(lambda index, items: zip(items, itertools.count(starts[index])))

    def zipWithUniqueId(self) -> RDD[tuple[T, int]]:
        count = self.getNumPartitions()
        return self.mapPartitionsWithIndex(lambda index, items: zip(items, itertools.count(index, count)))

    barrier = refused("barrier stages", "Use mapPartitions, with tasks that do not wait for each other.")
    withResources = refused("resource profiles", "Leave the call out: a task takes one slot of a peer.")

    # Across partitions

    def union(self, other: RDD[T]) -> RDD[T]:
        return self.context.union([self, other])

    __add__ = union

    def zip(self, other: RDD[U]) -> RDD[tuple[T, U]]:
        if self.getNumPartitions() != other.getNumPartitions():
            raise ValueError("Can only zip with RDD which has the same number of partitions")
        nodes = [self._node, other._node]
        return RDD(self.context, Narrow(nodes, streams.zip_exactly, lineage.side_by_side(nodes)))

    def cartesian(self, other: RDD[U]) -> RDD[tuple[T, U]]:
        reads = [[(0, left), (1, right)] for left in range(self._node.count) for right in range(other._node.count)]
        return RDD(self.context, Narrow([self._node, other._node], streams.product, reads))

    def repartition(self, numPartitions: int) -> RDD[T]:
        count = lineage.positive(numPartitions)
        return self._shuffled(count, functools.partial(partitioners.deal, count))

    def _shuffled(self, count: int, scatter: Scatter, partitioner: Partitioner | None = None) -> RDD[T]:
        return RDD(self.context, Shuffle(self.mapPartitions(iter)._node, count, snapshot(scatter)), partitioner)

    def coalesce(self, numPartitions: int, shuffle: bool = False) -> RDD[T]:
        if shuffle:
            return self.repartition(numPartitions)
        old = [(0, index) for index in range(self.getNumPartitions())]
        count = min(lineage.positive(numPartitions), len(old))
        reads = [old[lineage.share(len(old), index, count)] for index in range(count)]
        return RDD(self.context, lineage.concatenate([self._node], reads))

    def distinct(self, numPartitions: int | None = None) -> RDD[T]:
        return self._as_keys()._combine(dict.update, lambda *_: None, numPartitions, portable_hash).keys()

    def intersection(self, other: RDD[T]) -> RDD[T]:
        return self._as_keys().cogroup(other._as_keys()).filter(lambda pair: all(pair[1])).keys()

    def subtract(self, other: RDD[T], numPartitions: int | None = None) -> RDD[T]:
        return self._as_keys().subtractByKey(other._as_keys(), numPartitions).keys()

    def _as_keys(self) -> RDD[tuple[T, None]]:
        return self.mapPartitions(lambda items: zip(items, itertools.repeat(None)))

    def groupBy(
        self,
        f: Callable[[T], U],
        numPartitions: int | None = None,
        partitionFunc: Callable[[U], int] = portable_hash,
    ) -> RDD[tuple[U, Iterable[T]]]:
        return self.keyBy(f).groupByKey(numPartitions, partitionFunc)

    def sortBy(self, keyfunc: Callable[[T], Any], ascending: bool = True, numPartitions: int | None = None) -> RDD[T]:
        return self.keyBy(keyfunc).sortByKey(ascending, numPartitions).values()


class PipelinedRDD(RDD[T]):
    """The result of a transformation within partitions."""


def _pipeline(functions: Sequence[Transform], index: int, inputs: Iterator[Iterator[Any]]) -> Iterator[Any]:
    items = next(inputs)
    for function in functions:
        items = iter(function(index, items))
    return items
