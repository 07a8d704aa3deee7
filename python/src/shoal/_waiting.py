"""Waits for sockets and futures on every operating system."""

from __future__ import annotations

import concurrent.futures
import select
import socket
import sys
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from concurrent.futures import Future
from typing import Any, TypeVar

#: On Windows, Ctrl-C does not interrupt a wait for a lock. So waits there are cut into steps of this length.
STEP_SECONDS = 0.2 if sys.platform == "win32" else None

_Result = TypeVar("_Result")


class InterruptibleFuture(Future[Any]):
    """A future whose waits end on Ctrl-C."""

    if sys.platform == "win32":

        def result(self, timeout: float | None = None) -> Any:
            self._wait_in_steps(timeout)
            return super().result(0)

        def exception(self, timeout: float | None = None) -> BaseException | None:
            self._wait_in_steps(timeout)
            return super().exception(0)

        def _wait_in_steps(self, timeout: float | None) -> None:
            deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
            while not self.done() and (left := deadline - time.monotonic()) > 0:
                concurrent.futures.wait([self], min(left, STEP_SECONDS or left))


if sys.platform == "win32":

    def as_completed(fs: Iterable[Future[_Result]], timeout: float | None = None) -> Iterator[Future[_Result]]:
        """Like :func:`concurrent.futures.as_completed`, but Ctrl-C ends the wait."""
        pending = set(fs)
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        while pending:
            left = deadline - time.monotonic()
            step = min(left, STEP_SECONDS or left)
            try:
                for future in concurrent.futures.as_completed(pending, step):
                    pending.remove(future)
                    yield future
            except concurrent.futures.TimeoutError:
                if step == left:
                    raise

else:
    as_completed = concurrent.futures.as_completed


def wait_for_all(futures: Collection[Future[Any]]) -> None:
    while futures:
        futures = concurrent.futures.wait(futures, STEP_SECONDS).not_done


def ready_sockets(
    sockets: Sequence[socket.socket], seconds: float, writing: socket.socket | None = None
) -> Collection[int]:
    """Waits until a socket is readable, or the one that is ``writing`` is writable. Returns their descriptors."""
    if sys.platform == "win32":
        readable, writable, _ = select.select(sockets, [writing] if writing else [], [], seconds)
        return {ready.fileno() for ready in (*readable, *writable)}
    else:
        # On Unix, `select` fails for descriptors above 1023.
        poll = select.poll()
        for watched in sockets:
            poll.register(watched, select.POLLIN | (select.POLLOUT if watched is writing else 0))
        return dict(poll.poll(seconds * 1000))
