"""Hashes the keys of a Dask bag's ``groupby`` identically in all processes.

Dask hashes a key's pickle. A class of the program is rebuilt in each worker process, where it has a different
pickle, so equal keys would go to different partitions and form several groups.
"""

from __future__ import annotations

import dataclasses
import enum
import io
import pickle
import types
from typing import Any, Callable

from .outcomes import ATOMS, has_token
from .wire import hook


@hook
def hash_group(item: Any, hash: Callable[[Any], int], grouper: Any) -> tuple[int, Any]:
    """Replaces ``dask.bag.chunk.groupby_tasks_group_hash``, and has the same parameters."""
    if callable(grouper):
        key = grouper(item)
    else:
        # Dask's default shuffle also accepts an index or a list of indexes.
        key = tuple(item[index] for index in grouper) if isinstance(grouper, list) else item[grouper]
    return hash(_stable_key(key)), item


def _stable_key(key: Any) -> Any:
    """The key itself if Dask hashes it identically everywhere, which keeps Dask's order of groups. Otherwise bytes."""
    if type(key) in ATOMS:
        return key
    if type(key) is tuple:
        return tuple(map(_stable_key, key))
    pickler = _KeyPickler()
    try:
        encoded = pickler.encode(key)
    except Exception:  # noqa: BLE001, a pickle can raise anything
        # All such keys share one partition, where Dask compares them.
        return None
    return encoded if pickler.has_replaced else key


class _KeyPickler(pickle.Pickler):
    """Pickles a key without the parts that differ between processes. The result is never loaded."""

    def __init__(self) -> None:
        self._file = io.BytesIO()
        super().__init__(self._file, pickle.HIGHEST_PROTOCOL)
        # Without a memo, the bytes do not depend on which equal parts are the same object.
        self.fast = True
        self.has_replaced = False

    def encode(self, value: Any) -> bytes:
        self.dump(value)
        return self._file.getvalue()

    def persistent_id(self, value: Any) -> Any:
        replacement = _replacement_of(value)
        self.has_replaced |= replacement is not None
        return replacement


def _replacement_of(value: Any) -> Any:
    """What identifies a part of a key in every process, or ``None`` if its pickle does."""
    kind = type(value)
    if kind in ATOMS:
        return None
    if isinstance(value, type):
        return value.__qualname__ if has_token(value) else None
    if kind is types.FunctionType:
        return value.__qualname__
    if kind is object:
        return "object"
    if isinstance(value, (set, frozenset)):
        return sorted(_KeyPickler().encode(member) for member in value)
    if isinstance(value, enum.Enum):
        return [value._name_]
    if has_token(kind) and hasattr(kind, "__dask_tokenize__"):
        return [value.__dask_tokenize__()]
    if dataclasses.is_dataclass(value):
        return [getattr(value, field.name, None) for field in dataclasses.fields(value) if field.compare]
    if kind is dict:
        return sorted(_KeyPickler().encode(item) for item in value.items())
    return None
