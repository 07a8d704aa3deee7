# mypy: disable-error-code="misc"
"""The transformations of RDDs of keys and values."""

from __future__ import annotations

import bisect
import copy
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar

from pyspark.rddsampler import RDDStratifiedSampler
from pyspark.resultiterable import ResultIterable

from . import combining
from .hashing import portable_hash
from .lineage import positive
from .partitioners import Partitioner

if TYPE_CHECKING:
    from .rdd import RDD

K = TypeVar("K")
V = TypeVar("V")
U = TypeVar("U")
Hash = Callable[[Any], int]

#: A sort finds its bounds from so many keys for each partition.
SAMPLED_KEYS = 20


def _same(key: K) -> K:
    return key


class Pairs:
    def keys(self: RDD[tuple[K, V]]) -> RDD[K]:
        return self.mapPartitions(lambda pairs: (pair[0] for pair in pairs))

    def values(self: RDD[tuple[K, V]]) -> RDD[V]:
        return self.mapPartitions(lambda pairs: (pair[1] for pair in pairs))

    def mapValues(self: RDD[tuple[K, V]], f: Callable[[V], U]) -> RDD[tuple[K, U]]:
        return self.mapPartitions(lambda pairs: ((pair[0], f(pair[1])) for pair in pairs), True)

    def flatMapValues(self: RDD[tuple[K, V]], f: Callable[[V], Iterable[U]]) -> RDD[tuple[K, U]]:
        return self.mapPartitions(lambda pairs: ((pair[0], value) for pair in pairs for value in f(pair[1])), True)

    def sampleByKey(
        self: RDD[tuple[K, V]], withReplacement: bool, fractions: dict[K, float], seed: int | None = None
    ) -> RDD[tuple[K, V]]:
        if any(fraction < 0 for fraction in fractions.values()):
            raise ValueError("Fractions must be nonnegative.")
        return self._sampled(RDDStratifiedSampler(withReplacement, fractions, seed))

    def partitionBy(
        self: RDD[tuple[K, V]], numPartitions: int | None, partitionFunc: Hash = portable_hash
    ) -> RDD[tuple[K, V]]:
        partitioner = Partitioner(self._reducers(numPartitions), partitionFunc)
        if partitioner == self.partitioner:
            return self
        return self._shuffled(partitioner.numPartitions, partitioner.scatter, partitioner)

    def _reducers(self: RDD[Any], count: int | None) -> int:
        if count is not None:
            return positive(count)
        is_set = self.context._conf.contains("spark.default.parallelism")
        return self.context.defaultParallelism if is_set else self.getNumPartitions()

    # Combining

    def combineByKey(
        self: RDD[tuple[K, V]],
        createCombiner: Callable[[V], U],
        mergeValue: Callable[[U, V], U],
        mergeCombiners: Callable[[U, U], U],
        numPartitions: int | None = None,
        partitionFunc: Hash = portable_hash,
    ) -> RDD[tuple[K, U]]:
        return self._combine(
            combining.combining(createCombiner, mergeValue), mergeCombiners, numPartitions, partitionFunc
        )

    def reduceByKey(
        self: RDD[tuple[K, V]],
        func: Callable[[V, V], V],
        numPartitions: int | None = None,
        partitionFunc: Hash = portable_hash,
    ) -> RDD[tuple[K, V]]:
        return self._combine(combining.combining(None, func), func, numPartitions, partitionFunc)

    def aggregateByKey(
        self: RDD[tuple[K, V]],
        zeroValue: U,
        seqFunc: Callable[[U, V], U],
        combFunc: Callable[[U, U], U],
        numPartitions: int | None = None,
        partitionFunc: Hash = portable_hash,
    ) -> RDD[tuple[K, U]]:
        fill = combining.combining(lambda value: seqFunc(copy.deepcopy(zeroValue), value), seqFunc)
        return self._combine(fill, combFunc, numPartitions, partitionFunc)

    def foldByKey(
        self: RDD[tuple[K, V]],
        zeroValue: V,
        func: Callable[[V, V], V],
        numPartitions: int | None = None,
        partitionFunc: Hash = portable_hash,
    ) -> RDD[tuple[K, V]]:
        return self.aggregateByKey(zeroValue, func, func, numPartitions, partitionFunc)

    def _combine(
        self: RDD[tuple[K, V]], fill: combining.Fill, merge: Callable[[U, U], U], count: int | None, place: Hash
    ) -> RDD[tuple[K, U]]:
        memory = self.context._memory_mib
        partly = self.mapPartitions(lambda pairs: combining.combine_partly(pairs, fill, memory), True)
        return partly.partitionBy(count, place).mapPartitions(lambda pairs: combining.merge(pairs, merge, memory), True)

    def groupByKey(
        self: RDD[tuple[K, V]], numPartitions: int | None = None, partitionFunc: Hash = portable_hash
    ) -> RDD[tuple[K, Iterable[V]]]:
        memory, placed = self.context._memory_mib, self.partitionBy(numPartitions, partitionFunc)
        return placed.mapPartitions(lambda pairs: combining.group(pairs, memory), True).mapValues(ResultIterable)

    # Joins

    def cogroup(
        self: RDD[tuple[K, V]], other: RDD[tuple[K, U]], numPartitions: int | None = None
    ) -> RDD[tuple[K, tuple[Iterable[Any], ...]]]:
        return self._sides([other], numPartitions).mapValues(lambda sides: tuple(map(ResultIterable, sides)))

    def groupWith(
        self: RDD[tuple[K, V]], other: RDD[Any], *others: RDD[Any]
    ) -> RDD[tuple[K, tuple[Iterable[Any], ...]]]:
        return self._sides([other, *others], None).mapValues(lambda sides: tuple(map(ResultIterable, sides)))

    def join(
        self: RDD[tuple[K, V]], other: RDD[tuple[K, U]], numPartitions: int | None = None
    ) -> RDD[tuple[K, tuple[V, U]]]:
        return self._join(other, numPartitions, [], [])

    def leftOuterJoin(
        self: RDD[tuple[K, V]], other: RDD[tuple[K, U]], numPartitions: int | None = None
    ) -> RDD[tuple[K, tuple[V, U | None]]]:
        return self._join(other, numPartitions, [], [None])

    def rightOuterJoin(
        self: RDD[tuple[K, V]], other: RDD[tuple[K, U]], numPartitions: int | None = None
    ) -> RDD[tuple[K, tuple[V | None, U]]]:
        return self._join(other, numPartitions, [None], [])

    def fullOuterJoin(
        self: RDD[tuple[K, V]], other: RDD[tuple[K, U]], numPartitions: int | None = None
    ) -> RDD[tuple[K, tuple[V | None, U | None]]]:
        return self._join(other, numPartitions, [None], [None])

    def subtractByKey(
        self: RDD[tuple[K, V]], other: RDD[tuple[K, U]], numPartitions: int | None = None
    ) -> RDD[tuple[K, V]]:
        return self._sides([other], numPartitions).flatMapValues(lambda sides: () if sides[1] else sides[0])

    def _join(
        self: RDD[Any], other: RDD[Any], count: int | None, no_left: list[None], no_right: list[None]
    ) -> RDD[Any]:
        def matches(groups: Iterator[Any]) -> Iterator[Any]:
            for key, (lefts, rights) in groups:
                for left in lefts or no_left:
                    for right in rights or no_right:
                        yield key, (left, right)

        return self._sides([other], count).mapPartitions(matches, True)

    def _sides(self: RDD[Any], others: list[RDD[Any]], count: int | None) -> RDD[tuple[Any, list[list[Any]]]]:
        """Returns each key with a list of its values in each RDD."""
        memory, width = self.context._memory_mib, len(others) + 1

        def tag(side: int, rdd: RDD[Any]) -> RDD[Any]:
            return rdd.mapPartitions(lambda pairs: ((pair[0], (side, pair[1])) for pair in pairs), True)

        def separate(pairs: Iterator[Any]) -> Iterator[Any]:
            for key, tagged in combining.group(pairs, memory):
                sides: list[list[Any]] = [[], []] if width == 2 else [[] for _ in range(width)]
                for side, value in tagged:
                    sides[side].append(value)
                yield key, sides

        together = self.context.union(list(itertools.starmap(tag, enumerate([self, *others]))))
        return together.partitionBy(count).mapPartitions(separate, True)

    # Sorting

    def sortByKey(
        self: RDD[tuple[K, V]],
        ascending: bool = True,
        numPartitions: int | None = None,
        keyfunc: Callable[[K], Any] = _same,
    ) -> RDD[tuple[K, V]]:
        count = self._reducers(numPartitions)
        if count == 1:
            return self.coalesce(1)._sort_partitions(ascending, keyfunc)
        total = self.count()
        if not total:
            return self
        keys = sorted(map(keyfunc, self.sample(False, min(1, SAMPLED_KEYS * count / total), 1).keys().collect()))
        bounds = [keys[len(keys) * index // count] for index in range(1, count) if keys]

        def place(key: K) -> int:
            index = bisect.bisect_left(bounds, keyfunc(key))
            return index if ascending else count - 1 - index

        return self.repartitionAndSortWithinPartitions(count, place, ascending, keyfunc)

    def repartitionAndSortWithinPartitions(
        self: RDD[tuple[K, V]],
        numPartitions: int | None = None,
        partitionFunc: Hash = portable_hash,
        ascending: bool = True,
        keyfunc: Callable[[K], Any] = _same,
    ) -> RDD[tuple[K, V]]:
        return self.partitionBy(numPartitions, partitionFunc)._sort_partitions(ascending, keyfunc)

    def _sort_partitions(self: RDD[tuple[K, V]], ascending: bool, key: Callable[[K], Any]) -> RDD[tuple[K, V]]:
        memory = self.context._memory_mib
        return self.mapPartitions(lambda pairs: combining.sort(pairs, lambda it: key(it[0]), ascending, memory), True)
