"""`parallelize`: the driver's items as partitions."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from typing import Any

import pyarrow as pa

from .._shipping import dumps
from . import blocks
from .lineage import Narrow, Node, share
from .stages import union_of

#: Items of no more bytes travel in the function of each stage. Others are stored first, so many bytes at a time.
INLINE_BYTES_MAX = 256 << 10
UPLOAD_BYTES_TARGET = 32 << 20
#: Spark deals out batches of at most so many items, which decides where partitions end.
BATCH_ITEMS_MAX = 1024


def node_of(session: Any, items: Iterable[Any], count: int, batch_items: int) -> Node:
    if isinstance(items, range):
        numbers = items
        return Narrow([], lambda index, _: numbers[share(len(numbers), index, count)], [[]] * count)
    items = list(items)
    batch = max(1, min(len(items) // count, batch_items or BATCH_ITEMS_MAX))
    shares = (share(-(-len(items) // batch), index, count) for index in range(count))
    parts = [list(blocks.pickles_of(items[its.start * batch : its.stop * batch], dumps)) for its in shares]
    return LocalItems(session, parts)


class LocalItems(Narrow):
    def __init__(self, session: Any, parts: list[list[bytes]]) -> None:
        super().__init__([], lambda index, _: blocks.items_of(parts[index]), [[]] * len(parts))
        self._session, self._parts = session, parts
        self.is_small = sum(len(data) for part in parts for data in part) <= INLINE_BYTES_MAX

    def blocks(self) -> Any:
        if self.stored is None and not self.is_small:
            rows = ((index, at, data) for index, part in enumerate(self._parts) for at, data in enumerate(part))
            tables = map(pa.table, blocks.batches_of(rows, UPLOAD_BYTES_TARGET))
            self.stored = union_of([self._session.createDataFrame(table).localCheckpoint() for table in tables])
        return self.stored

    def items(self, limit: int | None) -> list[Any]:
        return list(itertools.islice(blocks.items_of(itertools.chain(*self._parts)), limit))
