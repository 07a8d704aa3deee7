"""A hash of a function and all that goes along with it, which is the same in every process.

Pickles are not: they have the ids of classes, the order of sets, and the files and lines of code.
This takes a value apart as packing does, and leaves those out.
"""

from __future__ import annotations

import hashlib
import pickle
import struct
import types
import typing
from collections.abc import Sequence
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

from ._packing import value_reducer
from ._worker import scope

_CODE_FIELDS = (
    *("co_name", "co_argcount", "co_posonlyargcount", "co_kwonlyargcount", "co_flags", "co_code", "co_consts"),
    *("co_names", "co_varnames", "co_freevars", "co_cellvars", "co_exceptiontable"),
)
#: Attributes that tell where a class stands in its file, or what this process has pickled or imported before.
_INCIDENTAL = frozenset({"__firstlineno__", "__slotnames__", "_cloudpickle_submodules"})


def identity_of(value: Any) -> str:
    """The hash of a value that has been packed."""
    digest, waiting = hashlib.sha256(), [value]
    # By id: a value's number, and the value itself, so that no other gets its id.
    seen: dict[int, tuple[int, Any]] = {}
    with value_reducer() as reduce:
        while waiting:
            value = waiting.pop()
            kind, data = type(value).__name__, _bytes_of(value)
            if data is None and id(value) in seen:
                kind, data = "&", b"%d" % seen[id(value)][0]
            elif data is None:
                if type(value) not in (tuple, frozenset, types.CodeType):
                    seen[id(value)] = len(seen), value
                parts = _contents_of(value)
                if parts is None:
                    kind, parts = "()", _without_ids(value, reduce(value))
                waiting.extend(reversed(parts))
                data = b"%d" % len(parts)
            digest.update(f"{kind} {len(data)} ".encode())
            digest.update(data)
    return digest.hexdigest()


def _bytes_of(value: Any) -> Any:
    """The bytes of a value without parts; ``None`` for others."""
    kind = type(value)
    if kind is str:
        return value.encode(errors="surrogatepass")
    if kind is int or kind is bool:
        return b"%x" % value
    if kind is float:
        return struct.pack("<d", value)
    if kind is bytes or kind is bytearray:
        return value
    if kind is pickle.PickleBuffer:
        return value.raw()
    return b"" if value is None else None


def _contents_of(value: Any) -> Sequence[Any] | None:
    """The parts of a built-in container, of code or of a future; ``None`` for other values."""
    kind = type(value)
    if kind is tuple or kind is list:
        return tuple(value)
    if kind is dict:
        return [its for item in value.items() if type(item[0]) is not str or item[0] not in _INCIDENTAL for its in item]
    if kind is set or kind is frozenset:
        # Any order is safe. One that differs between processes only costs the reuse.
        with suppress(Exception):
            return sorted(value, key=repr)
        return list(value)
    if kind is types.CodeType:
        return [getattr(value, name, None) for name in _CODE_FIELDS]
    return [value.result()] if issubclass(kind, Future) else None


def _without_ids(value: Any, reduced: Any) -> Sequence[Any]:
    """What a value is rebuilt from, but for what differs between processes."""
    if isinstance(reduced, str):
        return pickle.whichmodule(value, reduced), reduced  # type: ignore[attr-defined]
    padded: list[Any] = [*reduced, None, None, None, None]
    make, args, state, items, pairs, fill = padded[:6]
    if make is scope.sentinel:
        args = args[1:]
    elif make is scope.make_class:
        args = args[1], _without_tracking_id(args[2])
    elif isinstance(value, typing.TypeVar):
        args = _without_tracking_id(args)
    elif make is scope.make_function:
        # A function that uses ``__file__`` has it in its state too.
        inner, (code, variables, *rest), *names = args
        args = inner, code, variables.get("__package__"), *rest, *names
    return make, args, state, tuple(items or ()), tuple(pairs or ()), fill


def _without_tracking_id(args: tuple[Any, ...]) -> tuple[Any, ...]:
    """cloudpickle draws 32 hex digits for each class, and passes them as one of the last two arguments."""
    return *args[:-2], *(its for its in args[-2:] if not (isinstance(its, str) and len(its) == 32))
