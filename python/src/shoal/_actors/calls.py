"""The future of a call to an actor: its message, and its outcome."""

from __future__ import annotations

import pickle

from .._blobs import Blob
from .._error import Error
from .._function import Function
from .._futures import Call
from .._packing import Packed
from .._raised import error_of_outcome
from .._worker.actor_process import CALL, MESSAGE_HEAD
from .._worker.control import Outcome
from .._worker.outcomes import load
from .._worker.wire import Wire

#: About what a future takes of this program's memory, in bytes.
FUTURE_BYTES = 2 << 10


class ActorCall(Call):
    """A call of a method, or without one of the constructor."""

    def __init__(self, function: Function, arguments: Packed, method: str | None = None) -> None:
        super().__init__(function, arguments)
        self._method = method
        self._bytes = FUTURE_BYTES + sum(len(_bytes_of(part)) for part in arguments.parts())
        self._is_withdrawn = False

    def cancel(self) -> bool:
        """Gives the call up, unless it was sent: then it changes the actor's state."""
        with self._condition:
            if self._attempts or self._method is None:
                return False
            self._is_withdrawn = True
        return super().cancel()

    def _take_message(self) -> list[bytes]:
        """Marks it as sent. Returns nothing if it was cancelled, or has failed with one of its inputs."""
        with self._condition:
            if self._is_withdrawn or self._followers is None:
                return []
            self._attempts = 1
        target = self._method or _inline(self._function.packed)
        data = pickle.dumps((target, _inline(self._arguments)), pickle.HIGHEST_PROTOCOL)
        return [MESSAGE_HEAD.pack(CALL, len(data)), data]

    def _take_reply(self, kind: int, data: bytes) -> None:
        try:
            value = load(data, self._named)
        except Exception as error:  # noqa: BLE001, a pickle can raise anything
            why = f"the result of '{self._function.name}' cannot be read here: {error}"
            self._end(error=Error(why, "have the same packages here and there"))
            return
        if kind == Outcome.VALUE:
            self._end(value)
        else:
            self._end(error=error_of_outcome(Outcome(kind), value, self._function))


def _inline(packed: Packed) -> Wire:
    """A value with all of its bytes: an actor reads no stored blobs."""
    if isinstance(packed.body, bytes) and not packed.buffers and not packed.inputs:
        return packed.body
    return _bytes_of(packed.body), tuple(map(_bytes_of, packed.buffers)), tuple(map(_inline, packed.inputs))


def _bytes_of(part: bytes | Blob) -> bytes:
    return part.data if isinstance(part, Blob) else part
