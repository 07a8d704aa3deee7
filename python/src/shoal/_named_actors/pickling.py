"""Pickles in which a class of the program is known by its name, so that new code can read an old state.

A class that peers cannot import also goes along whole, for a reader that has none of that name.
"""

from __future__ import annotations

import io
import pickle
import sys
import weakref
from collections.abc import MutableMapping
from concurrent.futures import Future
from typing import Any, Callable

import cloudpickle

from .._classes import correct_class, reduce_installed_sentinel
from .._worker.outcomes import ATOMS, reduce_exception

#: The module and the qualified name of a class.
Key = tuple[str, str]

#: In an actor's process: the classes of its code. No pickle changes them.
code_classes: dict[Key, type] = {}
#: In a program: the classes that it has sent. No pickle changes them either.
_sent: MutableMapping[Key, type] = weakref.WeakValueDictionary()
#: Classes that only pickles have brought. Each has the definition that came last.
_brought: dict[Key, type] = {}


def dump(value: Any, *, is_state: bool = False) -> bytes:
    """A state only names the classes of the actor's code."""
    if type(value) in ATOMS:
        return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)
    file = io.BytesIO()
    _Pickler(file, is_state).dump(value)
    return file.getvalue()


def load_code(data: bytes) -> None:
    """Makes the classes of an actor's code."""
    pickle.loads(data)
    code_classes.update(_brought)
    _brought.clear()


def key_of(kind: type) -> Key:
    return kind.__module__, kind.__qualname__


class _Pickler(cloudpickle.CloudPickler):  # type: ignore[misc]
    def __init__(self, file: io.BytesIO, is_state: bool) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._is_state = is_state

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, type):
            return self._reduce_class(value)
        if isinstance(value, BaseException):
            return reduce_exception(value)
        if isinstance(value, Future):
            return _itself, (value.result(),)
        if type(value).__module__ == "dataclasses":
            return reduce_installed_sentinel(value)
        return super().reducer_override(value)

    def _reduce_class(self, value: type) -> Any:
        key = key_of(value)
        if self._is_state and code_classes.get(key) is value:
            return _code_class, (key,)
        reduced = super().reducer_override(value)
        if reduced is NotImplemented or len(reduced) < 6:
            return reduced
        if _brought.get(key) is not value:
            _sent[key] = value
        # cloudpickle's own id of a class is random, and would make equal code differ.
        make, args, state, fill = correct_class(value, (reduced[0], (*reduced[1][:-2], None, None), *reduced[2:]))
        return _named_class, (key, make, args), (fill, state), None, None, _fill_class


def _itself(value: Any) -> Any:
    return value


def _own_class(key: Key) -> type | None:
    """A script's classes are those of a module for a program that imports it."""
    module, name = key
    known = code_classes or _sent
    found: Any = known.get(key)
    if found is None and not code_classes:
        found = sys.modules.get(module)
        for part in name.split("."):
            found = getattr(found, part, None)
    if isinstance(found, type):
        return found
    return next((its for (of, named), its in list(known.items()) if named == name and "__main__" in (of, module)), None)


def _code_class(key: Key) -> type:
    found = _own_class(key)
    if found is None:
        raise pickle.UnpicklingError(f"the state has a {'.'.join(key)}, and the code has no such class")
    return found


def _named_class(key: Key, make: Callable[..., type], args: tuple[Any, ...]) -> type:
    found = _own_class(key) or _brought.get(key)
    if found is None:
        found = _brought[key] = make(*args)
        # cloudpickle drops what a class is nested in.
        found.__qualname__ = key[1]
    return found


def _fill_class(made: type, given: tuple[Callable[..., Any], Any]) -> None:
    if any(its is made for its in _brought.values()):
        given[0](made, given[1])
