"""Carries settings, temporary tables and transactions from one statement to the next.

The engine's session is a JSON text. All threads of a connection share one, and each transaction has its own.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from .._error import Error

#: The transactions of the `with` blocks that a thread or an asyncio task is in, innermost last.
_blocks: ContextVar[tuple[Transaction, ...]] = ContextVar("shoal_transactions", default=())


class Transaction:
    """The session of a transaction. Its statements take turns."""

    def __init__(self, owner: ConnectionState, before: str, text: str) -> None:
        self.owner = owner
        self.before = before
        self.text = text
        self.is_open = True
        self.turn = threading.RLock()

    def check_open(self) -> None:
        if not self.is_open:
            raise Error("the transaction has ended", "run its statements, and take their rows, before its end")


class ConnectionState:
    """The session that a connection has outside transactions; empty until a statement needs one."""

    def __init__(self) -> None:
        self.text = ""
        self.is_closed_at_exit = False
        self._lock = threading.Lock()
        # A notebook may run each cell in a new context, so a BEGIN holds for its thread.
        self._begun = threading.local()

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy in another process is another connection."""
        return ConnectionState, ()

    def transaction(self) -> Transaction | None:
        """The transaction that the caller is in."""
        begun: Transaction | None = getattr(self._begun, "transaction", None)
        of_blocks = (its for its in reversed(_blocks.get()) if its.owner is self)
        return next(of_blocks, begun if begun and begun.is_open else None)

    def begin(self, before: str, text: str) -> None:
        self._begun.transaction = Transaction(self, before, text)

    @contextmanager
    def block(self, transaction: Transaction, *, is_outermost: bool) -> Iterator[None]:
        """Gives a transaction to the caller's context. Other asyncio tasks of the thread stay outside."""
        if is_outermost:
            self._begun.transaction = None
        outer = _blocks.get()
        _blocks.set((*outer, transaction))
        try:
            yield
        finally:
            _blocks.set(outer)

    def adopt(self, before: str, after: str) -> None:
        """Takes the changes from one session to another, and keeps those that other threads have made meanwhile."""
        with self._lock:
            if self.text != before:
                after = json.dumps(_merged(*(json.loads(text or "{}") for text in (before, after, self.text))))
            self.text = after


def part_of(session: str, name: str) -> dict[str, Any]:
    """The ``settings``, ``temporary`` names or ``transaction`` of a session, without what is as by default."""
    part = json.loads(session or "{}").get(name) or {}
    return {key: value for key, value in part.items() if value and (key, value) != ("dialect", "shoal")}


def _merged(before: dict[str, Any], ours: dict[str, Any], theirs: dict[str, Any], depth: int = 2) -> dict[str, Any]:
    """Below ``depth`` lies one variable or macro, which is taken whole."""
    merged = {key: value for key, value in theirs.items() if key in ours or key not in before}
    for key, value in ours.items():
        if depth and isinstance(value, dict) and isinstance(theirs.get(key), dict):
            merged[key] = _merged(before.get(key) or {}, value, theirs[key], depth - 1)
        elif (value or None) != (before.get(key) or None):
            merged[key] = value
    return merged
