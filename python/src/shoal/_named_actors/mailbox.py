"""Sends the calls of a program to named actors: for each actor one batch at a time, until it is answered."""

from __future__ import annotations

import itertools
import os
import pickle
import threading
import time
import uuid
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .._actors.prints import show
from .._actors.unread_errors import UnreadError
from .._calls.raised import with_traceback
from .._error import Error, error_of
from .._pickling.function import Function
from .._pickling.packed import Packed
from .._transport.http import Gateway
from .._transport.waiting import STEP_SECONDS, InterruptibleFuture
from .._windows import ON_WINDOWS
from .._windows.path_strings import warn_of_path_strings
from .._worker.outcomes import ATOMS, loads
from .code import pack
from .handle import Address, loading_post
from .parts import LENGTH, decode_parts, encode_parts

if TYPE_CHECKING:
    from .._mesh import Mesh

#: So many actors are called at the same time. The calls of others wait.
THREADS_MAX = 64
#: The calls of a batch are to take about so long together, in seconds.
BATCH_SECONDS = 0.2
BATCH_CALLS_MAX = 1_000
#: A batch ends before its calls pass so many bytes, and the next is shorter after results of as many.
BATCH_BYTES = 1 << 20
CALL_BYTES_MAX = 16 << 20
#: A call waits while the unsent ones hold so many bytes.
WAITING_BYTES_MAX = 256 << 20
#: About what a future takes of this program's memory, in bytes.
FUTURE_BYTES = 2 << 10
#: How long a batch is sent again after failures, and the pause before, in seconds.
PATIENCE_SECONDS = 120.0
PAUSE_SECONDS = 0.25
#: A version of an actor serves for so many seconds. The actor remembers its callers for longer.
VERSION_SECONDS = 20.0
VERSIONS_MAX = 4096

#: Kinds of errors that may pass.
_TRANSIENT = {
    "bad_frame", "busy", "chunk_lost", "disk_failed", "disk_full", "no_quorum", "not_ready", "stale_layout", "timeout",
    "unreachable",
}  # fmt: skip

_serving = threading.local()


class NamedCall(InterruptibleFuture):
    """A call of a named actor. It can be cancelled until it is sent."""

    _stands_for_result = True
    _unread: UnreadError | None = None

    def __init__(self, address: Address, method: str, message: bytes) -> None:
        super().__init__()
        self._address, self._title, self._message = address, f"{address.class_name}.{method}", message

    def result(self, timeout: float | None = None) -> Any:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        if _is_serving() and not self.done():
            raise Error("a callback cannot wait for a call of a named actor", "give that call a callback of its own")
        error = super().exception(timeout)
        if self._unread is not None:
            self._unread.mark_read()
        return error

    def _fail(self, error: BaseException) -> None:
        self._unread = UnreadError.of(self._title, error)
        self.set_exception(error)


