"""Sends each item to the partition that Spark sends it to."""

from __future__ import annotations

import itertools
import struct
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from . import blocks
from .hashing import PLAIN, portable_hash

#: What a task holds of a shuffle before it sends blocks.
BUFFER_BYTES_TARGET = 8 << 20
BUFFER_ITEMS_MAX = 200_000
#: `repartition` deals out so many items at a time.
DEALT_ITEMS = 10

_32, _64 = (1 << 32) - 1, (1 << 64) - 1


@dataclass(frozen=True)
class Partitioner:
    numPartitions: int
    partitionFunc: Callable[[Any], int]

    def __call__(self, key: Any) -> int:
        return self.partitionFunc(key) % self.numPartitions

    def scatter(self, _: int, pairs: Iterator[Any]) -> Iterator[tuple[int, bytes]]:
        count, place = self.numPartitions, self.partitionFunc
        plain = PLAIN if place is portable_hash else ()

        def fill(buckets: dict[int, list[Any]], some: Iterable[Any]) -> None:
            for key, value in some:
                bucket = buckets[(hash(key) if type(key) in plain else place(key)) % count]
                bucket.append(key)
                bucket.append(value)

        return _buffer(pairs, fill, are_pairs=True)


def deal(count: int, index: int, items: Iterator[Any]) -> Iterator[tuple[int, bytes]]:
    """Deals out in turn, from a partition that is drawn with the index as the seed."""
    numbers = itertools.count((_draw(index, count) + 1) * DEALT_ITEMS)

    def fill(buckets: dict[int, list[Any]], some: Iterable[Any]) -> None:
        for item, number in zip(some, numbers):
            buckets[number // DEALT_ITEMS % count].append(item)

    return _buffer(items, fill, are_pairs=False)


def _buffer(
    items: Iterator[Any], fill: Callable[[dict[int, list[Any]], Iterable[Any]], None], are_pairs: bool
) -> Iterator[tuple[int, bytes]]:
    count, block_items = 64, 16
    while True:
        buckets: dict[int, list[Any]] = defaultdict(list)
        fill(buckets, itertools.islice(items, count))
        if not buckets:
            return
        size, step = 0, block_items * (2 if are_pairs else 1)
        for part, bucket in buckets.items():
            for start in range(0, len(bucket), step):
                some = bucket[start : start + step]
                data = blocks.dumps(blocks.FlatPairs(some) if are_pairs else some)
                size += len(data)
                yield int(part), data
        block_items = blocks.next_count(count, size, blocks.BLOCK_BYTES_TARGET, blocks.BLOCK_ITEMS_MAX)
        count = blocks.next_count(count, size, BUFFER_BYTES_TARGET, BUFFER_ITEMS_MAX)


def _draw(seed: int, bound: int) -> int:
    """The first `nextInt(bound)` of Spark's XORShift generator."""
    words = struct.unpack("<II", struct.pack(">q", seed))
    low = _murmur3(words, 0x3C074A61)
    state = _murmur3(words, low) << 32 | low
    state ^= state << 21 & _64
    state ^= state >> 35
    bits = (state ^ state << 4) & _32 >> 1
    return bits % bound if bound & (bound - 1) else bits * bound >> 31


def _murmur3(words: tuple[int, ...], state: int) -> int:
    for word in words:
        word = word * 0xCC9E2D51 & _32
        state ^= (word << 15 | word >> 17) * 0x1B873593 & _32
        state = ((state << 13 | state >> 19) * 5 + 0xE6546B64) & _32
    state ^= 4 * len(words)
    state = (state ^ state >> 16) * 0x85EBCA6B & _32
    state = (state ^ state >> 13) * 0xC2B2AE35 & _32
    return state ^ state >> 16
