"""The methods that users call on both a mesh and a folder."""

from __future__ import annotations

import copy
import os
import sys
import threading
from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from types import FrameType
from typing import TYPE_CHECKING, Any, Literal, Self, TypeVar, Unpack, overload

import pyarrow as pa

from ._actors.options import UNSET
from ._calls.call_options import CallOptions, OptionKeywords, Submitter, submitter_of
from ._calls.calling import Calling, OnError
from ._calls.packages import Packages, PackageStore
from ._calls.python import Python
from ._calls.terms import Terms
from ._error import Error
from ._job import JobHandle
from ._listing import Job, Listing, Object, Status
from ._params import Params, encode_params
from ._pickling.blobs import BlobStore
from ._sql.answer import Answer
from ._sql.backend import Backend
from ._sql.files import is_meant_as_it_is, target_of
from ._sql.statement import Statement
from ._sql.tables import Mode, Target, choose_target
from ._transport.http import Gateway, check_name
from ._transport.submission import DEFAULT_OPTIONS, Duration, JobOptions, Priority

if TYPE_CHECKING:
    from concurrent.futures import Executor, Future

    from ._actors.handle import Actor
    from ._calls.mapped import Mapped
    from ._calls.nested import Nesting
    from ._calls.submit import Calls
    from ._integrations.dask_scheduler import DaskScheduler

_Result = TypeVar("_Result")
_Registered = TypeVar("_Registered", bound=Callable[..., Any])
_calls_turn = threading.Lock()
_PLAIN = CallOptions()


