"""A Dask scheduler that runs tasks on the peers. Importing it needs Dask."""

from __future__ import annotations

import heapq
import queue
import sys
from collections.abc import Hashable, Mapping
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any, Self

from .._error import Error
from .._worker.dask_tasks import run_with_dask_config
from .caller import caller_named
from .dask import shuffle_by_tasks

try:
    import dask
    from dask._task_spec import Alias, DataNode, convert_legacy_graph, cull, fuse_linear_task_spec
    from dask.core import flatten
    from dask.local import nested_get
    from dask.order import order
    from dask.utils import key_split

    from .dask_config import settings_for_tasks
    from .dask_stores import split_stores
except ImportError as error:
    raise Error(
        f"Dask 2025.4 or later is needed: {error}", "install it here and on the peers: pip install dask"
    ) from error

if TYPE_CHECKING:
    from .._calls.call_options import Submitter

#: So many tasks for each slot are submitted at a time. More gather better, and hold more values in memory.
TASKS_PER_SLOT_MAX = 4

#: Dask's tasks by their keys.
Graph = dict[Hashable, Any]


class DaskScheduler:
    """Computes Dask's graphs on the peers. Pass it as ``scheduler=``, or make it the default in a ``with`` block."""

    def __init__(self, submitter: Submitter) -> None:
        self._submitter = submitter
        self._blocks: list[ExitStack] = []

    def __enter__(self) -> Self:
        settings = shuffle_by_tasks()
        settings.enter_context(dask.config.set(scheduler=self))
        self._blocks.append(settings)
        return self

    def __exit__(self, *_: object) -> None:
        self._blocks.pop().close()

    def __call__(self, graph: Any, keys: Any, **_options: Any) -> Any:
        """Returns the values of a key, or of nested lists of keys. Ignores the options of other schedulers."""
        wanted = set(flatten([keys]))
        tasks = cull(convert_legacy_graph(_materialize(graph)), list(wanted))
        if missing := wanted.union(*(task.dependencies for task in tasks.values())) - tasks.keys():
            hint = "build it anew: it may refer to values that another scheduler holds"
            raise Error(f"Dask's graph has no task for the key {missing.pop()!r}", hint)
        tasks, local_keys = split_stores(tasks)
        # A task that runs in the program is fused with neither its inputs nor its dependents.
        unfused = wanted.union(local_keys, *(tasks[key].dependencies for key in local_keys))
        computation = _Computation(self._submitter, fuse_linear_task_spec(tasks, unfused), wanted, local_keys)
        return nested_get(keys, computation.run())


class _LocalValue(Future[Any]):
    """A value that the program has. It is scattered when a task on a peer first needs it."""

    def __init__(self, value: Any) -> None:
        super().__init__()
        self.scattered: Future[Any] | None = None
        self.set_result(value)


class _Computation:
    """Submits the tasks of one graph as their inputs are done, in Dask's order, which keeps few values alive."""

    def __init__(self, submitter: Submitter, tasks: Graph, wanted: set[Hashable], local_keys: set[Hashable]) -> None:
        self._submitter = submitter
        self._settings = settings_for_tasks()
        self._local_keys = local_keys
        self._tasks = tasks
        self._wanted = wanted
        self._priority: dict[Hashable, int] = order(tasks)
        self._dependents: dict[Hashable, list[Hashable]] = {key: [] for key in tasks}
        for key, task in tasks.items():
            for dependency in task.dependencies:
                self._dependents[dependency].append(key)
        #: For each task, how many of its inputs are not done, and how many of its dependents are not submitted.
        self._inputs_left = {key: len(task.dependencies) for key, task in tasks.items()}
        self._uses_left = {key: len(dependents) for key, dependents in self._dependents.items()}
        #: A heap. Keys cannot be compared, so their position breaks ties.
        self._ready: list[tuple[int, int, Hashable]] = []
        self._position = {key: position for position, key in enumerate(tasks)}
        self._running: dict[Hashable, Future[Any]] = {}
        self._done: dict[Hashable, Future[Any]] = {}
        self._ended: queue.SimpleQueue[Hashable] = queue.SimpleQueue()

    def run(self) -> dict[Hashable, Any]:
        """Returns the wanted values. An exception, of a task or from Ctrl-C, cancels the tasks that are left."""
        running_max = TASKS_PER_SLOT_MAX * self._submitter._session._count_slots()
        for key, left in self._inputs_left.items():
            if not left:
                self._make_ready(key)
        try:
            while self._ready or self._running:
                if self._ready and len(self._running) < running_max and self._ended.empty():
                    self._start(heapq.heappop(self._ready)[-1])
                else:
                    self._finish(self._await_end())
            return {key: self._done[key].result() for key in self._wanted}
        finally:
            for future in self._running.values():
                future.cancel()
            # A traceback may keep this object for long.
            self._running.clear()
            self._done.clear()

    def _await_end(self) -> Hashable:
        """Waits in steps: once Polars has installed its signal handler, Ctrl-C ends no wait without a timeout."""
        while True:
            with suppress(queue.Empty):
                return self._ended.get(timeout=1)

    def _make_ready(self, key: Hashable) -> None:
        heapq.heappush(self._ready, (self._priority[key], self._position[key], key))

    def _start(self, key: Hashable) -> None:
        task = self._tasks[key]
        inputs = {dependency: self._done[dependency] for dependency in task.dependencies}
        if isinstance(task, Alias):
            future = inputs[task.target]
        elif isinstance(task, DataNode):
            future = _LocalValue(task.value)
        elif key in self._local_keys:
            future = _LocalValue(task({dependency: its.result() for dependency, its in inputs.items()}))
        else:
            sent = {dependency: self._as_argument(its) for dependency, its in inputs.items()}
            caller = caller_named(key_split(key))
            future = self._submitter.submit(caller, run_with_dask_config, self._settings, task, sent)
        self._running[key] = future
        ended = self._ended
        future.add_done_callback(lambda _: ended.put(key))
        for dependency in inputs:
            self._uses_left[dependency] -= 1
            if not self._uses_left[dependency] and dependency not in self._wanted:
                del self._done[dependency]

    def _as_argument(self, future: Future[Any]) -> Future[Any]:
        if not isinstance(future, _LocalValue):
            return future
        if future.scattered is None:
            future.scattered = self._submitter._session.scatter(future.result())
        return future.scattered

    def _finish(self, key: Hashable) -> None:
        future = self._done[key] = self._running.pop(key)
        if (error := future.exception()) is not None:
            raise error
        for dependent in self._dependents[key]:
            self._inputs_left[dependent] -= 1
            if not self._inputs_left[dependent]:
                self._make_ready(dependent)


def _materialize(graph: Any) -> Graph:
    """The tasks of a graph or an expression.

    With ``scheduler=``, Dask has planned its shuffles before it calls the scheduler. So the outputs of each
    shuffle through a folder become aliases for those of a shuffle by tasks, and culling removes the former.
    """
    if isinstance(graph, Mapping):
        return dict(graph)
    tasks = dict(graph.__dask_graph__())
    shuffles = sys.modules.get("dask.dataframe.dask_expr._shuffle")
    if shuffles is not None and hasattr(graph, "find_operations"):
        for on_disk in graph.find_operations(shuffles.DiskShuffle):
            by_tasks = shuffles.TaskShuffle(*on_disk.operands)
            tasks.update(by_tasks._layer())
            tasks.update((old, Alias(old, new)) for old, new in zip(on_disk.__dask_keys__(), by_tasks.__dask_keys__()))
    return tasks
