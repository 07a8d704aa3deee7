"""What a mesh and a folder have in common."""

from __future__ import annotations

import copy
import os
import sys
import threading
from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from types import FrameType
from typing import TYPE_CHECKING, Any, Callable, Literal, TypeVar, overload

import pyarrow as pa

from ._answer import Answer
from ._blobs import BlobStore
from ._calling import Calling, OnError
from ._error import Error
from ._files import is_meant_as_it_is, target_of
from ._frames import referenced_frames, to_arrow, visible_frames
from ._http import Gateway, PeerLost, PeersLost
from ._job import JobHandle
from ._listing import Job, Listing, Object, Status
from ._packages import Packages, PackageStore
from ._params import Params, encode_params
from ._python import Python
from ._read_only import statements_of
from ._state import ConnectionState, Transaction, part_of
from ._statement import Statement
from ._submission import DEFAULT_OPTIONS, Duration, JobOptions, Priority
from ._tables import Mode, Target, choose_target
from ._terms import Terms

if TYPE_CHECKING:
    from concurrent.futures import Executor, Future

    from typing_extensions import Self

    from ._actors.handle import Actor
    from ._mapped import Mapped
    from ._submit import Calls

_Answered = TypeVar("_Answered")
_Result = TypeVar("_Result")
_calls_turn = threading.Lock()