class Session(Backend, PackageStore):
    """Somewhere to ask."""

    #: The Python that runs functions.
    _python: Python
    #: Whether jobs outlive the process that takes them.
    _is_mesh = False
    #: The key that it shows to the peers.
    _key: str | None = None
    #: By their options.
    _calls: dict[Any, Calls] | None = None
    #: Set for the mesh inside of a call.
    _nesting: Nesting | None = None
    _blobs: BlobStore | None = None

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
        peer dies, its calls are made again on another one. The function may use this mesh too.
        """
        return self._calls_with(_PLAIN).submit(function, args, kwargs)

    def options(
        self,
        *,
        keep: bool = False,
        retries: int = 0,
        packages: Packages | None = None,
        gpus: float | None = None,
        memory: int | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> Submitter:
        """Gives calls options: ``mesh.options(gpus=1, retries=2).submit(f, x)``.

        With ``keep``, a large result stays on its peer until ``result()`` asks for it. Calls that take its future run
        there, and it is computed again if it is lost. A call that raises or crashes is made up to ``retries`` more
        times. The other options are those of :meth:`actor`.
        """
        return submitter_of(
            self, keep=keep, retries=retries, packages=packages, gpus=gpus, memory=memory, labels=labels
        )

    def actor(
        self,
        cls: Callable[..., Any],
        /,
        *args: Any,
        restarts: int | None = UNSET,
        packages: Packages | None = UNSET,
        gpus: float | None = UNSET,
        memory: int | None = UNSET,
        labels: Mapping[str, str] | None = UNSET,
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

    def register(
        self,
        function: _Registered,
        name: str | None = None,
        *,
        parameters: Sequence[Any] | None = None,
        returns: Any = None,
        style: Literal["scalar", "arrow", "pandas"] | None = None,
        strict: bool | None = None,
        replace: bool = False,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        batch_size: int | None = None,
        packages: Packages | None = None,
        gpus: float | None = None,
        memory: int | None = None,
        labels: Mapping[str, str] | None = None,
        concurrency: int | None = None,
        allow_secrets: bool = False,
    ) -> _Registered:
        """Lets SQL call a function or a class, and returns it. So it is a decorator too.

        A bare ``name`` lasts for this connection. One with a schema is stored, over another only with ``replace``.
        ``parameters`` and ``returns`` are types of SQL or Python; by default those of the annotations.
        In the ``style`` ``"arrow"`` or ``"pandas"`` it gets whole columns. If it is ``strict``, a NULL argument gives
        NULL without a call; it is so unless a parameter is declared to take ``None``.

        A function that would be stored with a password or a key of this program is refused, unless ``allow_secrets``.
        ``packages`` replace those of the connection. The other options are those of :meth:`map`.
        """
        from ._sql.register import clauses, heading, signature
        from ._sql.stored_source import body

        head = heading(function, name, replace=replace) + signature(function, parameters, returns, style, strict)
        schema = (name or "").lower().rpartition(".")[0]
        source = body(function, args, kwargs, self._key, allow_secrets=allow_secrets or not schema)
        lock = self._lasting_lock(packages, schema) if schema else self._packages_lock(packages)
        settings = clauses(
            packages=lock,
            interpreter=None if lock or self._python.path == "python3" else self._python.path,
            batch_size=batch_size,
            gpus=gpus,
            memory=memory,
            labels=Terms(labels=labels).parameters().get("labels"),
            concurrency=concurrency,
        )
        self._run(head + settings + source, {}, {}, None, self._gateway())
        return function

    def scatter(self, value: _Result) -> Future[_Result]:
        """Packs a large value once, as it is now, and has each peer fetch it once.

        Give the future to calls in the value's place: each gets a copy of its own.
        """
        from ._calls.futures import Scattered

        return Scattered(value, self)

    def executor(self, **options: Unpack[OptionKeywords]) -> Executor:
        """A ``concurrent.futures.Executor`` whose calls run on the peers, with these :meth:`options`."""
        return self.options(**options).executor()

    @contextmanager
    def joblib(self, **options: Unpack[OptionKeywords]) -> Iterator[None]:
        """Runs joblib's loops, and so scikit-learn's, on the peers within a ``with`` block of this thread.

        ``n_jobs=-1``, the default there, stands for all slots of the mesh. The peers need joblib too.
        The :meth:`options` apply to each batch of tasks.
        """
        with self.options(**options).joblib():
            yield

    def dask(self, **options: Unpack[OptionKeywords]) -> DaskScheduler:
        """A Dask scheduler whose tasks run on the peers: ``with mesh.dask():`` or ``x.compute(scheduler=mesh.dask())``.

        It serves arrays, frames, bags, ``delayed`` and xarray. The peers need Dask too.
        The :meth:`options` apply to each task.
        """
        return self.options(**options).dask()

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
        keep_warm: bool = False,
        on_error: OnError = "raise",
        max_consecutive_errors: int | None = 100,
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

        ``source`` is a table as a query names it (``"events/"``, ``"shop.orders"``), or a frame;
        ``sql`` is a query instead, whose rows are given. The function gets a
        ``pyarrow.RecordBatch``, and gives one, a table, a frame of pandas or
        polars, a dict of columns, or ``None``. Nothing runs before the rows are
        asked for, or stored with ``save``.

        ``priority``, ``timeout`` and ``verify`` are those of :meth:`sql`. With ``speculate`` a
        slow task is started again on another peer, and the first to end counts.

        A class is built once in each process, with ``args`` and ``kwargs``, and the object is
        called for each batch of ``batch_size`` rows. A row for which it raises is left out with
        ``on_error="skip"``; with ``"null"`` it gives nulls, and its exception in the column ``_error``.
        More than ``max_consecutive_errors`` such rows in succession end the job.
        With ``keep_warm`` the object also serves later maps of the same class and arguments.

        Each process gets ``gpus`` and ``memory`` bytes, on a peer with these ``labels``.
        At most ``concurrency`` tasks run at once, each with about ``rows_per_task`` rows.
        With ``reuse``, rows that this function and ``version`` have had are not computed again.
        """
        from ._calls.mapped import map_over

        terms = Terms(None, gpus, memory, labels, concurrency, rows_per_task, reuse, version, verify=verify)
        options = JobOptions(priority=priority, timeout=timeout, speculate=speculate, terms=terms)
        calling = Calling(args, kwargs, batch_size, on_error, max_consecutive_errors, keep_warm)
        return map_over(self, function, source, sql, options, calling)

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
        check_name(target)
        return self._put(source, target_of(source, target), "name" if is_meant_as_it_is(source, target) else "folders")

    @abstractmethod
    def ls(self, prefix: str = "") -> Listing[Object]:
        """What is stored under names that begin so."""

    @abstractmethod
    def status(self) -> Status:
        """The members, and what is wrong."""

    def _count_slots(self) -> int:
        """How many tasks the live members can run at once."""
        members = self.status().details["members"]
        return max(sum(its.get("slots") or 1 for its in members if its["state"] == "alive"), 1)

    def _calls_with(self, options: CallOptions) -> Calls:
        from ._calls.kept import KeptValues
        from ._calls.submit import Calls

        key = options is _PLAIN or options.key
        with _calls_turn:
            other = next(iter((self._calls or {}).values()), None)
            # A fork has none of the threads.
            if self._calls is None or (other and other.process != os.getpid()):
                self._calls, other = {}, None
            if key not in self._calls:
                self._calls[key] = Calls(self, options, other.values if other else KeptValues(self))
            return self._calls[key]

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
