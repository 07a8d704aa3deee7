"""A mesh for code that takes a ``concurrent.futures.Executor``."""

from __future__ import annotations

import concurrent.futures
import threading
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Callable, TypeVar

from ._dask import shuffle_by_tasks
from ._waiting import wait_for_all

if TYPE_CHECKING:
    from ._session import Session

_Result = TypeVar("_Result")


class Executor(concurrent.futures.Executor):
    """Takes the place of a ``ProcessPoolExecutor``. Shutting it down leaves the mesh as it is."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._turn = threading.Lock()
        self._pending: set[Future[Any]] = set()
        self._is_shut_down = False
        self._settings = shuffle_by_tasks()

    def submit(self, fn: Callable[..., _Result], /, *args: Any, **kwargs: Any) -> Future[_Result]:
        """See :meth:`shoal.Mesh.submit`."""
        with self._turn:
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            future = self._session.submit(fn, *args, **kwargs)
            self._pending.add(future)
        future.add_done_callback(self._pending.discard)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no more calls. Waits for its own, and with ``cancel_futures`` cancels those that were not sent yet."""
        with self._turn:
            self._is_shut_down = True
            self._settings.close()
            pending = self._pending.copy()
        if cancel_futures:
            for future in pending:
                if not future.running():
                    future.cancel()
        if wait:
            wait_for_all(pending)
