"""The futures of calls and of scattered values, and calls that wait for them."""

from __future__ import annotations

import functools
import hashlib
import threading
import weakref
from collections import deque
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, InvalidStateError
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from .._error import Error
from .._pickling.blobs import Blob, RecentBlobs
from .._pickling.function import Function, pack_small, recent_arguments
from .._pickling.packed import Packed, bytes_of
from .._pickling.packing import pack_value, packing_for, submitting
from .._transport.waiting import InterruptibleFuture
from .._worker.outcomes import ATOMS, load

if TYPE_CHECKING:
    from .._session import Session
    from .kept import Hold, KeptValues
    from .left_files import Destination
    from .submit import Calls

#: Gives the packed value of a future that is done, or raises what that has raised.
Input = Callable[[], Packed]

_turn = threading.Lock()
_telling = threading.local()
#: In a thread that sends calls, its ``run_callback`` runs the callbacks of futures.
sending = threading.local()
_NOTHING = Packed(b"")


class Call(InterruptibleFuture):
    """A call of a function on a peer. It can be cancelled until its result is here."""

    #: In the result of a call that has made it, it is replaced by its own result.
    _stands_for_result = True
    #: What sends it, unless it is an actor's.
    _calls: Calls
    #: From how many bytes its result stays on the peer, and the lost value that it computes again.
    _kept_bytes_min: int | None = None
    _restores: weakref.ref[Hold] | None = None
    #: Its result, if that has stayed there.
    _hold: Hold | None = None
    #: How often it has failed by itself, and how often an input of it was lost.
    _failures = 0
    _lost_inputs = 0
    #: The peer that has most of its inputs.
    _near: str | None = None
    #: Where its files go. A call that only computes a lost value again has none.
    _destination: Destination | None = None

    def __init__(self, function: Function, arguments: Packed) -> None:
        super().__init__()
        self._function = function
        self._arguments = arguments
        self._attempts = 0
        self._retries = 0
        #: How peers were lost while they had this call.
        self._losses: list[str] = []
        #: Told of its end before those who wait for it, who might change the result. ``None`` once they are told.
        self._followers: list[Callable[[Input], None]] | None = []
        #: The pickle of a result that can change in place, and the classes and sentinels that it may name.
        self._returned: tuple[bytes, list[Any]] | None = None

    def running(self) -> bool:
        """Whether it was sent, and has no result yet."""
        return self._attempts > 0 and not self.done()

    def cancel(self) -> bool:
        """Gives the call up. If it runs, it is stopped once nothing else of its job is wanted."""
        if not super().cancel():
            return False
        with _turn:
            is_first, self._is_notified = not hasattr(self, "_is_notified"), True
        if is_first:
            # Those who wait for it hear of it only so.
            self.set_running_or_notify_cancel()
            self._tell_followers(None, CancelledError())
            if hasattr(self, "_calls"):
                self._drop_inputs()
        return True

    def add_done_callback(self, fn: Callable[[Future[Any]], object]) -> None:
        """Adds a callback, which may submit further calls and wait for them."""
        super().add_done_callback(functools.partial(_run_callback, fn))

    def _named(self) -> list[Any]:
        """The classes and sentinels that it takes along."""
        return [*self._function.packed.all_named(), *self._arguments.all_named()]

    def _holds(self) -> list[Hold]:
        """Its inputs that are kept on the peers."""
        return [its.kept for its in (*self._function.packed.inputs, *self._arguments.inputs) if its.kept]

    def _as_input(self) -> Packed:
        """Waits for the result, and gives it as another call takes it."""
        return self._pack_result(self._result_as_returned())

    def _pack_result(self, value: Any) -> Packed:
        return _pack_value(value)

    def _end_with_result(self, value: Any, pickled: bytes | memoryview) -> None:
        """Gives it the value that was loaded from this pickle."""
        if type(value) not in ATOMS and not self.done():
            self._returned = bytes(pickled), self._named()
        self._end(value)

    def _result_as_returned(self) -> Any:
        """Waits for the result, and gives a copy that the program has not changed."""
        value = self.result()
        if self._returned is None:
            return value
        pickled, named = self._returned
        return load(pickled, lambda: named)

    def _end(self, value: Any = None, error: BaseException | None = None) -> None:
        """Gives it its result, or its exception, unless it was cancelled."""
        self._tell_followers(value, error)
        self._drop_inputs()
        with suppress(InvalidStateError):
            if error is None:
                self.set_result(value)
            else:
                self.set_exception(error)

    def _drop_inputs(self) -> None:
        """A future may be kept for long, and large values with it."""
        self._function, self._arguments = Function(self._function.name, _NOTHING), _NOTHING

    def _tell_followers(self, value: Any, error: BaseException | None) -> None:
        with _turn:
            followers, self._followers = self._followers, None
        if followers:

            @functools.cache
            def packed_for(_session: Session | None) -> Packed:
                return self._pack_result(value)

            def outcome() -> Packed:
                if error is not None:
                    raise error
                return packed_for(submitting.get())

            _run_in_turn([functools.partial(follower, outcome) for follower in followers])


