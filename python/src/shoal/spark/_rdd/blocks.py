"""Blocks: pickled lists of items, each with its partition and its position there."""

from __future__ import annotations

import itertools
import pickle
import tempfile
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import Any

import pyarrow as pa
from pyspark import cloudpickle
from pyspark.sql.types import StructType

#: Partition, position and pickle.
Block = tuple[int, int, bytes]

SCHEMA = StructType().add("part", "integer").add("position", "long").add("data", "binary")
_ARROW_SCHEMA = pa.schema({"part": pa.int32(), "position": pa.int64(), "data": pa.binary()})

#: A position has the producing partition above these bits, as `monotonically_increasing_id` does.
POSITION_BITS = 33
#: The partition of the blocks that hold what a task has printed and added to accumulators.
REPORTS = -1

BLOCK_BYTES_TARGET = 256 << 10
BLOCK_ITEMS_MAX = 16384
BATCH_BYTES_TARGET = 1 << 20
SPOOL_MEMORY_BYTES = 32 << 20


def dumps(value: object) -> bytes:
    """Pickles on a peer, where the quicker pickler fails for the classes of the program's main module."""
    try:
        return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)
    except (pickle.PicklingError, AttributeError, TypeError):
        return bytes(cloudpickle.dumps(value))


class FlatPairs:
    """Keys and values in turn, which unpickle as an iterator of pairs. Tuples take much longer to pickle."""

    def __init__(self, members: list[Any]) -> None:
        self._members = members

    def __reduce__(self) -> tuple[Any, ...]:
        return zip, (self._members[::2], self._members[1::2])


def pickles_of(items: Iterable[Any], dump: Callable[[Any], bytes] = dumps) -> Iterator[bytes]:
    items, count = iter(items), 8
    while some := list(itertools.islice(items, count)):
        data = dump(some)
        yield data
        count = next_count(count, len(data), BLOCK_BYTES_TARGET, BLOCK_ITEMS_MAX)


def next_count(count: int, size: int, size_target: int, count_max: int) -> int:
    """Returns how many items to take next, if `count` of them had `size` bytes."""
    return max(1, min(count * size_target // max(size, 1), count * 16, count_max))


def items_of(pickles: Iterable[bytes]) -> Iterator[Any]:
    return itertools.chain.from_iterable(map(pickle.loads, pickles))


def batches_of(blocks: Iterable[Block], bytes_target: int = BATCH_BYTES_TARGET) -> Iterator[Any]:
    waiting, size = [], 0
    for block in blocks:
        waiting.append(block)
        size += len(block[2])
        if size >= bytes_target:
            yield pa.record_batch(list(zip(*waiting)), schema=_ARROW_SCHEMA)
            waiting, size = [], 0
    if waiting:
        yield pa.record_batch(list(zip(*waiting)), schema=_ARROW_SCHEMA)


def rows_of(batches: Iterable[Any]) -> Iterator[tuple[Any, ...]]:
    for batch in batches:
        yield from zip(*(column.to_pylist() for column in batch.columns))


class Spool:
    """Takes pickles in any order, and gives those of a key by position. Many go to a temporary file."""

    def __init__(self) -> None:
        self._file = tempfile.SpooledTemporaryFile(SPOOL_MEMORY_BYTES)  # noqa: SIM115
        self._index: dict[Hashable, list[tuple[int, int, int]]] = defaultdict(list)

    def add(self, key: Hashable, position: int, data: bytes) -> None:
        """All are added before any is read."""
        self._index[key].append((position, self._file.tell(), len(data)))
        self._file.write(data)

    def read(self, key: Hashable) -> Iterator[bytes]:
        for _, start, size in sorted(self._index[key]):
            self._file.seek(start)
            yield self._file.read(size)

    def close(self) -> None:
        self._file.close()
