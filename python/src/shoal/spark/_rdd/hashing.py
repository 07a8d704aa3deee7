"""Hashes keys as Spark does, and alike in all workers.

Python hashes classes, functions and, before 3.12, `None` by their addresses. Those are equal in Spark's local mode,
whose workers are forks of one process. Here they differ, and equal keys would go to different partitions.
"""

from __future__ import annotations

import builtins
import functools
import sys
from collections.abc import Callable
from types import BuiltinFunctionType, FunctionType
from typing import Any

#: The common types that hold no other objects.
PLAIN = frozenset([str, int, float, bool, bytes])
#: That of Python 3.12.
_HASH_OF_NONE = 0xFCA86420


def portable_hash(key: Any) -> int:
    """Tuples are hashed as in Python 2."""
    if not isinstance(key, tuple):
        return 0 if key is None else _stable_hash(key)
    state = 0x345678
    for member in key:
        state = (state ^ (hash(member) if type(member) in PLAIN else portable_hash(member))) * 1_000_003 & sys.maxsize
    return state ^ len(key)


def _stable_hash(value: Any) -> int:
    """Equals `hash` wherever that uses no address."""
    kind: Any = type(value)
    return _hasher_of(kind)(value)


@functools.lru_cache(maxsize=256)
def _hasher_of(kind: Any) -> Callable[[Any], int]:
    method = kind.__hash__
    if kind is type(None):
        return lambda _: _HASH_OF_NONE
    if issubclass(kind, (type, FunctionType, BuiltinFunctionType)):
        return lambda named: hash(named.__name__)
    if method in (tuple.__hash__, frozenset.__hash__):
        collect = method.__objclass__
        return lambda members: hash(collect([it if type(it) in PLAIN else _Member(it) for it in members]))
    if isinstance(method, FunctionType) and method.__globals__.get("hash", hash) is hash:
        # A dataclass, like most classes, calls `hash` with its fields.
        names = {"__builtins__": builtins, **method.__globals__, "hash": _stable_hash}
        stable = FunctionType(method.__code__, names, None, method.__defaults__, method.__closure__)
        stable.__kwdefaults__ = method.__kwdefaults__
        return lambda value: _as_hash(stable(value))
    return hash


def _as_hash(number: int) -> int:
    """Does what `hash` does with the result of a `__hash__`."""
    return number if -sys.maxsize - 1 <= number <= sys.maxsize and number != -1 else hash(number)


class _Member:
    def __init__(self, value: object) -> None:
        self._value = value

    def __hash__(self) -> int:
        return _stable_hash(self._value)
