"""Runs callbacks in order in a dedicated thread, so that a callback that blocks delays no other work."""

from __future__ import annotations

import logging
import threading
from collections import deque
from collections.abc import Callable


class SerialCallbacks:
    """A queue of callbacks. Its thread exists only while the queue is not empty, so it needs no shutdown."""

    def __init__(self, thread_name: str) -> None:
        self._thread_name = thread_name
        self._lock = threading.Lock()
        self._waiting: deque[Callable[[], object]] = deque()
        self._has_thread = False

    def add(self, callback: Callable[[], object]) -> None:
        with self._lock:
            self._waiting.append(callback)
            if not self._has_thread:
                threading.Thread(target=self._serve, name=self._thread_name, daemon=True).start()
                self._has_thread = True

    def _serve(self) -> None:
        while callback := self._take():
            try:
                callback()
            except BaseException:
                logging.getLogger("shoal").exception("a callback raised an exception")

    def _take(self) -> Callable[[], object] | None:
        with self._lock:
            self._has_thread = bool(self._waiting)
            return self._waiting.popleft() if self._waiting else None
