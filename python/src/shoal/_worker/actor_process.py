"""The two processes of an actor: one makes the calls, and its parent passes on its prints and its death.

Replies do not pass through the parent, which would slow each call. Both write to one pipe, in turns.
"""

from __future__ import annotations

import fcntl
import mmap
import os
import pickle
import select
import tempfile
import traceback
from typing import Any, BinaryIO

from .__main__ import add_user_packages
from .control import CALL, MESSAGE_HEAD, PRINTED, THREADS_VARS, Outcome
from .environment import Environment, adopt
from .refusal import Refusal

#: The most that a pipe holds.
PIPE_BYTES_MAX = 1 << 20
#: How often the parent checks on its child, in seconds.
CHECK_SECONDS = 0.2


def main(calls: BinaryIO, version: str, threads: int, environment: Environment) -> None:
    adopt(environment)
    os.environ.update(dict.fromkeys(THREADS_VARS, str(threads)))
    if cache := os.environ.get("SHOAL_CACHE"):
        os.environ.setdefault("XDG_CACHE_HOME", cache)
    prints, printer = os.pipe()
    replies = Replies(prints)
    child = os.fork()
    if child:
        os.close(printer)
        _supervise(child, prints, replies)
        return
    # What a method prints must not get among the replies, and it must not read the calls.
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(printer, 1)
    os.dup2(printer, 2)
    try:
        _serve(calls, version, replies)
    except Refusal as refusal:
        replies.send(Outcome.REFUSED, pickle.dumps(refusal.args))
    except BaseException:  # noqa: BLE001, it is shown
        traceback.print_exc()
        os._exit(1)
    # Threads of the actor are not waited for.
    os._exit(0)


class Replies:
    """Writes messages to the program, each after all that was printed before it."""

    def __init__(self, prints: int) -> None:
        os.set_blocking(prints, False)
        self._prints = prints
        self._has_prints = select.poll()
        self._has_prints.register(prints, select.POLLIN)
        self._sink = os.fdopen(os.dup(1), "wb")
        self._lock, _ = tempfile.mkstemp()
        #: Shared by both processes. It stays set if one dies in the middle of a message.
        self._is_writing = mmap.mmap(-1, 1)

    def send(self, kind: int | None = None, data: bytes = b"") -> None:
        fcntl.lockf(self._lock, fcntl.LOCK_EX)
        if self._is_writing[0]:
            # Further bytes would be read as the rest of that message.
            os.write(2, b"it was killed while it sent a result")
            os._exit(1)
        self._is_writing[0] = 1
        if self._has_prints.poll(0) and (printed := os.read(self._prints, PIPE_BYTES_MAX)):
            self._sink.writelines((MESSAGE_HEAD.pack(PRINTED, len(printed)), printed))
        if kind is not None:
            self._sink.writelines((MESSAGE_HEAD.pack(kind, len(data)), data))
        self._sink.flush()
        self._is_writing[0] = 0
        fcntl.lockf(self._lock, fcntl.LOCK_UN)


def _serve(calls: BinaryIO, version: str, replies: Replies) -> None:
    if refusal := Refusal.of_version(version):
        raise refusal
    add_user_packages()
    try:
        from .actor_instance import Instance
    except ModuleNotFoundError as missing:
        raise Refusal.without(missing) from None
    instance = Instance()
    while call := instance.idle(lambda: _read_call(calls)):
        replies.send(*instance.call(*call))
        # Its arguments may be large.
        del call
        if not instance.is_built:
            break
    instance.release()


def _read_call(calls: BinaryIO) -> Any:
    """The target and the arguments of the next call, or ``None`` after the last."""
    while head := calls.read(MESSAGE_HEAD.size):
        kind, length = MESSAGE_HEAD.unpack(head)
        if kind == CALL:
            return pickle.loads(calls.read(length))
    return None


def _supervise(child: int, prints: int, replies: Replies) -> None:
    watched = select.poll()
    watched.register(prints, select.POLLIN)
    while True:
        events = sum(event for _, event in watched.poll(CHECK_SECONDS * 1000))
        if events:
            replies.send()
        ended, status = os.waitpid(child, 0 if events & select.POLLHUP else os.WNOHANG)
        if ended:
            replies.send(Outcome.DIED, pickle.dumps(os.waitstatus_to_exitcode(status)))
            return
