"""Waits for sockets and futures on every operating system."""

from __future__ import annotations

import concurrent.futures
import select
import signal
import socket
import sys
import threading
import time
from collections.abc import Collection, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, TypeVar

#: Waits for locks are cut into steps of this length, so that Ctrl-C ends them. On Windows it interrupts no such wait.
#: On Unix it interrupts every wait with a timeout, but none without one once Polars has installed its signal handler.
STEP_SECONDS = 0.2 if sys.platform == "win32" else 60.0

_Result = TypeVar("_Result")


class InterruptibleFuture(Future[Any]):
    """A future whose waits end on Ctrl-C, and which can be awaited."""

    def result(self, timeout: float | None = None) -> Any:
        self._wait_in_steps(timeout)
        try:
            return super().result(0)
        finally:
            # The traceback of the future's exception must not keep the future alive.
            del self

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._wait_in_steps(timeout)
        return super().exception(0)

    def _get_snapshot(self) -> tuple[bool, bool, Any, BaseException | None]:
        """From Python 3.15 on, asyncio reads the outcome here instead of calling the methods that subclasses extend."""
        if not self.done() or self.cancelled():
            return self.done(), self.cancelled(), None, None
        error = self.exception()
        return True, False, self.result() if error is None else None, error

    def __await__(self) -> Generator[Any, None, Any]:
        """Waits without blocking the event loop. Cancelling the waiting task cancels the future."""
        import asyncio

        awaited: Future[Any] = Future()

        def pass_on(_: object) -> None:
            if self.cancelled():
                awaited.cancel()
            elif awaited.set_running_or_notify_cancel():
                awaited.set_result(None)

        async def wait() -> Any:
            # An asyncio future cannot hold `StopIteration`. A coroutine turns it into a `RuntimeError`.
            try:
                await asyncio.wrap_future(awaited)
            except asyncio.CancelledError:
                self.cancel()
                raise
            return self.result()

        self.add_done_callback(pass_on)
        return wait().__await__()

    def _wait_in_steps(self, timeout: float | None) -> None:
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        while not self.done() and (left := deadline - time.monotonic()) > 0:
            with suppress(concurrent.futures.TimeoutError, concurrent.futures.CancelledError):
                super().exception(min(left, STEP_SECONDS))


class InterruptibleLock:
    """A reentrant lock for ``with`` blocks, whose waits end on Ctrl-C."""

    def __init__(self) -> None:
        self._lock = threading.RLock()

    def __enter__(self) -> None:
        while not self._lock.acquire(timeout=STEP_SECONDS):
            pass

    def __exit__(self, *_: object) -> None:
        self._lock.release()


def let_ctrl_c_interrupt_waits() -> None:
    """Restores Python's default, which Polars changes, for a library that waits without a timeout."""
    if sys.platform != "win32":
        signal.siginterrupt(signal.SIGINT, True)


def as_completed(fs: Iterable[Future[_Result]], timeout: float | None = None) -> Iterator[Future[_Result]]:
    """Like :func:`concurrent.futures.as_completed`, but Ctrl-C ends the wait."""
    deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
    pending = set(fs)
    # A future that was yielded must not stay alive here.
    del fs
    while pending:
        left = deadline - time.monotonic()
        step = min(left, STEP_SECONDS)
        try:
            for future in concurrent.futures.as_completed(pending, step):
                pending.remove(future)
                finished = [future]
                del future
                yield finished.pop()
        except concurrent.futures.TimeoutError:
            if step == left:
                raise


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
