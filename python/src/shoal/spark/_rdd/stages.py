"""Cuts a lineage into stages, and runs each as a job.

blocks of the inputs, each with the task that reads it ─┬─▶ repartition by task ─▶ mapInArrow(Task) ─▶ blocks
                                   a row for each task ─┘
"""

from __future__ import annotations

import itertools
import json
import os
import pickle
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from typing import Any

import pyarrow as pa
from pyspark.accumulators import _accumulatorRegistry
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from .._shipping import environment, pickle_data
from . import blocks
from .lineage import Narrow, Node, Shuffle, ancestry, share
from .task import START, Step, Task

#: More partitions than this share tasks.
TASKS_MAX = 1024
#: The server gives a `range` at most so many partitions.
RANGE_TASKS_MAX = 64

_INPUT = StructType([*StructType().add("task", "integer").add("step", "integer"), *blocks.SCHEMA])
_stage_ids = itertools.count()
_accumulating = threading.Lock()

Finish = Callable[[int, Iterator[Any]], Iterable[Any]]


def fetch(session: Any, node: Node, partitions: Sequence[int] | None = None) -> Iterator[Any]:
    """Computes partitions, and yields their items in order."""
    wanted = range(node.count) if partitions is None else partitions
    if not all(0 <= index < node.count for index in wanted):
        raise ValueError(f"Attempting to access a non-existent partition. Total number of partitions: {node.count}")
    if not wanted:
        return
    _store_ancestors(session, node)
    with closing(blocks.Spool()) as spool:
        for part, position, data in _download(_Stage(session, node, _in_place, sorted(set(wanted))).to_blocks(True)):
            spool.add(part, position, data)
        _apply_reports(spool.read(blocks.REPORTS))
        for index in wanted:
            yield from blocks.items_of(spool.read(index))


def frame_of(session: Any, node: Node, to_batches: Finish, schema: Any) -> Any:
    """Returns a DataFrame of the Arrow batches that a function makes of each partition."""
    _store_ancestors(session, node)
    stage = _Stage(session, node, to_batches, range(node.count))
    if stage.code.has_accumulators:
        # Rows have no place for reports.
        return frame_of(session, Shuffle(node, node.count, _in_place), to_batches, schema)
    return stage.to_rows(schema)


def union_of(frames: list[Any]) -> Any:
    half = len(frames) // 2
    return union_of(frames[:half]).union(union_of(frames[half:])) if half else frames[0]


def _store_ancestors(session: Any, last: Node) -> None:
    # Nodes leave the list, so that the blocks of a loop's earlier rounds are freed while it runs.
    waiting = ancestry(last)[::-1]
    while waiting:
        node = waiting.pop()
        if node.is_kept:
            with vars(node).setdefault("_storing", threading.Lock()):
                if node.stored is None:
                    node.stored = _store(session, node)
                if node.is_final:
                    node.parents = ()


def _store(session: Any, node: Node) -> Any:
    source, scatter = (node.parents[0], node.scatter) if isinstance(node, Shuffle) else (node, _in_place)
    stage = _Stage(session, source, scatter, range(source.count))
    # Reading the reports takes a further job.
    is_reporting = stage.code.has_accumulators or b"print" in stage.code.data
    stored = stage.to_blocks(is_reporting).localCheckpoint()
    if is_reporting:
        _apply_reports(data for _, _, data in sorted(_download(stored.where("part < 0"))))
    return stored


def _in_place(index: int, items: Iterator[Any]) -> Iterator[tuple[int, bytes]]:
    return ((index, data) for data in blocks.pickles_of(items))


def _download(frame: Any) -> Iterator[tuple[Any, ...]]:
    client = frame.sparkSession.client
    answers = client.to_table_as_iterator(frame._plan.to_proto(client), {})
    yield from blocks.rows_of(answer for answer in answers if isinstance(answer, pa.Table))


