"""Names what a class does, so that a program can tell whether an actor has other code."""

from __future__ import annotations

import enum
import functools
import hashlib
import os
import re
import sys
import time
import types
import weakref
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from .._own_modules import is_installed

#: So many classes of one code have a digest. An actor that another has made has the code of that one.
CLASSES_MAX = 16

_CONSTANTS = (bool, bytes, complex, float, int, range, str, type(None))
#: The values of these modules are described by their ``repr``.
_MODULES_OF_CONSTANTS = ("datetime", "decimal", "fractions", "ipaddress", "pathlib", "uuid", "zoneinfo")
#: Attributes that tell where a class stands, or that Python adds later.
_IGNORED = ("__doc__", "__firstlineno__", "__module__", "__slotnames__", "__annotations__", "_value2member_map_")

_edit_times: weakref.WeakKeyDictionary[type, float] = weakref.WeakKeyDictionary()


def digests_of(classes: Iterable[type]) -> list[str]:
    """Each covers the own functions, classes and plain constants that a class reaches, wherever they stand."""
    described = (repr(_describe(its, {}, ())) for its in list(dict.fromkeys(classes))[:CLASSES_MAX])
    return [hashlib.sha256(its.encode()).hexdigest()[:12] for its in described]


def edit_time(cls: type) -> float:
    """When the source files that a class reaches were last changed, as of the first time that it is asked.

    A long-running program thus does not pass for new when its files are overwritten. A class without a file, as in a
    notebook, is as new as that first time.
    """
    if cls not in _edit_times:
        reached: dict[int, Any] = {}
        _describe(cls, reached, ())
        modules = {its.__module__ for its in reached.values() if isinstance(its, (type, types.FunctionType))}
        modules |= {its.__name__ for its in reached.values() if isinstance(its, types.ModuleType)}
        files = (getattr(sys.modules.get(its), "__file__", None) or "" for its in modules if not is_installed(its))
        _edit_times[cls] = max(
            (os.path.getmtime(its) if os.path.isfile(its) else time.time() for its in files), default=0
        )
    return _edit_times[cls]


def _describe(value: Any, seen: dict[int, Any], names: tuple[str, ...]) -> Any:
    """Of a module, only the variables with these names count."""
    kind = type(value)
    if kind in _CONSTANTS or kind.__module__.partition(".")[0] in _MODULES_OF_CONSTANTS:
        return repr(value)
    if kind is re.Pattern:
        return value.pattern, value.flags
    if kind in (set, frozenset):
        # The order of a set differs between runs, so no member may depend on what an earlier one has seen.
        return sorted(str(_describe(its, dict(seen), names)) for its in value)
    if kind is tuple:
        return [_describe(its, seen, names) for its in value]
    if kind is types.CodeType:
        return value.co_code, value.co_names, _describe(value.co_consts, seen, ())
    if id(value) in seen and kind is not types.ModuleType:
        return None
    seen[id(value)] = value
    names = _names_in(value.__code__) if kind is types.FunctionType else names
    return kind.__name__, [_describe(its, seen, names) for its in _parts(value, names)]


def _parts(value: Any, names: tuple[str, ...]) -> Iterator[Any]:
    if isinstance(value, types.FunctionType):
        if not is_installed(value.__globals__.get("__name__")):
            yield from (value.__code__, value.__defaults__, *(value.__kwdefaults__ or {}).items())
            yield from (value.__globals__[name] for name in names if name in value.__globals__ and name[:2] != "__")
            for cell in value.__closure__ or ():
                with suppress(ValueError):
                    yield cell.cell_contents
        yield vars(value).get("__wrapped__")
    elif isinstance(value, type):
        yield value.__name__
        if not is_installed(value.__module__):
            yield value.__bases__
            yield from (its for its in sorted(vars(value).items()) if its[0] not in _IGNORED)
    elif isinstance(value, types.ModuleType):
        if not is_installed(value.__name__):
            found = [vars(value)[name] for name in names if name in vars(value) and name[:2] != "__"]
            yield from (its for its in found if not isinstance(its, types.ModuleType))
    elif type(value) in (list, dict):
        yield from value.items() if isinstance(value, dict) else value
    elif isinstance(value, enum.Enum):
        yield from (type(value), value.value)
    elif isinstance(value, property):
        yield from (value.fget, value.fset)
    elif isinstance(value, (functools.cached_property, functools.partial)):
        yield value.func
    elif isinstance(value, (classmethod, staticmethod)):
        yield value.__func__
    elif isinstance(value, type(functools.lru_cache(len))):
        yield value.__wrapped__


def _names_in(code: types.CodeType) -> tuple[str, ...]:
    inner = (name for its in code.co_consts if isinstance(its, types.CodeType) for name in _names_in(its))
    return tuple(dict.fromkeys((*code.co_names, *inner)))
