"""Results that stay on the peers. The program has their recipes, and computes again what is lost."""

from __future__ import annotations

import atexit
import http.client
import os
import pickle
import threading
import time
import uuid
import weakref
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from .._error import Error
from .._pickling.function import Function, recent_arguments
from .._pickling.packed import Packed
from .._pickling.packing import pack_value, packing_for
from .._transport.http import Gateway, PeersLost
from .._worker.kept import kept_value, parts_of, read_whole
from .._worker.outcomes import load
from .futures import Call, with_inputs

if TYPE_CHECKING:
    from .._session import Session
    from .submit import Calls

#: Peers hear of dropped values after so many seconds, of so many at a time, and of this program at least so often.
RELEASE_SECONDS = 0.25
RELEASED_MAX = 20_000
RENEW_SECONDS = 60.0
#: How often one value is computed again because this program cannot fetch it.
LOSSES_MAX = 5

_restore_turn = threading.RLock()


class Place(NamedTuple):
    holder: str
    name: str
    size: int
    checksum: int


class Recipe:
    """The call that has made a kept value. It keeps the recipes of its inputs, and not their values."""

    def __init__(self, call: Call, place: Place) -> None:
        self.calls: Calls = call._calls
        self.title = call._function.name
        self.named = list({id(its): its for its in call._named()}.values())
        with packing_for(self.calls.values.session):
            self.classes = _pack_classes(self.named)
        self.content = place.size, place.checksum
        #: Whether the value has counted for something, so that another must not take its place.
        self.is_used = False
        self._parts = [
            (its._replace(inputs=()), [given.kept.recipe if given.kept else given for given in its.inputs])
            for its in (call._function.packed, call._arguments)
        ]
        self._hold: weakref.ref[Hold] | None = None

    def hold(self) -> Hold:
        with _restore_turn:
            hold = (self._hold and self._hold()) or Hold(self)
            self._hold = weakref.ref(hold)
            return hold

    def call(self) -> Call:
        function, arguments = (
            packed._replace(inputs=tuple(its.hold().packed() if isinstance(its, Recipe) else its for its in inputs))
            for packed, inputs in self._parts
        )
        return Call(Function(self.title, function), arguments)


def _pack_classes(named: list[Any]) -> tuple[Packed, ...]:
    """Leaves out a class whose variables have since become unsendable or pending. A result seldom needs all."""
    with suppress(Exception):
        packed = pack_value(named, "a class", recent_arguments) if named else None
        if packed and all(future.done() for future in packed.futures):
            return (with_inputs(packed),)
    return tuple(packed for its in named for packed in _pack_classes([its])) if len(named) > 1 else ()


class Hold:
    """Keeps a value on the peers for as long as a future or a waiting call has it."""

    def __init__(self, recipe: Recipe) -> None:
        self.recipe, self.values = recipe, recipe.calls.values
        #: Where it was last. It is computed again if that is no longer so.
        self.place: Place | None = None
        self.is_there = False
        self._restoring: Call | None = None

    def __del__(self) -> None:
        self.lose(self.place)

    def lose(self, place: Place | None) -> None:
        if place is not None and place is self.place and self.is_there:
            self.is_there = False
            self.values.released.append(place.name)

    def settle(self, place: Place) -> None:
        """Takes the outcome of its recipe."""
        recipe = self.recipe
        if recipe.is_used and recipe.content != (place.size, place.checksum):
            self.values.released.append(place.name)
            what = (
                f"the result of '{recipe.title}' was lost after its first use, and came out otherwise the second time"
            )
            raise Error(what, "give a random function a seed; else call it without keep=True")
        recipe.content, self.place, self.is_there = (place.size, place.checksum), place, True

    def restore(self) -> Future[Any]:
        """Computes it again. The future is done when that has ended."""
        with _restore_turn:
            if self._restoring is None or (self._restoring.done() and not self.is_there):
                self._restoring = self.recipe.call()
                self._restoring._restores = weakref.ref(self)
                self.recipe.calls.send(self._restoring, kept_bytes_min=0)
            return self._restoring

    def packed(self) -> Packed:
        return Packed(b"", inputs=self.recipe.classes, kept=self)

    def reference(self) -> bytes:
        """A pickle that a call loads as the value."""
        self.recipe.is_used = True
        return pickle.dumps(_Reference(self.place), pickle.HIGHEST_PROTOCOL)

    def fetch(self, timeout: float | None = None) -> Any:
        """A copy of the value."""
        for _ in range(LOSSES_MAX):
            if not self.is_there:
                self.restore().result(timeout)
            place = self.place
            assert place is not None
            try:
                pickled, *buffers = parts_of(self.values.read(place))
            except Error as error:
                if error.kind in ("forbidden", "unauthenticated") or isinstance(error, PeersLost):
                    raise
                why, hint = error.message, error.hint
                self.lose(place)
            else:
                self.recipe.is_used = True
                return load(pickled, lambda: self.recipe.named, buffers)
        raise Error(f"the result of '{self.recipe.title}' cannot be fetched: {why}", hint)


