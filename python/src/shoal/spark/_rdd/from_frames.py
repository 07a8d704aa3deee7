"""DataFrames and text files as partitions.

A first job measures the engine's partitions. From that, each task knows in which of Spark's partitions its rows are.
The blocks hold Arrow, so rows become Python objects only in the task that reads them.
"""

from __future__ import annotations

import functools
import itertools
import math
import pickle
import re
from collections import Counter
from collections.abc import Iterator
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql.conversion import ArrowTableToRowsConversion

from . import blocks
from .blocks import POSITION_BITS, Block
from .lineage import Node

#: Hadoop's largest split of a local file, and the share by which a file's last split may be larger.
SPLIT_BYTES_MAX = 32 << 20
SPLIT_SLACK = 0.1

#: The tables below this hint keep the versions that they had at its first request.
_VERSIONS_HINT = "versions of tables"
_POSITION = "monotonically_increasing_id() AS position"
_TASK = f"shiftright(monotonically_increasing_id(), {POSITION_BITS}) AS task"
_COMPRESSED = (".gz", ".zst", ".zstd", ".deflate", ".lz4", ".snappy")
#: The steps of a client's plan that keep partitions.
_NARROW = {"Drop", "Filter", "MapPartitions", "NADrop", "NAFill", "NAReplace", "Project", "Sample", "SubqueryAlias"}
_NARROW |= {"ToDF", "ToSchema", "WithColumns", "WithColumnsRenamed"}


class Rows(Node):
    """The rows of a DataFrame, or the texts in its only column. `slices` asks for that many even partitions."""

    def __init__(self, frame: Any, is_text: bool = False, slices: int | None = None) -> None:
        self.frame, self.is_text, self._slices = frame, is_text, slices

    @property
    def count(self) -> int:
        return self._layout[0]

    def items(self, limit: int | None) -> list[Any]:
        rows: list[Any] = self.frame.collect() if limit is None else self.frame.take(limit)
        return [row[0] for row in rows] if self.is_text else rows

    def blocks(self) -> Any:
        return self._packed if self.stored is None else self.stored

    @functools.cached_property
    def _layout(self) -> tuple[int, bool]:
        """The number of partitions, and whether they are even slices and not the engine's."""
        if self._slices:
            return self._slices, True
        declared = _declared_layout(self.frame._plan, self.frame.sparkSession.sparkContext)
        return declared or (max(self._sizes, default=0) + 1, False)

    @functools.cached_property
    def _sizes(self) -> dict[int, int]:
        return dict(sorted(self.frame.selectExpr(_TASK).groupBy("task").count().collect()))

    @functools.cached_property
    def _packed(self) -> Any:
        (count, is_sliced), schema = self._layout, None if self.is_text else self.frame.schema
        sizes = self._sizes if is_sliced and count > 1 else {}
        starts, total = dict(zip(sizes, itertools.accumulate(sizes.values(), initial=0))), sum(sizes.values())

        def pack(batch: Any) -> Iterator[Block]:
            positions = batch["position"].to_numpy()
            parts = positions >> POSITION_BITS
            if total:
                numbers = positions - (parts << POSITION_BITS) + starts.get(parts[0], total)
                parts = ((numbers + 1) * count - 1) // total
            return _cut(batch.select(range(batch.num_columns - 1)), np.minimum(parts, count - 1), positions, schema)

        def rdd_of_rows(batches: Any) -> Any:
            return blocks.batches_of(block for batch in batches if len(batch) for block in pack(batch))

        unique = self.frame.toDF(*(f"_{at}" for at in range(len(self.frame.columns))))
        return unique.selectExpr("*", _POSITION).mapInArrow(rdd_of_rows, blocks.SCHEMA)


