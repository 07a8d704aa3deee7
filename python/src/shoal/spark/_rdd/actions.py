# mypy: disable-error-code="misc"
"""The methods of RDDs that run jobs."""

from __future__ import annotations

import functools
import heapq
import itertools
import math
import random
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar

from .._refusals import HADOOP_FORMATS, refused
from . import combining, files, stages
from .from_frames import Lines, Rows

if TYPE_CHECKING:
    from .rdd import RDD

T = TypeVar("T")
U = TypeVar("U")

#: Each further job of `take` reads so many times the partitions of those before.
TAKE_GROWTH = 4
#: `treeAggregate` merges on the peers if there are more partitions.
TREE_PARTITIONS_MIN = 16


class Actions:
    def collect(self: RDD[T]) -> list[T]:
        items = self._source.items(None) if self._plain_source else None
        return list(self.toLocalIterator()) if items is None else items

    def toLocalIterator(self: RDD[T], prefetchPartitions: bool = False) -> Iterator[T]:
        return stages.fetch(self.context._session, self._node)

    def collectAsMap(self: RDD[tuple[T, U]]) -> dict[T, U]:
        return dict(self.collect())

    def lookup(self: RDD[tuple[T, U]], key: T) -> list[U]:
        return self.filter(lambda pair: pair[0] == key).values().collect()

    def take(self: RDD[T], num: int) -> list[T]:
        items = self._source.items(num) if self._plain_source and num > 0 else None
        if items is not None:
            return items
        items, done = [], 0
        while len(items) < num and done < self.getNumPartitions():
            partitions = range(self.getNumPartitions())[done : done + max(1, done * TAKE_GROWTH)]
            items += self.context.runJob(self, functools.partial(_head, num - len(items)), partitions)
            done = partitions.stop
        return items[:num]

    def first(self: RDD[T]) -> T:
        for item in self.take(1):
            return item
        raise ValueError("RDD is empty")

    def isEmpty(self: RDD[T]) -> bool:
        return not self.take(1)

    def top(self: RDD[T], num: int, key: Any = None) -> list[T]:
        return heapq.nlargest(num, self.mapPartitions(lambda it: heapq.nlargest(num, it, key)).toLocalIterator(), key)

    def takeOrdered(self: RDD[T], num: int, key: Any = None) -> list[T]:
        if num < 0:
            raise ValueError("top N cannot be negative.")
        return heapq.nsmallest(num, self.mapPartitions(lambda it: heapq.nsmallest(num, it, key)).toLocalIterator(), key)

    def takeSample(self: RDD[T], withReplacement: bool, num: int, seed: int | None = None) -> list[T]:
        if not 0 <= num < sys.maxsize:
            raise ValueError(f"Sample size cannot be {'negative' if num < 0 else f'greater than {sys.maxsize - 1}'}.")
        total, draws = num and self.count(), random.Random(seed)
        if not total:
            return []
        fraction = _oversampled(num, total, withReplacement)
        wanted = num if withReplacement else min(num, total)
        while len(items := self.sample(withReplacement, fraction, seed).collect()) < wanted:
            seed = draws.randint(0, sys.maxsize)
        draws.shuffle(items)
        return items[:num]

    def foreach(self: RDD[T], f: Callable[[T], object]) -> None:
        self.map(f).count()

    def foreachPartition(self: RDD[T], f: Callable[[Iterator[T]], object]) -> None:
        # A generator does its work only when it is read.
        self.mapPartitions(lambda items: result if isinstance(result := f(items), Iterable) else ()).count()

    def count(self: RDD[T]) -> int:
        if isinstance(source := self._plain_source, (Lines, Rows)):
            return int(source.frame.count())
        return sum(self._sizes())

    def _sizes(self: RDD[T]) -> list[int]:
        return self._each(lambda items: sum(1 for _ in items))

    def _each(self: RDD[T], f: Callable[[Iterator[T]], U]) -> list[U]:
        return self.context.runJob(self, lambda items: [f(items)])

    def countByValue(self: RDD[T]) -> dict[T, int]:
        counts: Counter[T] = Counter()
        for part in self._each(Counter):
            counts.update(part)
        return defaultdict(int, counts)

    def countByKey(self: RDD[tuple[T, U]]) -> dict[T, int]:
        return self.keys().countByValue()

    def reduce(self: RDD[T], f: Callable[[T, T], T]) -> T:
        for result in _reduce(f, self.mapPartitions(functools.partial(_reduce, f)).toLocalIterator()):
            return result
        raise ValueError("Can not reduce() empty RDD")

    def fold(self: RDD[T], zeroValue: T, op: Callable[[T, T], T]) -> T:
        return self.aggregate(zeroValue, op, op)

    def aggregate(self: RDD[T], zeroValue: U, seqOp: Callable[[U, T], U], combOp: Callable[[U, U], U]) -> U:
        return functools.reduce(combOp, self._each(lambda items: functools.reduce(seqOp, items, zeroValue)), zeroValue)

    def treeReduce(self: RDD[T], f: Callable[[T, T], T], depth: int = 2) -> T:
        if depth < 1:
            raise ValueError(f"Depth cannot be smaller than 1 but got {depth}.")
        count = self.getNumPartitions()
        if depth == 1 or count <= TREE_PARTITIONS_MIN:
            return self.reduce(f)
        fewer = int(count ** (1 - 1 / depth))
        keyed = self.mapPartitionsWithIndex(lambda at, items: [(at * fewer // count, it) for it in _reduce(f, items)])
        return keyed.partitionBy(fewer).values().treeReduce(f, depth - 1)

    def treeAggregate(
        self: RDD[T], zeroValue: U, seqOp: Callable[[U, T], U], combOp: Callable[[U, U], U], depth: int = 2
    ) -> U:
        parts = self.mapPartitions(lambda items: [functools.reduce(seqOp, items, zeroValue)])
        return parts.treeReduce(combOp, depth) if self.getNumPartitions() else zeroValue

    def reduceByKeyLocally(self: RDD[tuple[T, U]], func: Callable[[U, U], U]) -> dict[T, U]:
        fill, memory = combining.combining(None, func), self.context._memory_mib
        table: dict[T, U] = {}
        fill(table, self.mapPartitions(lambda pairs: combining.combine_partly(pairs, fill, memory)).toLocalIterator())
        return table

    def saveAsTextFile(self: RDD[T], path: str, compressionCodecClass: str | None = None) -> None:
        files.save_lines(self, str(path), compressionCodecClass or "")

    def saveAsPickleFile(self: RDD[T], path: str, batchSize: int = 10) -> None:
        files.save_pickles(self, str(path))

    saveAsSequenceFile = refused("Hadoop's output formats", HADOOP_FORMATS)
    saveAsHadoopFile = saveAsHadoopDataset = saveAsNewAPIHadoopFile = saveAsNewAPIHadoopDataset = saveAsSequenceFile


def _head(count: int, items: Iterator[T]) -> Iterator[T]:
    return itertools.islice(items, count)


def _reduce(f: Callable[[T, T], T], items: Iterator[T]) -> list[T]:
    return [functools.reduce(f, items, first) for first in _head(1, items)]


def _oversampled(wanted: int, total: int, has_replacement: bool) -> float:
    """Returns the fraction that nearly always gives enough items. It is Spark's, so that a seed gives the same."""
    share = wanted / total
    if has_replacement:
        return share + (9 if wanted < 12 else 5) * math.sqrt(share / total)
    margin = math.log(20_000) / total
    return min(1, share + margin + math.sqrt(margin * (margin + 2 * share)))
