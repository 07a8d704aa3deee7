"""Detects changes to the attributes of an actor's class, which are not stored and which all its actors share."""

from __future__ import annotations

import operator
import sys
import types
from array import array
from collections import ChainMap, UserDict, UserList, deque
from collections.abc import Iterable
from typing import Any

from .._worker.outcomes import ATOMS

#: A larger buffer is not compared, because that would slow down every call of an actor with constant weights.
BUFFER_BYTES_MAX = 1 << 20


class Snapshot:
    """The objects that a value contains at any depth. It keeps them alive, so their identities stay unique.

    It does not look into loggers, connections and other objects that are not plain data, since those change in use.
    """

    def __init__(self, value: Any) -> None:
        self._objects = [value]
        self._contents: list[object] = []
        seen = set()
        pending = [value]
        for item in pending:
            if id(item) in seen:
                continue
            seen.add(id(item))
            children = tuple(_children(item))
            self._objects += children
            self._contents.append((len(children), _buffer(item)))
            if not ATOMS.issuperset(map(type, children)):
                pending += [its for its in children if type(its) not in ATOMS]

    def equals(self, other: Snapshot) -> bool:
        return self._contents == other._contents and all(map(operator.is_, self._objects, other._objects))


def snapshot_attributes(classes: Iterable[type]) -> dict[tuple[type, str], Snapshot]:
    return {(cls, name): Snapshot(value) for cls in classes for name, value in vars(cls).items() if name[0] != "_"}


def changed_attribute(classes: Iterable[type], before: dict[tuple[type, str], Snapshot]) -> str | None:
    """Returns the name of a public attribute that was added, removed, replaced or modified."""
    after = snapshot_attributes(classes)
    for key in (*before, *after):
        if key not in before or key not in after or not before[key].equals(after[key]):
            return key[1]
    return None


def _children(value: Any) -> Iterable[Any]:
    if isinstance(value, dict):
        return (*dict.keys(value), *dict.values(value))
    if isinstance(value, (list, tuple, set, frozenset, deque)):
        return value
    is_record = hasattr(type(value), "__dataclass_fields__")
    if is_record or isinstance(value, (types.SimpleNamespace, UserDict, UserList, ChainMap)):
        names = value.__dataclass_fields__ if is_record else vars(value)
        return [vars(value).get(name) if hasattr(value, "__dict__") else getattr(value, name, None) for name in names]
    return ()


def _buffer(value: Any) -> bytes | None:
    if isinstance(value, (bytearray, array)):
        with memoryview(value) as view:
            return view.tobytes() if view.nbytes <= BUFFER_BYTES_MAX else None
    numpy = sys.modules.get("numpy")
    if numpy and isinstance(value, numpy.ndarray) and value.nbytes <= BUFFER_BYTES_MAX:
        return bytes(value.tobytes())
    return None
