"""Tables that a function gives for the tables of a mesh."""

from __future__ import annotations

import base64
import os
import pickle
import re
import tempfile
import warnings
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import IO, TYPE_CHECKING, Any, Literal, overload

import pyarrow as pa

from .._error import Error
from .._job import JobHandle
from .._listing import Listing, Object
from .._pickling.blobs import Blob
from .._pickling.function import Function, pack
from .._pickling.identity import identity_of
from .._sql.answer import Answer
from .._sql.frames import to_arrow
from .._sql.state import part_of
from .._sql.tables import Mode, Target, choose_target, table_name
from .._transport.http import Gateway, plain_path
from .._transport.records import Batches, Records
from .._transport.submission import Duration, JobOptions
from .._verification import is_finding
from .._windows.path_strings import check_mesh_name
from .._worker.batches import ERROR_COLUMN
from .._worker.control import FAILED_ROWS
from .._worker.tables import Columns
from .calling import Calling, check_count
from .futures import with_inputs
from .left_files import Destination
from .printed import Printed
from .raised import exception_of, explained, refusal_of
from .reuse import identity_for_reuse
from .run import Work, detach_work, run, stream_of, tables_of
from .terms import Terms

if TYPE_CHECKING:
    from .._session import Session

#: A frame of the program is cut into at most so many tasks, of at least so many rows.
FRAME_TASKS_MAX = 64
FRAME_TASK_ROWS_MIN = 1_000
#: The types of an answer are known at its end. Until then so many bytes of it wait in memory, and the rest in a file.
WAITING_BYTES_MAX = 256 << 20