class Lines(Node):
    """The lines of files, in Hadoop's splits."""

    def __init__(self, session: Any, paths: str, count_min: int) -> None:
        reader = session.read.option("shoal.refuseSubfolders", True)
        self.frame, self._count_min = reader.text(split_paths(paths)), count_min

    @property
    def count(self) -> int:
        return self._splits[0]

    def items(self, limit: int | None) -> list[Any]:
        return Rows(self.frame.select("value"), is_text=True).items(limit)

    def blocks(self) -> Any:
        return self._splits[1] if self.stored is None else self.stored

    @functools.cached_property
    def _splits(self) -> tuple[int, Any]:
        lines = self.frame.selectExpr("input_file_name() AS file", _TASK, "octet_length(value) + 1 AS size")
        sizes: Counter[str] = Counter()
        starts, splits, count = {}, {}, 0
        for task, file, size in sorted(lines.groupBy("task", "file").sum("size").collect()):
            starts[file, task] = sizes[file]
            sizes[file] += size
        split_bytes = max(1, min(sum(sizes.values()) // self._count_min, SPLIT_BYTES_MAX))
        for file, size in sizes.items():
            its = 1 if file.endswith(_COMPRESSED) else max(1, math.ceil(size / split_bytes - SPLIT_SLACK))
            splits[file] = count, count + its - 1
            count += its

        def pack(batches: Any) -> Iterator[Block]:
            offsets = Counter(starts)
            for batch in batches:
                for start, end in _runs(batch["file"].dictionary_encode().indices.to_numpy()):
                    texts, files, positions = batch[start:end].columns
                    key = files[0].as_py(), positions[0].as_py() >> POSITION_BITS
                    lengths = pc.binary_length(texts).to_numpy().astype(np.int64) + 1
                    ends = lengths.cumsum() + offsets[key]
                    offsets[key] = ends[-1]
                    first, last = splits.get(key[0], (0, 0))
                    # A line belongs to the split that has the line break before it.
                    parts = np.clip(first + (ends - lengths - 1) // split_bytes, first, last)
                    yield from _cut(pa.record_batch({"value": texts}), parts, positions.to_numpy(), None)

        def rdd_of_lines(batches: Any) -> Any:
            return blocks.batches_of(pack(batches))

        lines = self.frame.selectExpr("value", "input_file_name() AS file", _POSITION)
        return max(count, 1), lines.mapInArrow(rdd_of_lines, blocks.SCHEMA)


def pin_versions(frame: Any) -> Any:
    """Returns a DataFrame that keeps reading the present versions of its Delta tables. Costs one analysis."""
    pinned = frame.hint(_VERSIONS_HINT)
    # The hint's own schema may be known without a request.
    _ = pinned.selectExpr("1").schema
    return pinned


def split_paths(paths: str) -> list[str]:
    """Commas separate paths, but not inside the braces of a glob."""
    return re.split(r",(?![^{]*\})", str(paths))


def _declared_layout(plan: Any, context: Any) -> tuple[int, bool] | None:
    while not hasattr(plan, "rdd_partitions") and (
        type(plan).__name__ in _NARROW
        or not getattr(plan, "is_global", True)
        or (type(plan).__name__ == "Hint" and plan._name == _VERSIONS_HINT)
    ):
        plan = plan._child
    kind = type(plan).__name__
    count = next(filter(None, map(vars(plan).get, ("rdd_partitions", "_num_partitions", "num_partitions"))), None)
    if (kind == "Range" and not count) or kind.endswith("LocalRelation"):
        return context.defaultParallelism, True
    if count and kind == "Repartition" and not plan._shuffle:
        before = _declared_layout(plan._child, context)
        return before and (min(count, before[0]), before[1])
    return (count, False) if count else None


def _runs(values: Any) -> Iterator[tuple[int, int]]:
    bounds = [0, *(np.flatnonzero(np.diff(values)) + 1).tolist(), len(values)] if len(values) else []
    return itertools.pairwise(bounds)


def _cut(batch: Any, parts: Any, positions: Any, schema: Any) -> Iterator[Block]:
    rows = blocks.next_count(len(parts), batch.nbytes, blocks.BLOCK_BYTES_TARGET, blocks.BLOCK_ITEMS_MAX)
    for first, end in _runs(parts):
        for start in range(first, end, rows):
            block = _ArrowBlock(batch[start : min(start + rows, end)], schema)
            yield int(parts[start]), int(positions[start]), pickle.dumps(block)


class _ArrowBlock:
    """Unpickles as a list of rows, or of texts if there is no schema."""

    def __init__(self, batch: Any, schema: Any) -> None:
        self._arguments = batch.schema.serialize().to_pybytes() + batch.serialize().to_pybytes(), schema

    def __reduce__(self) -> tuple[Any, ...]:
        return _decode, self._arguments


def _decode(stream: bytes, schema: Any) -> Any:
    table = pa.ipc.open_stream(stream).read_all()
    return table[0].to_numpy().tolist() if schema is None else ArrowTableToRowsConversion.convert(table, schema)
