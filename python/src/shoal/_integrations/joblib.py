"""A joblib backend that runs batches on the peers. Importing it needs joblib."""

from __future__ import annotations

import functools
import math
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from .._error import Error
from .._transport.waiting import InterruptibleLock
from .caller import caller_named
from .serial_callbacks import SerialCallbacks

try:
    from joblib import parallel_config
    from joblib._parallel_backends import AutoBatchingMixin, FallbackToBackend, ParallelBackendBase, SequentialBackend
except ImportError as error:
    raise Error(
        f"joblib 1.4 or later is needed: {error}", "install it here and on the peers: pip install joblib"
    ) from error

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from .._calls.call_options import Submitter

#: An argument with so many elements is scattered.
SCATTER_ELEMENTS_MIN = 1024


def use_backend(submitter: Submitter) -> AbstractContextManager[Any]:
    """Makes the peers joblib's backend in this thread, until the result is exited."""
    backend = _SharedBackend(submitter, submitter._session._count_slots())
    config: AbstractContextManager[Any] = parallel_config(backend=backend)
    return config


class _SharedBackend(ParallelBackendBase):  # type: ignore[misc]
    """The backend of a ``with`` block. Gives each ``Parallel`` its own, so an error cancels only that loop."""

    default_n_jobs = -1
    supports_retrieve_callback = True

    def __init__(self, submitter: Submitter, slots: int, **options: Any) -> None:
        super().__init__(**options)
        self._submitter = submitter
        self._slots = slots

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        wanted = -1 if n_jobs is None else n_jobs
        # With one job, joblib would run everything in the program.
        return wanted if wanted > 0 else max(self._slots + 1 + wanted, 2)

    def configure(self, *_args: Any, **_options: Any) -> int:
        raise FallbackToBackend(ShoalBackend(self._submitter, self._slots, nesting_level=self.nesting_level))

    def apply_async(self, batch: Any, callback: Callable[[Future[Any]], None]) -> Any:
        """The name of ``submit`` in joblib 1.4."""
        return self.submit(batch, callback)


class ShoalBackend(AutoBatchingMixin, _SharedBackend):  # type: ignore[misc]
    """Submits the batches of one ``Parallel``. Its name appears in joblib's progress messages."""

    def __init__(self, submitter: Submitter, slots: int, **options: Any) -> None:
        super().__init__(submitter=submitter, slots=slots, **options)
        #: joblib's callbacks read the loop's input, which may wait for calls or for the results of another loop.
        self._callbacks = SerialCallbacks("shoal-joblib")
        self._initializer: Callable[[], object] | None = None
        self._turn = threading.Lock()
        self._is_aborted = False
        #: The batches without a result, each with the scattered arguments that it keeps alive.
        self._pending: dict[Future[Any], list[Future[Any]]] = {}
        #: By the id of their value. The future holds the value, so no other value has that id.
        self._scattered: weakref.WeakValueDictionary[int, Future[Any]] = weakref.WeakValueDictionary()

    def configure(self, n_jobs: int | None = 1, parallel: Any = None, **options: Any) -> int:
        if parallel is not None and parallel is not getattr(self, "parallel", None):
            # joblib holds this lock while it reads the input, which may wait for the mesh.
            parallel._lock = InterruptibleLock()
        self.parallel = parallel
        if options.get("initializer") is not None:
            self._initializer = functools.partial(options["initializer"], *options.get("initargs", ()))
        return self.effective_n_jobs(n_jobs)

    def start_call(self) -> None:
        self._is_aborted = False
        # The program may have changed the values since the last call.
        self._scattered.clear()

    def terminate(self) -> None:
        self.reset_batch_stats()

    def get_nested_backend(self) -> tuple[Any, None]:
        """A peer already runs a process for each core, so nested loops are sequential."""
        return SequentialBackend(nesting_level=(self.nesting_level or 0) + 1), None

    def submit(self, batch: Any, callback: Callable[[Future[Any]], None]) -> Future[Any]:
        scattered: list[Future[Any]] = []
        try:
            future = self._send(batch, scattered)
        except Exception as error:  # noqa: BLE001
            # joblib submits most batches from a callback, where nobody would see the exception.
            future = Future()
            future.set_exception(error)
        with self._turn:
            self._pending[future] = scattered
            is_aborted = self._is_aborted
        if is_aborted:
            future.cancel()
        future.add_done_callback(functools.partial(self._complete, callback))
        return future

    def retrieve_result_callback(self, future: Future[Any]) -> Any:
        return future.result()

    def abort_everything(self, ensure_ready: bool = True) -> None:
        with self._turn:
            self._is_aborted = True
            pending = list(self._pending)
        for future in pending:
            future.cancel()

    def _send(self, batch: Any, scattered: list[Future[Any]]) -> Future[Any]:
        """Submits a batch with futures in place of its large arguments, and adds those to ``scattered``."""

        def share(value: Any) -> Any:
            if _count_elements(value) < SCATTER_ELEMENTS_MIN:
                return value
            future = self._scattered.get(id(value))
            if future is None:
                future = self._scattered[id(value)] = self._submitter._session.scatter(value)
            scattered.append(future)
            return future

        batch.items = [
            (function, tuple(map(share, args)), {name: share(value) for name, value in kwargs.items()})
            for function, args, kwargs in batch.items
        ]
        first = batch.items[0][0]
        caller = caller_named(str(getattr(first, "__name__", type(first).__name__)))
        return self._submitter.submit(caller, _after(self._initializer, batch) if self._initializer else batch)

    def _complete(self, callback: Callable[[Future[Any]], None], future: Future[Any]) -> None:
        if self._is_aborted:
            # joblib ignores the outcome. It may abort while the interpreter exits, when no thread can start.
            self._forget(future)
        else:
            # In this order, the next batch finds the scattered arguments of this one.
            self._callbacks.add(functools.partial(callback, future))
            self._callbacks.add(functools.partial(self._forget, future))

    def _forget(self, future: Future[Any]) -> None:
        with self._turn:
            del self._pending[future]


def _after(initializer: Callable[[], object], batch: Callable[[], Any]) -> Callable[[], Any]:
    """Each call has its own copy of the program's variables, so the initializer runs before each batch."""

    def run() -> Any:
        initializer()
        return batch()

    return run


def _count_elements(value: Any) -> int:
    """The size of an array, a frame or a built-in collection; 0 for anything else."""
    if isinstance(value, (list, tuple, dict, set)):
        return len(value)
    shape = getattr(value, "shape", None) if hasattr(type(value), "shape") else None
    return math.prod(shape) if isinstance(shape, tuple) and all(isinstance(its, int) for its in shape) else 0