class Scattered(InterruptibleFuture):
    """A value that is packed once, for many calls. It is done from the start."""

    _why_not_returned = "a scattered value ends with the call that has scattered it; return the value itself"

    def __init__(self, value: Any, session: Session) -> None:
        super().__init__()
        #: If the value refers to the mesh: why only calls can take it.
        self._refusal: Error | None = None
        try:
            self._packed = with_inputs(pack_value(value, "the value", RecentBlobs()))
        except Error as refusal:
            with packing_for(session):
                self._packed = with_inputs(pack_value(value, "the value", RecentBlobs()))
            self._refusal = Error(refusal.message, refusal.hint)
        for part in self._packed.parts():
            if isinstance(part, Blob):
                part.is_stored = True
        self.set_result(value)

    def _as_input(self) -> Packed:
        if self._refusal and submitting.get() is None:
            raise self._refusal
        return self._packed

    def _value_to_hash(self) -> Any:
        """The original while it equals the copy: its hash is the same in every process. Else the copy's digest."""
        digest = _digest_of(self._packed)
        with suppress(Error):
            if _digest_of(with_inputs(pack_value(self.result(), "the value", RecentBlobs()))) == digest:
                return self.result()
        return Scattered.__name__, digest


def value_to_hash(future: Future[Any]) -> Any:
    """Stands for what calls get of a future, whatever the program has done to its result since."""
    return future._value_to_hash() if isinstance(future, Scattered) else _result_of(future)


def with_inputs(packed: Packed) -> Packed:
    """A value with those of its futures, for which it waits."""
    return packed._replace(futures=(), inputs=tuple(map(_input_of, packed.futures)))


def await_inputs(call: Call, send: Callable[[Call], None], values: KeptValues | None = None) -> None:
    """Sends a call once the futures that it refers to are done. It fails, or is cancelled, with the first of them.

    Of kept results it names those among ``values``, and gets a copy of the others.
    """
    function, arguments = call._function, call._arguments
    futures = {*function.packed.futures, *arguments.futures}
    inputs: dict[Future[Any], Packed] = {}

    def filled(packed: Packed) -> Packed:
        return packed._replace(futures=(), inputs=tuple(inputs[future] for future in packed.futures))

    def take(future: Future[Any], outcome: Input) -> None:
        if call.done():
            return
        try:
            with packing_for(values and values.session):
                packed = outcome()
        except CancelledError:
            call.cancel()
        except BaseException as error:  # noqa: BLE001, it is the outcome
            call._end(error=error.with_traceback(None))
        else:
            with _turn:
                inputs[future] = packed
                is_last = len(inputs) == len(futures)
            if is_last:
                call._function, call._arguments = Function(function.name, filled(function.packed)), filled(arguments)
                send(call)

    def take_or_fetch(future: Future[Any], outcome: Input) -> None:
        hold = future._hold if isinstance(future, Call) else None
        if hold is None or hold.values is values:
            take(future, outcome)
        else:
            fetch = future, lambda: _pack_value(hold.fetch())
            threading.Thread(target=take, args=fetch, name="shoal-values", daemon=True).start()

    for future in futures:
        follow(future, functools.partial(take_or_fetch, future))


def follow(future: Future[Any], follower: Callable[[Input], None]) -> None:
    if isinstance(future, Call):
        with _turn:
            if future._followers is not None:
                future._followers.append(follower)
                return
    future.add_done_callback(
        lambda done: follower(done._as_input if isinstance(done, Call) else lambda: _input_of(done))
    )


def _run_callback(callback: Callable[[Future[Any]], object], future: Future[Any]) -> None:
    run = getattr(sending, "run_callback", None)
    if run is None:
        callback(future)
        return
    # A callback may add callbacks to futures that are done, and its thread must count only once.
    sending.run_callback = None
    try:
        run(functools.partial(callback, future))
    finally:
        sending.run_callback = run


def _input_of(future: Future[Any]) -> Packed:
    return future._as_input() if isinstance(future, Scattered) else _pack_value(_result_of(future))


def _result_of(future: Future[Any]) -> Any:
    return future._result_as_returned() if isinstance(future, Call) else future.result()


def _digest_of(packed: Packed) -> str:
    digest = hashlib.sha256()
    for part in packed.parts():
        digest.update(hashlib.sha256(bytes_of(part)).digest())
    return digest.hexdigest()


def _pack_value(value: Any) -> Packed:
    if type(value) in ATOMS and (packed := pack_small(value)):
        return packed
    return with_inputs(pack_value(value, "the result of a future", recent_arguments))


def _run_in_turn(steps: list[Any]) -> None:
    """Runs steps, and those that they add after them: a failure passes down a long chain without recursion."""
    if getattr(_telling, "steps", None) is not None:
        _telling.steps += steps
        return
    _telling.steps = waiting = deque(steps)
    try:
        while waiting:
            waiting.popleft()()
    finally:
        _telling.steps = None
