"""Combines the values of each key in a partition. Keys keep the order of their first values until memory is full."""

from __future__ import annotations

import itertools
import mmap
import operator
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from pyspark import shuffle

#: Adds pairs to a table.
Fill = Callable[[dict[Any, Any], Iterable[Any]], None]

#: The memory of the process is measured after so many items, at first and at most.
CHUNK_ITEMS_MIN, CHUNK_ITEMS_MAX = 128, 32768


def combining(create: Callable[[Any], Any] | None, add: Callable[[Any, Any], Any]) -> Fill:
    def fill(table: dict[Any, Any], pairs: Iterable[Any]) -> None:
        get, missing = table.get, object()
        for key, value in pairs:
            before = get(key, missing)
            if before is missing:
                table[key] = value if create is None else create(value)
            else:
                table[key] = add(before, value)

    return fill


def append(table: dict[Any, Any], pairs: Iterable[Any]) -> None:
    get = table.get
    for key, value in pairs:
        values = get(key)
        if values is None:
            table[key] = [value]
        else:
            values.append(value)


def combine_partly(pairs: Iterator[Any], fill: Fill, memory_mib: int) -> Iterator[Any]:
    """Before a shuffle, a full table is sent and a new one begun."""

    def tables() -> Iterator[Iterable[Any]]:
        table: dict[Any, Any] = {}
        # A process seldom gives memory back, so later tables take as many items as the first.
        count = _fill_memory(table, pairs, fill, memory_mib)
        while table:
            yield table.items()
            table.clear()
            fill(table, itertools.islice(pairs, count))

    return itertools.chain.from_iterable(tables())


def merge(pairs: Iterator[Any], add: Callable[[Any, Any], Any], memory_mib: int) -> Iterable[Any]:
    """After a shuffle, a full table goes to PySpark's merger, which spills to disk."""
    table: dict[Any, Any] = {}
    if not _fill_memory(table, pairs, combining(None, add), memory_mib):
        return table.items()
    return _spill(shuffle.ExternalMerger, table, pairs, add)


def group(pairs: Iterator[Any], memory_mib: int) -> Iterable[Any]:
    """Returns each key with its values, which may be on disk."""
    table: dict[Any, Any] = {}
    if not _fill_memory(table, pairs, append, memory_mib):
        return table.items()
    return _spill(shuffle.ExternalGroupBy, table, ((key, [value]) for key, value in pairs), operator.iadd)


def sort(items: Iterator[Any], key: Callable[[Any], Any], ascending: bool, memory_mib: int) -> Iterator[Any]:
    yield from shuffle.ExternalSorter(_limit(memory_mib)).sorted(items, key=key, reverse=not ascending)


def _spill(kind: Any, table: dict[Any, Any], pairs: Iterator[Any], add: Callable[[Any, Any], Any]) -> Iterator[Any]:
    merger = kind(shuffle.Aggregator(None, None, add), shuffle.get_used_memory())
    merger.data = table
    merger.mergeCombiners(pairs)
    yield from merger.items()


def _used_mib() -> int:
    """Gives what PySpark's function does, in a fraction of its time."""
    try:
        with open("/proc/self/statm", "rb", buffering=0) as pages:
            return int(pages.read().split()[1]) * mmap.PAGESIZE >> 20
    except OSError:
        return int(shuffle.get_used_memory())


def _limit(memory_mib: int) -> int:
    return max(memory_mib, _used_mib() + memory_mib // 4)


def _fill_memory(table: dict[Any, Any], pairs: Iterator[Any], fill: Fill, memory_mib: int) -> int:
    """Returns the number of items after which memory was full, or 0 if all have fitted."""
    limit, total, count = 0, 0, CHUNK_ITEMS_MIN
    for first in pairs:
        # Earlier steps have filled their own tables by now.
        limit = limit or _limit(memory_mib)
        fill(table, [first])
        fill(table, itertools.islice(pairs, count - 1))
        total += count
        if _used_mib() > limit:
            return total
        count = min(total, CHUNK_ITEMS_MAX)
    return 0
