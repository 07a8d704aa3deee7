"""A mesh for code that takes a ``concurrent.futures.Executor``."""

from __future__ import annotations

import concurrent.futures
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, TypeVar

from .._transport.waiting import let_ctrl_c_interrupt_waits, wait_for_all
from .._worker.dask_tasks import run_with_dask_config
from .caller import caller_named
from .dask import shuffle_by_tasks

if TYPE_CHECKING:
    from types import TracebackType

    from .._calls.call_options import Submitter

_Result = TypeVar("_Result")


class Executor(concurrent.futures.Executor):
    """Takes the place of a ``ProcessPoolExecutor``. Shutting it down leaves the mesh as it is."""

    def __init__(self, submitter: Submitter) -> None:
        self._submitter = submitter
        self._turn = threading.Lock()
        self._pending: set[Future[Any]] = set()
        self._is_shut_down = False
        self._settings = shuffle_by_tasks()
        #: Runs Dask's stores, which must write to their targets in this program.
        self._local = concurrent.futures.ThreadPoolExecutor(thread_name_prefix="shoal-stores")

    @property
    def _max_workers(self) -> int:
        """The standard executors have this attribute, and Dask submits that many tasks at a time."""
        return self._submitter._session._count_slots()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        # Ctrl-C reaches the processes of a local pool too, and ends their calls.
        try:
            self.shutdown(wait=not isinstance(error, KeyboardInterrupt))
        finally:
            for future in self._pending.copy():
                future.cancel()

    def submit(self, fn: Callable[..., _Result], /, *args: Any, **kwargs: Any) -> Future[_Result]:
        """See :meth:`shoal.Mesh.submit`."""
        submit = self._submitter.submit
        if fn is getattr(sys.modules.get("dask.local"), "batch_execute_tasks", ...):
            from .dask_config import settings_for_tasks

            let_ctrl_c_interrupt_waits()
            if _has_store(*args):
                submit = self._local.submit
            else:
                fn, args = caller_named(fn.__name__), (run_with_dask_config, settings_for_tasks(), fn, *args)
        with self._turn:
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            future = submit(fn, *args, **kwargs)
            self._pending.add(future)
        future.add_done_callback(self._pending.discard)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no more calls. Waits for its own, and with ``cancel_futures`` cancels those that were not sent yet."""
        with self._turn:
            self._is_shut_down = True
            self._settings.close()
            self._local.shutdown(wait=False)
            pending = self._pending.copy()
        if cancel_futures:
            for future in pending:
                if not future.running():
                    future.cancel()
        if wait:
            wait_for_all(pending)


def _has_store(batch: list[Any]) -> bool:
    """Whether a batch of Dask's local scheduler writes to a target in this program."""
    from .dask_stores import has_local_store

    # Dask's multiprocessing scheduler has serialized its tasks already.
    return any(has_local_store(*task) for _key, task, *_ in batch if isinstance(task, tuple))
