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
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from .._refusals import HADOOP_FORMATS, refuse, refused
from .._shipping import is_local
from . import combining, stages, to_frames
from .from_frames import Lines, Rows

if TYPE_CHECKING:
    from .rdd import RDD

T = TypeVar("T")
U = TypeVar("U")

#: Each further job of `take` reads so many times the partitions of those before.
TAKE_GROWTH = 4
#: `treeAggregate` merges on the peers if there are more partitions.
TREE_PARTITIONS_MIN = 16

_CODECS = {"": "none", "GzipCodec": "gzip", "ZStandardCodec": "zstd"}


class Actions:
    def collect(self: RDD[T]) -> list[T]:
        items = None if self._node.is_kept else self._node.items(None)
        return list(self.toLocalIterator()) if items is None else items

    def toLocalIterator(self: RDD[T], prefetchPartitions: bool = False) -> Iterator[T]:
        return stages.fetch(self.context._session, self._node)

    def collectAsMap(self: RDD[tuple[T, U]]) -> dict[T, U]:
        return dict(self.collect())

    def lookup(self: RDD[tuple[T, U]], key: T) -> list[U]:
        return self.filter(lambda pair: pair[0] == key).values().collect()

    def take(self: RDD[T], num: int) -> list[T]:
        items = None if self._node.is_kept or num <= 0 else self._node.items(num)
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
        if isinstance(self._node, (Lines, Rows)) and not self._node.is_kept:
            return int(self._node.frame.count())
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
        codec = (compressionCodecClass or "").rpartition(".")[2]
        if codec not in _CODECS:
            refuse(f"writing with {codec}", "Use GzipCodec or ZStandardCodec.")
        folder = Path(str(path).removeprefix("file:"))
        # After a chdir, the name may be that of other files here than at the server.
        is_new_here = is_local() and not folder.exists()
        to_frames.lines_of(self.mapPartitions(iter)).write.text(str(path), compression=_CODECS[codec])
        if is_new_here:
            _name_as_hadoop(folder, self.getNumPartitions() if not codec else 0)

    saveAsPickleFile = saveAsSequenceFile = refused("Hadoop's output formats", HADOOP_FORMATS)
    saveAsHadoopFile = saveAsHadoopDataset = saveAsNewAPIHadoopFile = saveAsNewAPIHadoopDataset = saveAsPickleFile


def _name_as_hadoop(folder: Path, count: int) -> None:
    """Renames `part-00000-….txt` to `part-00000` if each partition has one file, and adds those of empty ones."""
    files = list(folder.glob("part-*-*.txt*"))
    names = [f"part-{file.name.split('-')[1]}{file.name.partition('.txt')[2]}" for file in files]
    if files and len(set(names)) == len(names):
        for file, name in zip(files, names):
            file.rename(folder / name)
        for index in range(count if count <= stages.TASKS_MAX else 0):
            (folder / f"part-{index:05}").touch()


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
