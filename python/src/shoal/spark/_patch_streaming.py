"""Runs `foreachBatch` and the console sink in the program itself, as classic Spark does.

So the function may change the program's variables, and needs no pickle and no peer that runs programs.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import json
import threading
import traceback
from collections.abc import Callable
from typing import Any

from ._imports import after_import

#: The key of field 1000 of a `StreamingQueryCommand`, which is Shoal's own.
NEXT_BATCH = b"\xc2\x3e"
IN_CLIENT = "shoal.inClient"
THREAD = "foreachBatch "
ERROR_CHARS_MAX = 6000


def apply() -> None:
    after_import("pyspark.sql.connect.streaming.readwriter", _patch_writer)


def _patch_writer() -> None:
    from pyspark import cloudpickle
    from pyspark.sql.connect.streaming import readwriter
    from pyspark.sql.connect.streaming.query import StreamingQuery

    from ._shipping import Parcel

    writer: Any = readwriter.DataStreamWriter
    start, foreach, stop = writer._start_internal, writer.foreach, StreamingQuery.stop
    sessions: set[Any] = set()

    @functools.wraps(foreach)
    def foreach_with_modules(self: Any, f: Any) -> Any:
        parcel = Parcel(readwriter.PySparkDataStreamWriter._construct_foreach_function(f))
        foreach(self, f)._write_proto.foreach_writer.python_function.command = cloudpickle.dumps((parcel,))
        return self

    @functools.wraps(stop)
    def stop_and_wait(self: Any) -> None:
        """The next run must not repeat a batch while the function still works on it."""
        stop(self)
        if not threading.current_thread().name.startswith(THREAD):
            for thread in threading.enumerate():
                if thread.name == THREAD + self.runId:
                    thread.join()

    def foreach_batch(self: Any, func: Callable[[Any, int], None]) -> Any:
        self._write_proto.foreach_batch.python_function.SetInParent()
        self._batch_function = func
        return self

    def start_with_thread(self: Any, **arguments: Any) -> Any:
        function = getattr(self, "_batch_function", None)
        is_here = function is not None or (arguments.get("format") or self._write_proto.format).lower() == "console"
        query = start(self.option(IN_CLIENT, is_here), **arguments)
        if self._session not in sessions:
            sessions.add(self._session)
            atexit.register(_stop_queries, self._session)
        if is_here:
            name = THREAD + query.runId
            threading.Thread(target=_take_batches, args=(query, function), name=name, daemon=True).start()
        return query

    foreach_batch.__doc__ = writer.foreachBatch.__doc__
    writer.foreachBatch, writer._start_internal = foreach_batch, start_with_thread
    writer.foreach, StreamingQuery.stop = foreach_with_modules, stop_and_wait


def _take_batches(query: Any, function: Any) -> None:
    spark, done, error = query._session, "", ""
    type(spark)._set_default_and_active_session(spark)
    while batch := _next_batch(query, done, error):
        done = batch["id"]
        try:
            if function is None:
                print(batch["text"], end="", flush=True)
            else:
                function(spark._create_remote_dataframe(done), batch["batch"])
        except BaseException:  # noqa: BLE001
            error = traceback.format_exc()[-ERROR_CHARS_MAX:].encode(errors="replace").decode()


def _next_batch(query: Any, done: str, error: str) -> Any:
    """Reports on a batch, and waits for the next. Returns `None` once the query has ended."""
    from pyspark.sql.connect import proto

    report = proto.StreamingQueryCommand(query_id=proto.StreamingQueryInstanceId(id=done, run_id=error))
    command = proto.StreamingQueryCommand.FromString(NEXT_BATCH + report.SerializeToString()[1:])
    try:
        return json.loads(query._execute_streaming_query_cmd(command).explain.result)
    except Exception:  # noqa: BLE001
        # The session is gone, or its calls were interrupted. No query may wait for this thread.
        with contextlib.suppress(Exception):
            query.stop()
        return None


def _stop_queries(spark: Any) -> None:
    """Queries end with their program, as they do with a driver."""
    with contextlib.suppress(Exception):
        if not spark.is_stopped:
            spark.client.set_retry_policies([])
            spark.client.release_session()
