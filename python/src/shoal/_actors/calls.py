"""The future of a call to an actor: its message, and its outcome."""

from __future__ import annotations

import pickle
import threading
from typing import Any

from .._calls.futures import Call
from .._calls.left_files import Destination
from .._calls.raised import error_of_outcome
from .._error import Error
from .._pickling.function import Function
from .._pickling.packed import Packed, bytes_of
from .._worker.control import CALL, MESSAGE_HEAD, Outcome
from .._worker.outcomes import load
from .unread_errors import UnreadError

#: About what a future takes of this program's memory, in bytes.
FUTURE_BYTES = 2 << 10


class ActorCall(Call):
    """A call of a method, or without one of the constructor."""

    #: The thread that will give it its result.
    _thread: threading.Thread | None = None
    _unread: UnreadError | None = None

    def __init__(self, function: Function, arguments: Packed, method: str | None = None) -> None:
        super().__init__(function, arguments)
        self._method = method
        self._bytes = FUTURE_BYTES + sum(len(bytes_of(part)) for part in arguments.parts())
        self._is_withdrawn = False
        self._destination: Destination = Destination.next()

    def result(self, timeout: float | None = None) -> Any:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        if self._thread is threading.current_thread() and not self.done():
            raise Error("a callback cannot wait for a call of the same actor", "give that call a callback of its own")
        error = super().exception(timeout)
        if self._unread is not None:
            self._unread.mark_read()
        return error

    def cancel(self) -> bool:
        """Gives the call up, unless it was sent: then it changes the actor's state."""
        with self._condition:
            if self._attempts or self._method is None:
                return False
            self._is_withdrawn = True
        return super().cancel()

    def _end(self, value: Any = None, error: BaseException | None = None) -> None:
        # Followers take the exception over. Calls that the program has killed need no report.
        is_killed = isinstance(error, Error) and error.kind == "cancelled"
        if error is not None and not (self._followers or is_killed or self.done()):
            self._unread = UnreadError.of(self._function.name, error)
        super()._end(value, error)

    def _take_message(self) -> list[bytes]:
        """Marks it as sent. Returns nothing if it was cancelled, or has failed with one of its inputs."""
        with self._condition:
            if self._is_withdrawn or self._followers is None:
                return []
            self._attempts = 1
        target = self._method or self._function.packed.inline()
        data = pickle.dumps((target, self._arguments.inline()), pickle.HIGHEST_PROTOCOL)
        return [MESSAGE_HEAD.pack(CALL, len(data)), data]

    def _take_reply(self, kind: int, data: bytes) -> BaseException | None:
        """Returns its exception, if it has one."""
        failure: BaseException | None
        if kind == Outcome.WITH_FILES:
            files, kind, data = pickle.loads(data)
            try:
                self._destination.save(self._function.name, files)
            except Error as error:
                self._end(error=error)
                return error
        try:
            value = load(data, self._named)
        except Exception as error:  # noqa: BLE001, a pickle can raise anything
            why = f"the result of '{self._function.name}' cannot be read here: {error}"
            value, failure = None, Error(why, "have the same packages here and there")
        else:
            failure = None if kind == Outcome.VALUE else error_of_outcome(Outcome(kind), value, self._function)
        if failure is None:
            self._end_with_result(value, data)
        else:
            self._end(error=failure)
        return failure
