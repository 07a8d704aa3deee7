"""Runs the partitions of a stage, on a peer."""

from __future__ import annotations

import gc
import io
import os
import pickle
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext, redirect_stdout
from dataclasses import dataclass
from typing import Any, NamedTuple

from pyspark import TaskContext
from pyspark.accumulators import _accumulatorRegistry

from . import blocks
from .lineage import Compute, Reads

#: The step of the row that tells a task its number.
START = -1
#: What a partition prints beyond this does not reach the driver.
PRINTED_CHARS_MAX = 1 << 20
#: New objects between two searches for cycles. With Python's default, those take half of the time of a grouping.
COLLECTION_THRESHOLD = 200_000
#: Each step of a stage takes a few frames of the stack.
CALL_DEPTH = 5000


class Step(NamedTuple):
    """A narrow node, with its parents as positions in the stage."""

    compute: Compute
    parents: list[int]
    reads: Reads | None

    def inputs(self, index: int) -> list[tuple[int, int]]:
        return [(self.parents[at], its) for at, its in ([(0, index)] if self.reads is None else self.reads[index])]


@dataclass
class Task:
    #: The pickle of the steps, with `None` for those that arrive as blocks, and of the function that takes the result.
    code: bytes
    #: The partitions of each task.
    shares: list[Sequence[int]]
    stage: int
    properties: dict[str, str]
    #: That of naive datetimes. The worker sets the session's again for its next task.
    time_zone: str
    is_reporting: bool

    def to_batches(self, batches: Iterator[Any]) -> Iterator[Any]:
        for _, run in self._partitions(batches):
            yield from run()

    def to_blocks(self, batches: Iterator[Any]) -> Iterator[Any]:
        return blocks.batches_of(self._blocks(batches))

    def _blocks(self, batches: Iterator[Any]) -> Iterator[blocks.Block]:
        for index, run in self._partitions(batches):
            printed = _Printed()
            with redirect_stdout(printed) if self.is_reporting else nullcontext():
                for position, (part, data) in enumerate(run(), index << blocks.POSITION_BITS):
                    yield part, position, data
            added = {key: accumulator._value for key, accumulator in _accumulatorRegistry.items()}
            if added or printed.tell():
                yield blocks.REPORTS, index, blocks.dumps((printed.getvalue(), added))

    def _partitions(self, batches: Iterator[Any]) -> Iterator[tuple[int, Callable[[], Iterable[Any]]]]:
        with closing(blocks.Spool()) as spool:
            tasks = []
            for task, step, part, position, data in blocks.rows_of(batches):
                if step == START:
                    tasks.append(task)
                else:
                    spool.add((task, step, part), position, data)
            for task in sorted(tasks):
                for index in self.shares[task]:
                    with self._surroundings(index):
                        yield index, self._load(spool, task, index)

    def _load(self, spool: blocks.Spool, task: int, index: int) -> Callable[[], Iterable[Any]]:
        # Each partition gets its own copy of what the functions have captured.
        steps, finish = pickle.loads(self.code)

        def read(at: int, part: int) -> Iterator[Any]:
            step: Step | None = steps[at]
            if step is None:
                return blocks.items_of(spool.read((task, at, part)))
            return iter(step.compute(part, (read(*source) for source in step.inputs(part))))

        return lambda: finish(index, read(len(steps) - 1, index))

    @contextmanager
    def _surroundings(self, index: int) -> Iterator[None]:
        os.environ["TZ"] = self.time_zone
        time.tzset()
        _accumulatorRegistry.clear()
        context = TaskContext._getOrCreate()
        context._partitionId, context._stageId, context._taskAttemptId = index, self.stage, self.stage << 32 | index
        context._attemptNumber, context._cpus, context._resources, context._localProperties = 0, 1, {}, self.properties
        thresholds, depth = gc.get_threshold(), sys.getrecursionlimit()
        gc.set_threshold(COLLECTION_THRESHOLD)
        sys.setrecursionlimit(max(depth, CALL_DEPTH))
        try:
            yield
        finally:
            gc.set_threshold(*thresholds)
            sys.setrecursionlimit(depth)
            TaskContext._setTaskContext(None)


class _Printed(io.StringIO):
    """Copies the start of what goes to the job's log."""

    def write(self, text: str) -> int:
        super().write(text[: PRINTED_CHARS_MAX - self.tell()])
        return sys.stderr.write(text)