class Session(PackageStore):
    """Somewhere to ask."""

    #: The Python that runs functions.
    _python: Python
    #: Whether jobs outlive the process that takes them.
    _is_mesh = False
    _calls: Calls | None = None
    _blobs: BlobStore | None = None
    _state: ConnectionState
    #: The transaction of all statements, in the copy that :meth:`transaction` gives.
    _bound: Transaction | None = None

    @overload
    def sql(
        self,
        query: str,
        *,
        params: Params | None = None,
        tables: Mapping[str, Any] | None = None,
        task_memory: int | None = None,
        detach: Literal[False] = False,
        priority: Priority | None = None,
        timeout: Duration | None = None,
        keep: Duration | None = None,
        request_id: str | None = None,
        reuse: bool = True,
        verify: bool = False,
    ) -> Answer: ...

    @overload
    def sql(
        self,
        query: str,
        *,
        params: Params | None = None,
        tables: Mapping[str, Any] | None = None,
        task_memory: int | None = None,
        detach: Literal[True],
        priority: Priority | None = None,
        timeout: Duration | None = None,
        keep: Duration | None = None,
        request_id: str | None = None,
        reuse: bool = True,
        verify: bool = False,
    ) -> JobHandle: ...

    def sql(
        self,
        query: str,
        *,
        params: Params | None = None,
        tables: Mapping[str, Any] | None = None,
        task_memory: int | None = None,
        detach: bool = False,
        priority: Priority | None = None,
        timeout: Duration | None = None,
        keep: Duration | None = None,
        request_id: str | None = None,
        reuse: bool = True,
        verify: bool = False,
    ) -> Answer | JobHandle:
        """Runs a query.

        ``$name`` in the query stands for ``params["name"]``, and ``$1`` for the
        first of a list. A frame of pandas, polars or pyarrow can be named like
        a table: a variable of the caller, or one of ``tables``. ``task_memory``
        is how many bytes one task may use. Ctrl-C cancels the query.

        With ``detach`` it returns a :class:`JobHandle` at once; the mesh runs the
        job, and keeps its answer for ``keep`` seconds, by default a day. Jobs with
        a higher ``priority`` get slots first: ``"low"``, ``"normal"``, ``"high"``
        or a number. The job fails after ``timeout`` seconds. A write or a detached
        job that is repeated under one ``request_id`` is made once. A detached
        query may be a script of several statements, which answers as its last does.

        ``reuse=False`` computes an answer that the mesh has kept. With ``verify``
        each task runs on two machines, which must agree.

        ``SET``, ``USE`` and temporary tables hold for the later statements of this
        connection. ``BEGIN`` opens a transaction for this thread.
        """
        terms = Terms(no_reuse=not reuse, verify=verify)
        options = JobOptions(detach, priority, timeout, keep, request_id, terms=terms)
        try:
            if detach:
                return self._detach(query, sys._getframe(1), params, tables, task_memory, options)
            return self._ask(query, sys._getframe(1), params, tables, task_memory, options)
        except (Error, KeyboardInterrupt) as error:
            # How the package asked is of no use to who reads the traceback.
            raise error.with_traceback(None)

    @contextmanager
    def transaction(self) -> Iterator[Self]:
        """Makes the statements of a ``with`` block one transaction: it commits at the end, and an exception undoes it.

        A block within another is a savepoint. The transaction is that of this thread or asyncio task. Other threads
        take part only through the connection that ``as`` gives.
        """
        is_outermost = self._transaction() is None
        Statement(self, self._gateway(), "BEGIN" if is_outermost else "SAVEPOINT shoal_block").run()
        inside = copy.copy(self)
        transaction = inside._bound = self._transaction()
        assert transaction is not None
        gateway = self._gateway()
        try:
            with self._state.block(transaction, is_outermost=is_outermost):
                yield inside
        except BaseException:
            is_undone = False
            try:
                with suppress(Error):
                    for sql in ["ROLLBACK"] if is_outermost else ["ROLLBACK TO shoal_block", "RELEASE shoal_block"]:
                        Statement(inside, gateway, sql).run()
                    is_undone = True
            finally:
                # The outer block must not commit what this one could not undo.
                transaction.is_open &= is_undone
            raise
        Statement(inside, gateway, "COMMIT" if is_outermost else "RELEASE shoal_block").run()

    def job(self, job: str | Job) -> JobHandle:
        """A job by its id, whichever peer took it: to wait for it, fetch its result, or cancel it."""
        handle = JobHandle(self, job.id if isinstance(job, Job) else job)
        handle.status()
        return handle

    def submit(self, function: Callable[..., _Result], /, *args: Any, **kwargs: Any) -> Future[_Result]:
        """Calls a function on one of the peers. Its result is there in time: ``submit(f, 1).result()``.

        The future is one of ``concurrent.futures``, so :func:`shoal.as_completed`
        and ``wait`` take it. What the function refers to goes along; packages
        must be there. A future among the arguments stands for its result. If a
        peer dies, its calls are made again on another one.
        """
        from ._submit import Calls

        with _calls_turn:
            # A fork has none of the threads.
            if self._calls is None or self._calls.process != os.getpid():
                self._calls = Calls(self)
            calls = self._calls
        return calls.submit(function, args, kwargs)

    def actor(
        self,
        cls: Callable[..., Any],
        /,
        *args: Any,
        restarts: int | None = None,
        packages: Packages | None = None,
        gpus: float | None = None,
        memory: int | None = None,
        labels: Mapping[str, str] | None = None,
        **kwargs: Any,
    ) -> Actor:
        """Builds ``cls(*args, **kwargs)`` on a peer, where it keeps its state: ``actor(Counter).add(1).result()``.

        Its methods run one at a time, in the order of their calls, and return futures as :meth:`submit` does.
        It holds ``gpus`` and ``memory`` bytes, on a peer with these ``labels``. ``packages`` replace those of the
        connection. If it dies, its calls raise :class:`ActorDied`, and it is built anew up to ``restarts`` times.
        """
        from ._actors.start import start_actor

        options = {"restarts": restarts, "packages": packages, "gpus": gpus, "memory": memory, "labels": labels}
        return start_actor(self, cls, args, kwargs, **options)

    def scatter(self, value: _Result) -> Future[_Result]:
        """Packs a large value once, as it is now, and has each peer fetch it once.

        Give the future to calls in the value's place: each gets a copy of its own.
        """
        from ._futures import Scattered

        return Scattered(value)

    def executor(self) -> Executor:
        """A ``concurrent.futures.Executor`` whose calls run on the peers."""
        from ._executor import Executor

        return Executor(self)

    def map(
        self,
        function: Callable[[pa.RecordBatch], Any] | type,
        source: Any = None,
        *,
        sql: str | None = None,
        priority: Priority | None = None,
        timeout: Duration | None = None,
        speculate: bool = False,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        batch_size: int | None = None,
        on_error: OnError = "raise",
        gpus: float | None = None,
        memory: int | None = None,
        labels: Mapping[str, str] | None = None,
        concurrency: int | None = None,
        rows_per_task: int | None = None,
        reuse: bool = False,
        version: str | None = None,
        verify: bool = False,
    ) -> Mapped:
        """Gives each batch of a table to a function, on the peers that have it.

        ``source`` is a table as a query names it (``"events/"``), or a frame;
        ``sql`` is a query instead, whose rows are given. The function gets a
        ``pyarrow.RecordBatch``, and gives one, a table, a frame of pandas or
        polars, a dict of columns, or ``None``. Nothing runs before the rows are
        asked for, or stored with ``save``.

        ``priority``, ``timeout`` and ``verify`` are those of :meth:`sql`. With ``speculate`` a
        slow task is started again on another peer, and the first to end counts.

        A class is built once in each process, with ``args`` and ``kwargs``, and the object is
        called for each batch of ``batch_size`` rows. A row for which it raises is left out with
        ``on_error="skip"``; with ``"null"`` it gives nulls, and its exception in the column ``_error``.

        Each process gets ``gpus`` and ``memory`` bytes, on a peer with these ``labels``.
        At most ``concurrency`` tasks run at once, each with about ``rows_per_task`` rows.
        With ``reuse``, rows that this function and ``version`` have had are not computed again.
        """
        from ._mapped import map_over

        terms = Terms(None, gpus, memory, labels, concurrency, rows_per_task, reuse, version, verify=verify)
        options = JobOptions(priority=priority, timeout=timeout, speculate=speculate, terms=terms)
        return map_over(self, function, source, sql, options, Calling(args, kwargs, batch_size, on_error))

    @overload
    def put(self, source: Any, name: str) -> Object: ...

    @overload
    def put(
        self,
        source: Any,
        *,
        table: str | os.PathLike[str],
        mode: Mode = "create",
        partition_by: str | Sequence[str] = (),
    ) -> Answer: ...

    def put(
        self,
        source: Any,
        name: str | None = None,
        *,
        table: str | os.PathLike[str] | None = None,
        mode: Mode = "create",
        partition_by: str | Sequence[str] = (),
    ) -> Object | Answer:
        """Stores a file, or a frame as the name's ending says (``.parquet``, ``.arrow``, ``.csv``).

        A ``name`` that ends in a slash is a folder, where a file keeps its own
        name. In a mesh it returns once the object is safe against the loss of a peer.

        With ``table``, the rows of the file or frame go into a Delta table; see :meth:`Answer.save`.
        """
        target = choose_target(name, table, mode, partition_by)
        if isinstance(target, Target):
            return target.write_source(self, source)
        return self._put(source, target_of(source, target), "name" if is_meant_as_it_is(source, target) else "folders")

    @abstractmethod
    def ls(self, prefix: str = "") -> Listing[Object]:
        """What is stored under names that begin so."""

    @abstractmethod
    def status(self) -> Status:
        """The members, and what is wrong."""

    @abstractmethod
    def _put(self, source: Any, name: str, guard: str) -> Object:
        """Stores a file or a frame under exactly this name. ``guard`` is the value of ``x-shoal-guard``."""

    @abstractmethod
    def _gateway(self, before: Gateway | None = None) -> Gateway:
        """Whom to ask now; for a query that runs again, with who was asked before."""

    def _failover(self, _lost: Gateway) -> Gateway | None:
        """Whom to ask when that one is lost."""
        return None

    def _refresh_peers(self) -> None:
        """Learns, now and then, whom else to ask: peers come and go during a long job."""

    def _check_write(self) -> None:
        """Refuses a write that would not go where the program means it to."""

    def _transaction(self) -> Transaction | None:
        return self._bound or self._state.transaction()

    def _refuse_in_transaction(self, what: str) -> None:
        if self._transaction():
            raise Error(f"{what} cannot take part in a transaction", "do it before or after")

    def _is_table(self, name: str) -> bool:
        """Whether a plain name is a table without any frame: temporary, of a schema in use, or stored."""
        transaction = self._transaction()
        session = transaction.text if transaction else self._state.text
        paths = [f"{schema}/{name}" for schema in part_of(session, "settings").get("search_path", [])]
        return name in part_of(session, "temporary") or any(map(self._exists, paths or [name]))

    def _with_failover(
        self,
        ask: Callable[[Gateway], _Answered],
        before: Gateway | None = None,
        *,
        is_repeatable: bool = True,
        losses: list[str] | None = None,
    ) -> _Answered:
        """Asks, and asks one more peer if the first is lost under the request.

        Peers that refuse the connection do not count. What must not be done twice goes on only after those.
        ``losses`` has the losses of earlier tries of this request, and gets those of this one.
        """
        now = self._gateway(before)
        losses = [] if losses is None else losses
        while True:
            try:
                return ask(now)
            except PeerLost as lost:
                if not lost.was_refused:
                    losses.append(lost.message)
                if len(losses) > 1:
                    what = f"two peers were lost under this request, so no other is asked: {'; '.join(losses)}"
                    hint = "the request may be what ends them: read their logs before you repeat it"
                    raise PeersLost(what, hint, lost.kind) from None
                other = self._failover(now) if is_repeatable or lost.was_refused else None
                if other is None:
                    raise
                now = other

    @abstractmethod
    def _exists(self, table: str) -> bool:
        """Whether a plain name is a table without any frame."""

    @abstractmethod
    def _upload_frame(self, gateway: Gateway, table: pa.Table, cleanup: ExitStack) -> str:
        """Brings a frame to where it can be read, until the cleanup; gives its name there."""

    @abstractmethod
    def _upload_file(self, path: str, cleanup: ExitStack) -> str:
        """The same for a file of this machine. Its name there has the same ending."""

    @abstractmethod
    def _store_blob(self, data: bytes) -> str:
        """Brings bytes to where workers get them; gives their name there."""

    @abstractmethod
    def _remove_blob(self, name: str) -> None:
        """Removes them, if it can."""

    def _blob_store(self) -> BlobStore:
        with _calls_turn:
            if self._blobs is None or self._blobs.process != os.getpid():
                self._blobs = BlobStore(self)
            return self._blobs

    def _ask(
        self,
        query: str,
        caller: FrameType | None,
        params: Params | None,
        tables: Mapping[str, Any] | None,
        task_memory: int | None,
        options: JobOptions = DEFAULT_OPTIONS,
    ) -> Answer:
        values, gateway = encode_params(params), self._gateway()
        frames = self._frames_of(query, caller, values, tables, gateway)
        return self._run(query, values, frames, task_memory, gateway, options)

    def _detach(
        self,
        query: str,
        caller: FrameType | None,
        params: Params | None,
        tables: Mapping[str, Any] | None,
        task_memory: int | None,
        options: JobOptions,
    ) -> JobHandle:
        values, gateway = encode_params(params), self._gateway()
        frames = self._frames_of(query, caller, values, tables, gateway)
        return Statement(self, gateway, query, values, frames, task_memory, options).detach()

    def _frames_of(
        self,
        query: str,
        caller: FrameType | None,
        values: Mapping[str, Any],
        tables: Mapping[str, Any] | None,
        gateway: Gateway,
    ) -> dict[str, pa.Table]:
        """The frames that a query names."""
        # A text may name a table, and so a frame.
        texts = {f"${name}": value for name, value in values.items() if isinstance(value, str)}
        words = " ".join([query, *texts.values()])
        given = dict(tables or {})
        seen = visible_frames(caller, words)

        def tables_read() -> list[str]:
            parts = statements_of(query)
            parts = parts if len(parts) > 1 else [query]
            named = self._with_failover(lambda now: [its for part in parts for its in _tables_of(now, part)], gateway)
            return [table for table in (texts.get(its, its) for its in named) if table not in given]

        found = referenced_frames(words, seen, tables_read, self._is_table)
        # Taken as they are now: the program may change them before the query runs again.
        return {name: to_arrow(frame, name) for name, frame in {**found, **given}.items()}

    def _run(
        self,
        query: str,
        values: Mapping[str, Any],
        frames: Mapping[str, pa.Table],
        task_memory: int | None,
        gateway: Gateway,
        options: JobOptions = DEFAULT_OPTIONS,
    ) -> Answer:
        """Runs a statement with encoded parameters, and with frames under the names that it has for them."""
        return Statement(self, gateway, query, values, frames, task_memory, options).run()


def _tables_of(gateway: Gateway, query: str) -> list[str]:
    """The tables that a query names, as the engine reads it. One that a parameter names is `$name`."""
    try:
        tables: list[str] = gateway.json("POST", "sql/tables", send={"sql": query})["tables"]
    except Error as error:
        if error.kind != "not_found":
            raise
        hint = "update the peer; or rename the variable, if the query does not mean it"
        raise Error("the peer is older than this package, and takes no frames", hint) from None
    return tables
