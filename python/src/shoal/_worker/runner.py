"""The process that calls the functions of one program."""

from __future__ import annotations

import base64
import contextvars
import faulthandler
import json
import mmap
import os
import pickle
import platform
import sys
import types
from collections.abc import AsyncIterator, Iterable
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any, Callable

import pyarrow as pa

from . import classes, dask_groups, dask_tasks, kept, log_levels, nested  # noqa: F401, pickles name their hooks
from .batches import BatchCalls, cut
from .context import copy_of_context
from .control import ANSWER, BEGUN, CALLS_SECONDS_MAX, DONE, FAILED, OUTCOME_HEAD, REQUEST_FILE, Outcome
from .environment import checked_reads
from .left_files import CALL_BYTES_MAX, TASK_BYTES_MAX, LeftFile, LeftFiles
from .outcomes import dump, dump_raised, raised_lines
from .refusal import Refusal
from .results import table_of_result
from .scope import Scope, garbage
from .slow_calls import shared_clock
from .surroundings import Surroundings
from .tables import concatenate, without_guessed_types
from .wire import Wire, batch_of

#: An answer goes in batches of about so many bytes.
BATCH_BYTES_TARGET = 8 << 20


class Runner:
    """Reads tasks from the worker's input, and answers them. Outcomes of calls wait in the spool, a file."""

    def __init__(self, kind: str, source: int, sink: int, spool: int) -> None:
        self._kind = kind
        self._source, self._sink, self._spool = os.fdopen(source, "rb"), os.fdopen(sink, "wb"), os.fdopen(spool, "ab")
        self._pid = os.getpid()
        self._worker_folder = os.getcwd()
        self._request: dict[str, Any] = {}
        self._paths: dict[str, str] = {}
        self._table: pa.Table | None = None
        #: The object of a mapped class, and the event loop of its calls.
        self._instance: Any = None
        self._loop: Any = None
        #: The settings that the imports of the current function have made.
        self._context = contextvars.Context()
        self._call_folder = os.path.expanduser("~/work")
        self._surroundings = Surroundings(self._call_folder)
        self._left_files = LeftFiles(self._call_folder)
        #: The files that the function has left for the current table.
        self._files: list[LeftFile] = []
        faulthandler.enable(2)
        nested.share_worker()

    def serve(self, control: int) -> None:
        """Does what the supervisor says."""
        for line in os.fdopen(control, "rb"):
            is_done = True
            if line.startswith(ANSWER):
                self._answer(json.loads(line[len(ANSWER) :]))
            else:
                is_done = self._do_task(control)
            os.write(control, DONE if is_done else FAILED)

    def _do_task(self, control: int) -> bool:
        with open(os.path.join(self._worker_folder, REQUEST_FILE), "rb") as file:
            self._request = json.load(file)
        values = self._request["values"].items()
        self._paths = {value: os.path.join(self._worker_folder, path) for value, path in values}
        kept.request = self._request
        self._surroundings.use_environment(self._request["environment"])
        if nesting := self._request.get("nesting"):
            nested.install_package(nesting["digest"], self._paths[nesting["package"]])
        with pa.ipc.open_stream(self._source) as batches:
            if self._kind != "calls":
                return self._map_batches(batches)
            tasks = [piece.as_py() for batch in batches for piece in batch["bytes"]]
        os.write(control, BEGUN)
        for task in tasks:
            self._make_calls(*self._calls_of(task))
        return True

    def _answer(self, metadata: dict[str, str] | None) -> None:
        table, self._table = self._table, None
        if table is None:
            spooled = memoryview(mmap.mmap(self._spool.fileno(), 0, access=mmap.ACCESS_READ))
            pieces = (spooled[at : at + BATCH_BYTES_TARGET] for at in range(0, len(spooled), BATCH_BYTES_TARGET))
            schema, batches = batch_of(b"").schema, map(batch_of, pieces)
        else:
            rows = max(table.num_rows * BATCH_BYTES_TARGET // max(table.nbytes, 1), 1)
            schema, batches = table.schema, table.to_batches(rows)
        files, self._files = {"files": base64.b64encode(pickle.dumps(self._files))} if self._files else {}, []
        with pa.ipc.new_stream(self._sink, schema.with_metadata({**(metadata or {}), **files})) as writer:
            for batch in batches:
                writer.write_batch(batch)
        self._sink.flush()

    def _calls_of(self, task: bytes) -> tuple[int, list[tuple[str, Wire, Wire, int | None]]]:
        """The task's number, and the name, function and arguments of each call, and from how many bytes its result is
        kept here. A task that is large is a value."""
        calls = pickle.loads(task)
        if isinstance(calls, str):
            with open(self._paths[calls], "rb") as file:
                calls = pickle.load(file)
        number, listed = calls
        return number, listed

    def _make_calls(self, task: int, calls: list[tuple[str, Wire, Wire, int | None]]) -> None:
        """Writes each outcome at once: the next call may end the process."""
        until = None
        for name, function, arguments, kept_bytes_min in calls:
            began = shared_clock()
            with Scope(self._paths) as scope:
                try:
                    with checked_reads():
                        call = self._load(scope, name, function, arguments)
                        if until is None:
                            # What the first one imports says nothing of how long calls take.
                            began = shared_clock()
                            until = began + CALLS_SECONDS_MAX
                            if len(calls) > 1:
                                self._write_outcome(Outcome.DEADLINE, until, b"%d" % task)
                        kind, data = _outcome_of(self._call(call), scope, kept_bytes_min)
                    if files := self._left_files.collect(CALL_BYTES_MAX):
                        kind, data = Outcome.WITH_FILES, pickle.dumps((files, int(kind), data))
                except kept.ValueLost as lost:
                    kind, data = Outcome.LOST, dump(lost.args[0])
                except Refusal as refusal:
                    kind, data = Outcome.REFUSED, dump(refusal.args)
                except BaseException as error:  # noqa: BLE001, it is the outcome
                    scope.explain(error)
                    kind, data = Outcome.RAISED, dump_raised(error)
                nested.end_call(has_returned=False)
                call = None
            self._tidy(has_failed=kind in (Outcome.LOST, Outcome.REFUSED, Outcome.RAISED))
            self._write_outcome(kind, shared_clock() - began, data)
            until = until or began + CALLS_SECONDS_MAX
            if shared_clock() > until:
                return

    def _write_outcome(self, kind: Outcome, seconds: float, data: bytes) -> None:
        self._spool.write(OUTCOME_HEAD.pack(kind, seconds, len(data)))
        self._spool.write(data)
        self._spool.flush()

    def _map_batches(self, batches: Iterable[pa.RecordBatch]) -> bool:
        """Keeps what the function gives for all batches, as one table; or spools its error."""
        failure = None
        with ExitStack() as task:
            try:
                with checked_reads():
                    self._table = self._table_for(self._function(task), batches)
                if self._request["is_stored"]:
                    self._left_files.refuse_any(self._request["program_names"])
                else:
                    self._files = self._left_files.collect(TASK_BYTES_MAX)
            except Refusal as refusal:
                failure = str(refusal)
            except BaseException as error:  # noqa: BLE001, it is told
                failure = raised_lines(error)
        self._tidy(has_failed=failure is not None)
        if failure is not None:
            self._spool.write(failure.encode(errors="backslashreplace"))
        self._spool.flush()
        return failure is None

    def _function(self, task: ExitStack) -> Any:
        """A copy of the function for this task, or the object that serves all tasks of this process."""
        if self._instance is None:
            scope = task.enter_context(Scope(self._paths))
            function = self._load(scope, self._request["name"], scope.wire(self._request["function"]), None)
            if not self._request.get("is_class"):
                return function
            import asyncio

            self._loop = asyncio.new_event_loop()
            asyncio.set_event_loop(self._loop)
            # An import may have seeded all processes alike.
            self._surroundings.reseed()
            self._instance = self._call(function)
            self._left_files.keep_for_object()
            # Its modules stay with it.
            task.pop_all()
        return self._instance

    def _table_for(self, function: Callable[..., Any], batches: Iterable[pa.RecordBatch]) -> pa.Table:
        """Also spools the number of failed rows, if there are any."""

        def call(batch: pa.RecordBatch, take: Callable[[Any], None]) -> None:
            value = self._call(partial(function, batch))
            if isinstance(value, types.AsyncGeneratorType):
                self._call(partial(_take_each_async, value, take))
            elif isinstance(value, types.GeneratorType):
                self._call(partial(_take_each, value, take), reseeds=False)
            else:
                take(value)

        def table_of(value: Any, given: pa.Schema) -> pa.Table:
            is_guessed = self._request["is_stored"] and type(value).__module__.startswith("pandas")
            table = table_of_result(value)
            return without_guessed_types(table, given) if is_guessed else table

        calls = BatchCalls(
            call, table_of, self._request.get("on_error", "raise"), self._request.get("max_consecutive_errors")
        )
        batches = cut(batches, self._request.get("batch_size"))
        table = calls.finish(concatenate([part for batch in batches for part in calls.tables_of(batch)]))
        if calls.failed_rows:
            self._spool.write(b"%d" % calls.failed_rows)
        return table

    def _load(self, scope: Scope, name: str, function: Wire, arguments: Wire | None) -> Any:
        """A function with its arguments, as a copy that no other call has."""
        what = "an argument of"
        self._context = contextvars.Context()

        def load(wire: Wire) -> Any:
            return scope.load(wire) if self._request.get("is_class") else self._context.run(scope.load, wire)

        try:
            args, kwargs = ((), {}) if arguments is None else load(arguments)
            what = "the function"
            # It comes last, so its variables replace those of values that were packed earlier.
            return partial(load(function), *args, **kwargs)
        except (kept.ValueLost, Refusal):
            raise
        except ModuleNotFoundError as missing:
            raise Refusal.without(missing) from None
        except Exception as error:  # noqa: BLE001, a pickle can raise anything
            raise Refusal(
                f"{platform.node()} cannot read {what} '{name}': {type(error).__name__}: {error}",
                f"have the same packages there and here; cloudpickle is {self._request['cloudpickle']} here",
            ) from None

    def _call(self, function: Callable[[], Any], *, reseeds: bool = True) -> Any:
        if self._request.get("is_class"):
            return self._call_in_place(function)
        if reseeds:
            self._surroundings.reseed()
        # The context has settings such as the precision of decimals.
        context = self._context.run(copy_of_context)
        value = context.run(function)
        if isinstance(value, types.CoroutineType):
            import asyncio

            return context.run(asyncio.run, value)
        return value

    def _call_in_place(self, function: Callable[[], Any]) -> Any:
        """The calls of an object share seeds, context and event loop, to which its connections are tied."""
        value = function()
        if isinstance(value, types.CoroutineType):
            return self._loop.run_until_complete(value)
        return value

    def _tidy(self, *, has_failed: bool) -> None:
        if os.getpid() != self._pid:
            # A fork that the function has made, and has not ended.
            os._exit(0)
        if self._instance is not None:
            # The files and variables that its constructor has made must stay.
            with suppress(OSError, ValueError):
                sys.stdout.flush()
                sys.stderr.flush()
            return
        self._left_files.forget(has_failed=has_failed)
        self._surroundings.restore()
        garbage.collect()


def _outcome_of(value: Any, scope: Scope, kept_bytes_min: int | None) -> tuple[Outcome, bytes]:
    nested.end_call(has_returned=True)
    if kept_bytes_min is None:
        return Outcome.VALUE, dump(value, scope.sentinels)
    return kept.outcome_of(value, scope.sentinels, kept_bytes_min)


def _take_each(values: Iterable[Any], take: Callable[[Any], None]) -> None:
    for value in values:
        take(value)


async def _take_each_async(values: AsyncIterator[Any], take: Callable[[Any], None]) -> None:
    async for value in values:
        take(value)