class Mapped(Answer):
    """What a function gives for each batch of a table, in the order of the table.

    Nothing runs before it is asked for: in one of the forms of an
    :class:`Answer`, or stored with :meth:`save`.
    """

    _session: Session
    #: The number of rows that ``on_error`` has passed over, once such a job has run.
    failed_rows: int | None = None
    #: The number of rows whose results were reused, once a job with ``reuse`` has run.
    reused_rows: int | None = None

    def __init__(
        self,
        session: Session,
        function: Function,
        options: JobOptions,
        told: dict[str, Any],
        head: dict[str, Any],
        table: bytes = b"",
    ) -> None:
        self._function = function
        blobs: dict[Blob, None] = {}
        file = Blob(pickle.dumps(function.packed.wire(blobs), pickle.HIGHEST_PROTOCOL))
        told = {"name": function.name, "function": file.id, **told}
        self._work = Work("tables", head, [*blobs, file], table, told, options)
        read = partial(MappedBatches, function=function.name, has_errors=told.get("on_error") == "null")
        super().__init__(lambda: self._ask(self._work, read), is_lazy=True, session=session)

    @overload  # type: ignore[override]
    def save(self, folder: str, *, overwrite: bool = False) -> Listing[Object]: ...

    @overload
    def save(
        self, folder: str, *, overwrite: bool = False, detach: Literal[True], keep: Duration | None = None
    ) -> JobHandle: ...

    @overload
    def save(
        self, *, table: str | os.PathLike[str], mode: Mode = "create", partition_by: str | Sequence[str] = ()
    ) -> Answer: ...

    def save(
        self,
        folder: str | None = None,
        *,
        overwrite: bool = False,
        table: str | os.PathLike[str] | None = None,
        mode: Mode = "create",
        partition_by: str | Sequence[str] = (),
        detach: bool = False,
        keep: Duration | None = None,
    ) -> Listing[Object] | Answer | JobHandle:
        """Stores the rows below ``folder`` as Parquet, a file a task, which appear once all are there.

        A folder that has something is refused, unless ``overwrite`` says to replace that.
        ``detach`` and ``keep`` are those of :meth:`Mesh.sql`.

        With ``table``, the rows go through this program into a Delta table; see :meth:`Answer.save`.
        """
        check_mesh_name(folder)
        target = choose_target(folder, table, mode, partition_by)
        if isinstance(target, Target):
            if overwrite:
                raise Error("overwrite applies only to a folder", "say mode='replace'")
            if detach or keep is not None:
                raise Error("rows go into a table through this program, so it cannot detach", "save to a folder")
            return self._save_table(target)
        self._check_session()
        folder = target if target.endswith("/") else f"{target}/"

        def store(records: Records, printed: Printed) -> None:
            for _ in Batches(records):
                pass
            printed.read_log()
            printed.end()

        head = {**self._work.head, "output": plain_path(folder), "overwrite": overwrite}
        options = replace(self._work.options, detach=detach, keep=keep)
        work = replace(self._work, kind="stored", head=head, options=options)
        if detach:
            return detach_work(self._session, self._with_table(work))
        self._ask(work, store)
        return self._session.ls(folder)

    def _check_session(self) -> None:
        """A function's job has no session, so it must not read what a session would change."""
        head, session = self._work.head, self._session._state.text
        if "sql" not in head and "input" not in head:
            return
        words = re.findall(r"\w+", head["sql"].lower()) if "sql" in head else [head["input"].lower()]
        has_settings = part_of(session, "settings") and "/" not in head.get("input", "")
        if self._session._transaction() or has_settings or part_of(session, "temporary").keys() & words:
            what = "map does not see the transaction, settings or temporary tables of its connection"
            raise Error(what, "give it the rows: map(function, mesh.sql(…)); or use another connection")

    def _with_table(self, work: Work) -> Work:
        """Takes an input such as ``shop.orders`` for a table of SQL, unless a file or a bucket has that name."""
        head = dict(work.head)
        if not re.fullmatch(r"[\w-]+(\.[\w-]+){1,2}", head.get("input", "")) or self._session._exists(head["input"]):
            return work
        head["sql"] = f"SELECT * FROM {table_name(head.pop('input'))}"
        return replace(work, head=head)

    def _ask(self, work: Work, read: Callable[[Records, Printed], Any]) -> Any:
        """Runs a job, and reads all of its answer. What the function raised is raised here."""
        self._check_session()
        work = self._with_table(work)

        def ask(gateway: Gateway) -> Any:
            with run(self._session, gateway, work, printed) as records:
                answer = read(records, printed)
            if ("on_error" in work.told or terms.reuse or terms.rows_per_task) and records.job is not None:
                self._tell_report(records.job["id"], printed)
            if records.job is not None:
                _warn_of_one_task(records.job, terms)
            return answer

        printed, terms = Printed(), work.options.terms
        try:
            return self._session._with_failover(ask, is_repeatable="output" not in work.head)
        except Error as error:
            printed.read_log()
            raised = refusal_of(error) or exception_of(error, self._function)
            if raised is None:
                raised = explained(error, self._function)
        raise raised

    def _tell_report(self, job: str, printed: Printed) -> None:
        try:
            report = self._session._with_failover(lambda at: at.json("GET", f"jobs/{job}/report"), is_repeatable=True)
        except Error as error:
            warnings.warn(f"the job is done, but its counts of rows are lost: {error.message}", stacklevel=2)
            return
        for warning in report["warnings"]:
            if not is_finding(warning):
                warnings.warn(warning, stacklevel=2)
        if reused := report["counters"].get("reused"):
            self.reused_rows = reused["rows"]
            if self.reused_rows:
                printed._write([f"reused the results of {reused['rows']:,} of {reused['rows in all']:,} rows"])
        if "on_error" not in self._work.told:
            return
        group, name = FAILED_ROWS
        self.failed_rows = count = report["counters"].get(group, {}).get(name, 0)
        if count:
            warnings.warn(f"'{self._function.name}' raised for {count:,} of the rows of job {job}", stacklevel=2)

    def _preview(self) -> tuple[pa.Table, bool]:
        return self.arrow(), True


