"""Connections to a gateway between two requests."""

from __future__ import annotations

import os
import socket
import time
import weakref
from collections import deque
from contextlib import suppress

from .waiting import ready_sockets

#: A connection serves again for so many seconds. A peer keeps it open for longer.
IDLE_SECONDS_MAX = 2.0


class IdleSockets:
    """Holds as many as were in use at once. Any thread may take and keep them."""

    def __init__(self) -> None:
        #: Each with its process and the time of its last use, the latest last.
        self._sockets: deque[tuple[socket.socket, int, float]] = deque()
        weakref.finalize(self, _close, self._sockets)

    def take(self) -> socket.socket | None:
        with suppress(IndexError):
            while True:
                plain, process, used = self._sockets.pop()
                if process == os.getpid() and time.monotonic() < used + IDLE_SECONDS_MAX and not _has_ended(plain):
                    return plain
                plain.close()
        return None

    def keep(self, plain: socket.socket) -> None:
        self._sockets.append((plain, os.getpid(), time.monotonic()))


def _has_ended(plain: socket.socket) -> bool:
    """Nothing but its end comes on an idle connection."""
    return bool(ready_sockets([plain], 0))


def _close(sockets: deque[tuple[socket.socket, int, float]]) -> None:
    while sockets:
        sockets.pop()[0].close()