class PostOffice:
    """The mailboxes of one process. To all actors it is one caller."""

    def __init__(self, mesh: Mesh) -> None:
        self.process = os.getpid()
        self._mesh = mesh
        self._caller = uuid.uuid4().hex
        self._numbers = itertools.count(1)
        self._changed = threading.Condition()
        #: By the name of an actor, while a thread serves it.
        self._mailboxes: dict[str, deque[NamedCall]] = {}
        self._waiting_bytes = 0
        #: By the name of an actor: a version, and when it was asked for.
        self._versions: dict[str, tuple[int, float]] = {}
        # The end of the program waits for these threads, so calls without a reader are made too.
        self._threads = ThreadPoolExecutor(THREADS_MAX, "shoal-actors")

    def post(self, address: Address, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Future[Any]:
        if self.process != os.getpid():
            return self._mesh._post_office().post(address, method, args, kwargs)
        if ATOMS.issuperset(map(type, (*args, *kwargs.values()))):
            message = pickle.dumps((method, args, kwargs), pickle.HIGHEST_PROTOCOL)
        else:
            message = pack((method, args, kwargs), f"an argument of '{address.class_name}.{method}'")
        if len(message) > CALL_BYTES_MAX:
            what = f"the arguments have {len(message):,} bytes, and those of a named actor may have 16 MiB"
            raise Error(what, "store large values, and pass their names")
        if ON_WINDOWS:
            warn_of_path_strings((args, kwargs), f"an argument of '{method}'")
        call = NamedCall(address, method, message)
        if self._mesh._nesting:
            self._mesh._nesting.note(call)
        with self._changed:
            while self._waiting_bytes >= WAITING_BYTES_MAX and not _is_serving():
                self._changed.wait(STEP_SECONDS)
            is_served = address.name in self._mailboxes or self._start_serving(address.name)
            self._mailboxes.setdefault(address.name, deque()).append(call)
            self._waiting_bytes += FUTURE_BYTES + len(message)
        if not is_served:
            was_serving = _is_serving()
            try:
                self._serve(address.name)
            finally:
                _serving.is_on = was_serving
        return call

    def forget(self, name: str) -> None:
        self._versions.pop(name, None)

    def ask(self, name: str, head: dict[str, Any], values: list[bytes]) -> tuple[dict[str, Any], list[bytes]]:
        """Sends a request until it is answered. One with a caller may have been carried out after any failure."""
        until, is_in_doubt = None, False

        def send(peer: Gateway) -> bytes:
            nonlocal is_in_doubt
            try:
                return peer.post(f"named-actors/{quote(name)}", encode_parts(head, values))
            except Error as error:
                head["is_resent"] = True
                is_in_doubt |= error.kind in _TRANSIENT and not getattr(error, "was_refused", False)
                raise

        while True:
            asked = time.monotonic()
            try:
                answer, replies = decode_parts(self._mesh._with_failover(send)[LENGTH.size :])
            except Error as error:
                self.forget(name)
                # A peer is busy for as long as it installs packages.
                until = time.monotonic() + PATIENCE_SECONDS if until is None or error.kind == "busy" else until
                if error.kind in _TRANSIENT and time.monotonic() < until:
                    time.sleep(PAUSE_SECONDS)
                    continue
                raise (_doubt(error) if is_in_doubt and "caller" in head else error) from None
            if len(self._versions) >= VERSIONS_MAX:
                self._versions.clear()
            if answer["version"] is not None:
                self._versions[name] = answer["version"], asked
            return answer, replies

    def load_reply(self, title: str, answer: dict[str, Any], at: int, reply: bytes) -> Any:
        """Returns the result of a call, or raises its exception."""
        if failure := answer["failures"].get(str(at)):
            raise error_of(failure)
        pickled, trace, printed = pickle.loads(reply)
        if printed:
            show(printed.removesuffix("\n") + "\n")
        before = loading_post.set(self.post)
        try:
            value = loads(pickled)
        except Exception as error:  # noqa: BLE001, a pickle can raise anything
            if trace is None:
                what = f"'{title}' has run, and its result cannot be read here: {error}"
                raise Error(what, "have the same packages here and there") from None
            value = None
        finally:
            loading_post.reset(before)
        if trace is None:
            return value
        raised = value if value is not None else Error(f"'{title}' raised " + trace.strip().rpartition("\n")[2])
        raise with_traceback(raised, trace, Function(title, Packed(b"")))

    def _start_serving(self, name: str) -> bool:
        """Once the main thread has ended, the pool takes no work. Callbacks and other threads may still call."""
        try:
            self._threads.submit(self._serve, name)
        except RuntimeError as error:
            if "shutdown" not in str(error):
                raise
            return False
        return True

    def _serve(self, name: str) -> None:
        _serving.is_on, most = True, 1
        while calls := self._take(name, most):
            began = time.monotonic()
            try:
                answer, replies = self._send(calls)
            except BaseException as error:  # noqa: BLE001, nobody is to wait for ever
                for call in calls:
                    call._fail(error)
                continue
            share = max((time.monotonic() - began) / BATCH_SECONDS, sum(map(len, replies)) / BATCH_BYTES, 1 / 8)
            # On a slow line even one call takes long, and more of them do not take longer.
            most = min(max(int(len(calls) / share), most // 2, 8 if share < 8 else 1), BATCH_CALLS_MAX)
            for at, (call, reply) in enumerate(zip(calls, replies)):
                call._message = b""
                try:
                    result = self.load_reply(call._title, answer, at, reply)
                except BaseException as error:  # noqa: BLE001, it is the outcome
                    call._fail(error.with_traceback(None))
                else:
                    call.set_result(result)

    def _take(self, name: str, most: int) -> list[NamedCall]:
        """The next batch. Without one, the mailbox is closed."""
        calls: list[NamedCall] = []
        with self._changed:
            mailbox, size = self._mailboxes[name], 0
            while mailbox and len(calls) < most:
                size += len(mailbox[0]._message)
                if calls and (size > BATCH_BYTES or mailbox[0]._address.class_name != calls[0]._address.class_name):
                    break
                call = mailbox.popleft()
                self._waiting_bytes -= FUTURE_BYTES + len(call._message)
                if call.set_running_or_notify_cancel():
                    calls.append(call)
            if not calls:
                del self._mailboxes[name]
            self._changed.notify_all()
        return calls

    def _send(self, calls: list[NamedCall]) -> tuple[dict[str, Any], list[bytes]]:
        name, head = calls[0]._address.name, {"class": calls[0]._address.class_name}
        since, asked = self._versions.get(name, (0, -VERSION_SECONDS))
        if time.monotonic() >= asked + VERSION_SECONDS:
            since = self.ask(name, dict(head), [])[0]["version"]
        batch = {**head, "caller": self._caller, "number": next(self._numbers), "since": since}
        return self.ask(name, batch, [call._message for call in calls])


def _is_serving() -> bool:
    return getattr(_serving, "is_on", False)


def _doubt(cause: Error) -> Error:
    if cause.code == "unknown_outcome":
        return cause
    what = f"whether the call was made is unknown: {cause.message}"
    error = Error(what, "read the actor's state, and call again if need be", cause.kind)
    error.code = "unknown_outcome"
    return error