class MappedBatches(Batches):
    """The tables of all tasks, one after the other, in types that fit all of them."""

    def __init__(self, records: Records, printed: Printed, *, function: str, has_errors: bool) -> None:
        super().__init__(records)
        self._columns = Columns()
        self._tables: deque[pa.Table] = deque()
        self._file: IO[bytes] | None = None
        self._spilled = self._waiting_bytes = 0
        destination, tasks_with_files = Destination.next(), 0
        # A job that fails may be sent again, so no file is saved before its end.
        with tempfile.SpooledTemporaryFile(WAITING_BYTES_MAX) as files:
            for table in tables_of(super().__iter__(), printed):
                if pickled := (table.schema.metadata or {}).get(b"files"):
                    files.write(base64.b64decode(pickled))
                    tasks_with_files += 1
                self._add(table.replace_schema_metadata(None))
            # The summary comes behind the rows.
            records.read(1)
            files.seek(0)
            for _ in range(tasks_with_files):
                destination.save(function, pickle.load(files))
        if has_errors:
            self._columns.move_to_end(ERROR_COLUMN)
        self.schema = self._columns.schema

    def __iter__(self) -> Iterator[pa.RecordBatch]:
        for table in self._take_tables():
            if table.num_rows:
                try:
                    yield from self._columns.fit(table).to_batches()
                except pa.ArrowException as error:
                    raise _misfit(error) from None

    def close(self) -> None:
        super().close()
        if self._file is not None:
            self._file.close()

    def _add(self, table: pa.Table) -> None:
        try:
            self._columns.add(table)
        except TypeError as error:
            raise _misfit(error) from None
        self._waiting_bytes += table.nbytes
        if self._waiting_bytes <= WAITING_BYTES_MAX:
            self._tables.append(table)
        else:
            self._file = self._file or tempfile.TemporaryFile()  # noqa: SIM115, closed by `close`
            pickle.dump(table, self._file, pickle.HIGHEST_PROTOCOL)
            self._spilled += 1

    def _take_tables(self) -> Iterator[pa.Table]:
        while self._tables:
            yield self._tables.popleft()
        if self._file is not None:
            self._file.seek(0)
            for _ in range(self._spilled):
                yield pickle.load(self._file)


def _warn_of_one_task(job: dict[str, Any], terms: Terms) -> None:
    if (terms.concurrency or 1) > 1 and not terms.rows_per_task and all(its["tasks"] == 1 for its in job["stages"]):
        what = f"concurrency is {terms.concurrency}, but all rows were one task: divide them with rows_per_task"
        warnings.warn(what, stacklevel=2)


def _misfit(error: Exception) -> Error:
    hint = "have it give the same types for all batches"
    return Error(f"the function gives tables that do not fit together: {error}", hint)


def map_over(
    session: Session, function: Any, source: Any, sql: str | None, options: JobOptions, calling: Calling
) -> Mapped:
    """See :meth:`shoal.Mesh.map`."""
    if (source is None) == (sql is None):
        raise Error("a function is mapped over one thing", "map(function, 'events/'), or map(function, sql='SELECT …')")
    terms = options.terms
    for name in ("concurrency", "memory", "rows_per_task"):
        check_count(name, getattr(terms, name))
    if terms.version is not None and not terms.reuse:
        raise Error("version names results that are kept", "add reuse=True, or leave it out")
    if options.speculate and (terms.gpus or terms.memory or terms.labels or terms.concurrency):
        raise Error("tasks with gpus, memory, labels or concurrency are not raced", "leave out speculate")
    packed, told = pack(calling.bind(function)), calling.told(function)
    packed = Function(packed.name, with_inputs(packed.packed))
    if calling.keep_warm:
        told["model"] = identity_of((calling.bind(function), terms.version))
    if terms.reuse:
        told["identity"] = identity_for_reuse(function, calling)
    if sql is not None:
        return Mapped(session, packed, options, told, {"title": f"{packed.name} over {sql}", "sql": sql})
    if isinstance(source, str):
        return Mapped(session, packed, options, told, {"title": f"{packed.name} over {source}", "input": source})
    if isinstance(source, (list, tuple, range)) and not (source and isinstance(source[0], dict)):
        raise Error(f"a {type(source).__name__} is no table", "for a call each: [mesh.submit(function, x) for x in …]")
    table = to_arrow(source).combine_chunks()
    rows = max(FRAME_TASK_ROWS_MIN, -(-table.num_rows // FRAME_TASKS_MAX))
    if terms.reuse:
        # The bounds of tasks must stay where they are when the frame grows.
        rows = FRAME_TASK_ROWS_MIN
    rows = terms.rows_per_task or rows + -rows % (calling.batch_size or 1)
    batches = table.to_batches(max_chunksize=rows) or [pa.RecordBatch.from_pylist([], table.schema)]
    return Mapped(session, packed, options, told, {"title": f"{packed.name} over a frame"}, stream_of(batches))