def _apply_reports(reports: Iterable[bytes]) -> None:
    for printed, added in map(pickle.loads, reports):
        sys.stderr.write(printed)
        with _accumulating:
            for key, term in added.items():
                _accumulatorRegistry[key].add(term)


def _time_zone() -> str:
    """Returns the driver's, so that a row has the same datetimes in a function as after `collect`."""
    of_machine = os.path.realpath("/etc/localtime").rpartition("/zoneinfo/")[2]
    return environment.get("TZ", os.environ.get("TZ", of_machine))


class _Stage:
    def __init__(self, session: Any, last: Node, finish: Finish, partitions: Sequence[int]) -> None:
        self.session, self.nodes = session, ancestry(last)
        self.inputs = {at: frame for at, node in enumerate(self.nodes) if (frame := node.blocks()) is not None}
        positions = {node: at for at, node in enumerate(self.nodes)}
        self.steps = [
            Step(node.compute, [positions[parent] for parent in node.parents], node.reads)
            if at not in self.inputs and isinstance(node, Narrow)
            else None
            for at, node in enumerate(self.nodes)
        ]
        self.code = pickle_data((self.steps, finish))
        tasks = max(1, min(len(partitions), TASKS_MAX))
        self.shares = [partitions[share(len(partitions), task, tasks)] for task in range(tasks)]

    def to_blocks(self, is_reporting: bool) -> Any:
        return self._run(Task.to_blocks, blocks.SCHEMA, is_reporting)

    def to_rows(self, schema: Any) -> Any:
        return self._run(Task.to_batches, schema, False)

    def _run(self, method: Callable[[Task, Iterator[Any]], Iterator[Any]], schema: Any, is_reporting: bool) -> Any:
        properties = dict(vars(self.session.sparkContext._properties))
        task = Task(self.code.data, self.shares, next(_stage_ids), properties, _time_zone(), is_reporting)

        def rdd_stage(batches: Any) -> Any:
            return method(task, batches)

        frame = self._input()
        # This saves asking the server.
        frame._cached_schema = _INPUT
        return frame.mapInArrow(rdd_stage, schema)

    def _input(self) -> Any:
        tasks = len(self.shares)
        is_spread = not self.inputs and tasks <= RANGE_TASKS_MAX
        starts = self.session.range(0, tasks, 1, tasks if is_spread else 1)
        starts = starts.selectExpr("int(id) task", f"{START} step", "0 part", "id position", "X'' data")
        if is_spread:
            return starts
        frames: list[Any] = []
        # `F.col` takes longer, since it looks for its caller.
        columns = [F.expr(name) for name in blocks.SCHEMA.names]
        for at, readers in self._readers().items():
            if all(its == [part] for part, its in enumerate(readers)):
                task = columns[0]
            else:
                task = F.explode(F.get(F.from_json(F.lit(json.dumps(readers)), "array<array<int>>"), "part"))
            frame = self.inputs[at]
            if frames and self.nodes[at].stored is None:
                # It reads the numbers of its tasks, which in a later branch of a union do not start at 0.
                frame = frame.repartitionById(min(len(readers), TASKS_MAX), columns[0])
            # Reports go along unread, since a filter would gather thousands of blocks into one batch.
            frames.append(frame.select(task.alias("task"), F.lit(at).alias("step"), *columns))
        return union_of([*frames, starts]).repartitionById(tasks, F.expr("task"))

    def _readers(self) -> dict[int, list[list[int]]]:
        """Returns the tasks that read each partition of each input."""
        readers: dict[int, list[list[int]]] = {at: [[] for _ in range(self.nodes[at].count)] for at in self.inputs}
        for task, partitions in enumerate(self.shares):
            waiting, seen = [(len(self.steps) - 1, index) for index in partitions], set()
            while waiting:
                at, index = source = waiting.pop()
                if source not in seen:
                    seen.add(source)
                    if step := self.steps[at]:
                        waiting += step.inputs(index)
                    else:
                        readers[at][index].append(task)
        return {at: its for at, its in readers.items() if any(its)}