class _Reference:
    def __init__(self, place: Any) -> None:
        self._place = place

    def __reduce__(self) -> tuple[Any, ...]:
        return kept_value, self._place[:3]


class KeptCall(Call):
    """A call that is done once its result is on a peer. ``result()`` fetches that."""

    _fetched: list[Any] | None = None
    #: Why the result could not be fetched for asyncio.
    _fetch_error: BaseException | None = None

    def result(self, timeout: float | None = None) -> Any:
        value = super().result(timeout)
        if not isinstance(value, Hold):
            return value
        if self._fetched is None:
            self._fetched = [value.fetch(timeout)]
        return self._fetched[0]

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = super().exception(timeout)
        return self._fetch_error if error is None and self._fetched is None else error

    def add_done_callback(self, fn: Callable[[Future[Any]], object]) -> None:
        """asyncio is told once the value is here: its loop must not wait, and would lose an error of ``result()``."""

        def fetch_and_tell() -> None:
            try:
                self.result()
            except BaseException as error:  # noqa: BLE001, it is the outcome
                self._fetch_error = error
            fn(self)

        def tell(_: Future[Any]) -> None:
            if self._hold is None:
                fn(self)
            else:
                threading.Thread(target=fetch_and_tell, name="shoal-values", daemon=True).start()

        super().add_done_callback(tell if getattr(fn, "__module__", None) == "asyncio.futures" else fn)

    def _result_as_returned(self) -> Any:
        value = super().result()
        return value.fetch() if isinstance(value, Hold) else super()._result_as_returned()

    def _as_input(self) -> Packed:
        value = super().result()
        return value.packed() if isinstance(value, Hold) else super()._as_input()

    def _pack_result(self, value: Any) -> Packed:
        return value.packed() if isinstance(value, Hold) else super()._pack_result(value)


class KeptValues:
    """The values of one connection. Peers drop them when it says so, or after ten minutes without a word of it."""

    def __init__(self, session: Session) -> None:
        self.process = os.getpid()
        self.owner = uuid.uuid4().hex
        #: A finalizer may run anywhere, so it only notes the name.
        self.released: deque[str] = deque()
        self.session = session
        self._started = threading.Lock()

    def start(self) -> None:
        """Call it before the first value is made."""
        if self._started.acquire(blocking=False):
            atexit.register(self._release_all)
            threading.Thread(target=self._tell_peers, name="shoal-values", daemon=True).start()

    def read(self, place: Place) -> memoryview:
        def read(peer: Gateway) -> memoryview:
            with peer.ask("GET", f"values/{self.owner}/{place.name}/{place.holder}") as response:
                try:
                    return read_whole(response, place.size)
                except (http.client.HTTPException, OSError) as error:
                    raise Error(f"its transfer has broken off: {error}", kind="unreachable") from error

        return self.session._with_failover(read)

    def _tell_peers(self) -> None:
        told = time.monotonic()
        while True:
            time.sleep(RELEASE_SECONDS)
            if self.released or time.monotonic() > told + RENEW_SECONDS:
                told = time.monotonic()
                self._tell("POST", [self.released.popleft() for _ in range(min(len(self.released), RELEASED_MAX))])

    def _release_all(self) -> None:
        if os.getpid() == self.process:
            self._tell("DELETE", None)

    def _tell(self, method: str, names: list[str] | None) -> None:
        # What they do not hear of goes with the program's last word.
        with suppress(Error):
            self.session._with_failover(lambda peer: peer.json(method, f"values/{self.owner}", send=names))
