"""Sends an actor's calls in order, gives each its reply, and starts the actor anew if it dies."""

from __future__ import annotations

import os
import pickle
import re
import socket
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from .._calls.futures import await_inputs
from .._calls.raised import error_of_outcome, explained
from .._error import Error
from .._pickling.function import Function
from .._pickling.packed import Packed
from .._transport.http import PIECE_BYTES, TICK_SECONDS
from .._transport.waiting import STEP_SECONDS
from .._worker.control import PRINTED, Outcome
from .calls import ActorCall
from .connection import Connection
from .handle import ActorDied
from .prints import ActorPrints

#: A further call waits while those without a result take so many bytes of this program's memory.
OPEN_BYTES_MAX = 256 << 20
#: How long a peer is looked for after a death, and the pause between tries, in seconds.
RESTART_SECONDS_MAX = 60.0
RESTART_PAUSE_SECONDS = 0.5

#: How a peer calls the process.
_PROCESS = re.compile(r"^actor 'export PYTHONHASHSEED.*readline\(\)\)''")
#: Kinds of errors that a restart would meet again.
_FINAL = ("unauthenticated", "forbidden")


class Mailbox:
    """The calls of one actor. Any thread may add some; its own thread does the rest."""

    def __init__(self, connect: Callable[[], Connection], cls: Function, arguments: Packed, restarts: int) -> None:
        self.name = cls.name
        self._connect, self._constructor, self._restarts_left = connect, (cls, arguments), restarts
        self._process = os.getpid()
        self._changed = threading.Condition()
        #: The call of the constructor, in the actor's present life.
        self.built = ActorCall(*self._constructor)
        self._waiting = deque([self.built])
        self._sent: deque[ActorCall] = deque()
        #: The bytes of all calls so far, and of those that have ended. Only the mailbox's thread adds to the latter.
        self._posted_bytes, self._ended_bytes = self.built._bytes, 0
        #: What all further calls fail with.
        self._failure: BaseException | None = None
        self._is_closing = self._is_killed = self._is_woken = False
        self._prints = ActorPrints()
        self.connection = connect()
        self._wakeup, self._waker = socket.socketpair()
        self._waker.setblocking(False)
        self._thread = threading.Thread(target=self._run, name="shoal-actor", daemon=True)
        self._thread.start()

    def post(self, call: ActorCall) -> None:
        if os.getpid() != self._process:
            raise Error(f"the actor '{self.name}' belongs to the process that made it", "call it from threads instead")
        with self._changed:
            # A future's callback must not wait for the thread that runs it.
            while self._is_full() and not threading.current_thread().name.startswith("shoal-"):
                self._changed.wait(TICK_SECONDS)
            if self._is_closing:
                raise Error(f"the actor '{self.name}' is closed", "make another: mesh.actor(…)")
            failure = self._failure
            if failure is None:
                self._posted_bytes += call._bytes
                call._thread = self._thread
                self._waiting.append(call)
        if failure is not None:
            call._end(error=failure.with_traceback(None))
            # Kept, so that the failure is reported once and not for each call.
            self._last_refused = call
        elif call._arguments.futures:
            call.add_done_callback(self._wake)
            await_inputs(call, self._wake)
        else:
            self._wake()

    def close(self, *, kills: bool = False) -> None:
        """Takes no more calls. It takes no lock either, since a finalizer may run anywhere."""
        self._is_closing = True
        if kills:
            self._is_killed = True
        self._wake()

    def join(self) -> None:
        while threading.current_thread() is not self._thread and self._thread.is_alive():
            self._thread.join(STEP_SECONDS)

    def _is_full(self) -> bool:
        return self._posted_bytes - self._ended_bytes > OPEN_BYTES_MAX

    def _wake(self, _call: object = None) -> None:
        if not self._is_woken:
            self._is_woken = True
            with suppress(OSError):
                self._waker.send(b"w")

    def _run(self) -> None:
        try:
            while True:
                cause = self._serve()
                if self._is_closing or not self._restarts_left or cause.kind in _FINAL:
                    raise self._death(cause, "make another; with mesh.actor(…, restarts=N) it starts anew N times")
                self._restart(cause)
        except BaseException as error:  # noqa: BLE001, nobody is to wait for ever
            self._fail_open_calls(error.with_traceback(None), is_final=True)
        finally:
            self._waker.close()
            self._wakeup.close()

    def _serve(self) -> Error:
        """Serves one life of the actor, and returns why it has ended. Raises what its constructor raises."""
        failure = None
        try:
            while failure is None and not self._is_killed:
                self._is_woken = False
                self._send_waiting()
                failure = self._take_replies()
        except Error as error:
            return error
        finally:
            self.connection.close()
            self._prints.end_line()
        raise failure if failure is not None else ActorDied(f"the actor '{self.name}' was killed", "", "cancelled")

    def _send_waiting(self) -> None:
        waiting, connection = self._waiting, self.connection
        while connection.has_room():
            parts: list[bytes] = []
            size = 0
            # A call that waits for its inputs holds up those behind it.
            while waiting and size < PIECE_BYTES and (not waiting[0]._arguments.futures or waiting[0].done()):
                call = waiting.popleft()
                if message := call._take_message():
                    self._sent.append(call)
                    parts += message
                    size += len(message[-1])
                else:
                    self._release(call)
            if not parts and (not self._is_closing or waiting):
                return
            connection.send(parts)

    def _take_replies(self) -> BaseException | None:
        """Returns the exception of the constructor, if that has failed."""
        for kind, data in self.connection.exchange(self._wakeup):
            if kind == PRINTED:
                self._prints.add(data)
            elif kind == Outcome.DIED:
                raise error_of_outcome(Outcome.DIED, pickle.loads(data), self._constructor[0])
            else:
                self._prints.end_line()
                # A refusal of the peer's Python may come before the constructor's call has left.
                call = (self._sent or self._waiting).popleft()
                self._release(call)
                failure = call._take_reply(kind, data)
                if call is self.built and failure is not None:
                    return failure
        self._prints.add(b"")
        return None

    def _release(self, call: ActorCall) -> None:
        was_full = self._is_full()
        self._ended_bytes += call._bytes
        if was_full:
            with self._changed:
                self._changed.notify_all()

    def _restart(self, cause: Error) -> None:
        self._restarts_left -= 1
        death = self._death(cause, "it starts anew, without its state; this call may have run, and is not repeated")
        self._prints.add(f"{death.message}; it starts anew\n".encode())
        self._fail_open_calls(death, is_final=False)
        until = time.monotonic() + RESTART_SECONDS_MAX
        while not self._is_killed and not (self._is_closing and len(self._waiting) == 1):
            try:
                self.connection = self._connect()
                return
            except Error as error:
                if error.kind in _FINAL or time.monotonic() > until:
                    what = f"{death.message}; it cannot start anew: {error.message}"
                    raise ActorDied(what, error.hint, error.kind) from None
            time.sleep(RESTART_PAUSE_SECONDS)
        raise ActorDied(f"{death.message}; it was closed before it started anew", "", "cancelled")

    def _fail_open_calls(self, error: BaseException, *, is_final: bool) -> None:
        """Also fails those that were not sent: they were meant for the state that is lost."""
        with self._changed:
            calls = [*self._sent, *self._waiting]
            self._sent.clear()
            self._waiting.clear()
            self._ended_bytes = self._posted_bytes
            if is_final:
                self._failure = error
            else:
                self.built = ActorCall(*self._constructor)
                self.built._thread = self._thread
                self._waiting.append(self.built)
                self._posted_bytes += self.built._bytes
        for call in calls:
            call._end(error=error)

    def _death(self, cause: Error, hint: str) -> ActorDied:
        if cause.code == "memory_limit":
            hint = "if it needs more: mesh.actor(…, memory=BYTES), or shoal.connect(memory=BYTES)"
        elif cause.kind in ("invalid", *_FINAL):
            hint = explained(cause, self._constructor[0]).hint or hint
        why = _PROCESS.sub("its process", cause.message)
        death = ActorDied(f"the actor '{self.name}' on {self.connection.peer} has died: {why}", hint, cause.kind)
        death.code = cause.code
        return death
