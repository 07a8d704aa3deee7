"""Functions and their arguments, packed as they are now."""

from __future__ import annotations

import dis
import functools
import pickle
import types
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from typing import Any, NamedTuple

from .._error import Error
from .._own_modules import is_installed, own_imports
from .._windows import ON_WINDOWS
from .._windows.path_strings import warn_of_path_strings
from .._worker.log_levels import LogLevels, log_levels
from .._worker.outcomes import ATOMS
from .._worker.scope import future_value
from .blobs import BLOB_BYTES_MIN, RecentBlobs
from .packed import Packed
from .packing import pack_value

#: Functions without a variable that can change in place: so many are kept packed, for further calls.
KEPT_MAX = 64

#: Values that never change.
_CONSTANTS = frozenset({*ATOMS, complex, range, types.CodeType})
#: Stands for a variable that has no value.
_UNBOUND = b"unbound"

#: Arguments often differ from call to call, and must not displace the variables of functions.
_recent_variables, recent_arguments = RecentBlobs(), RecentBlobs()
#: By a function's id: the function and all that it refers to, in order, the log levels, and what they were packed as.
_kept: dict[int, tuple[list[Any], LogLevels, Function]] = {}


class Function(NamedTuple):
    """A function that is packed."""

    name: str
    packed: Packed

    @property
    def key(self) -> Any:
        """The same for a function with other variables, whose calls take about as long."""
        return self.packed.codes[0] if self.packed.codes else self.name

    def file_of(self, name: str, line: int) -> str | None:
        """The file of a function that goes along, by a line of it."""
        codes = list(self.packed.codes)
        while codes:
            code = codes.pop()
            codes += [its for its in code.co_consts if isinstance(its, types.CodeType)]
            if code.co_name == name and line in {its[1] for its in dis.findlinestarts(code)}:
                return code.co_filename
        return None


def pack(function: Any) -> Function:
    """A function with all that it refers to."""
    if not callable(function):
        raise Error(f"a {type(function).__name__} is no function", "submit(function, argument, …)")
    constants: list[Any] = []
    is_constant = _gather_constants(function, constants, set())
    levels = log_levels()
    if is_constant and (kept := _kept.get(id(function))) and kept[1] == levels:
        before, _, packed = kept
        is_same = len(before) == len(constants) and all(its is other for its, other in zip(before, constants))
        if is_same and (packed.packed.bundle is None or packed.packed.bundle.is_current()):
            return packed
    name = _name_of(function)
    packed = Function(name, pack_value(function, f"the function '{name}'", _recent_variables, levels))
    if is_constant and isinstance(packed.packed.body, bytes) and not packed.packed.handed_out:
        if len(_kept) >= KEPT_MAX:
            _kept.clear()
        _kept[id(function)] = (constants, levels, packed)
    return packed


def pack_arguments(function: Function, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Packed:
    """The arguments of a call."""
    others = [its for its in (*args, *kwargs.values()) if type(its) not in ATOMS]
    if not others:
        packed = pack_small((args, kwargs))
    elif all(issubclass(type(its), Future) for its in others):
        futures = {id(its): its for its in others}
        places = {key: _FuturePlace(at) for at, key in enumerate(futures)}
        named = {name: places.get(id(its), its) for name, its in kwargs.items()}
        packed = pack_small((tuple(places.get(id(its), its) for its in args), named), tuple(futures.values()))
    else:
        packed = None
    if ON_WINDOWS and packed:
        warn_of_path_strings((args, kwargs), f"an argument of '{function.name}'")
    return packed or pack_value((args, kwargs), f"an argument of '{function.name}'", recent_arguments)


def pack_small(value: Any, futures: tuple[Future[Any], ...] = ()) -> Packed | None:
    """Packs a value that refers to no code, which is much quicker. ``None`` if it is long enough for a blob."""
    body = pickle.dumps(value, pickle.HIGHEST_PROTOCOL)
    return Packed(body, futures=futures) if len(body) < BLOB_BYTES_MIN else None


class _FuturePlace:
    """Is unpickled as the value of the future with this number."""

    def __init__(self, number: int) -> None:
        self._number = number

    def __reduce__(self) -> tuple[Any, ...]:
        return future_value, (self._number,)


def forget_recent() -> None:
    _recent_variables.clear()
    recent_arguments.clear()


def _name_of(function: Any) -> str:
    if isinstance(function, functools.partial):
        return _name_of(function.func)
    name = str(getattr(function, "__qualname__", type(function).__name__))
    return name.rpartition("<locals>.")[2]


def _gather_constants(value: Any, found: list[Any], entered: set[int]) -> bool:
    """Lists what a value refers to. Returns whether none of it can change in place."""
    found.append(value)
    kind = type(value)
    if kind in _CONSTANTS or id(value) in entered:
        return True
    if kind is types.BuiltinFunctionType:
        return value.__self__ is None or isinstance(value.__self__, types.ModuleType)
    if kind is types.ModuleType:
        return is_installed(value.__name__)
    if kind in (type, types.FunctionType) and is_installed(value.__module__) and "<" not in value.__qualname__:
        return True
    entered.add(id(value))
    if kind is types.FunctionType:
        if any(own_imports(value)):
            return False
        parts = [value.__code__, value.__defaults__, *map(_content, value.__closure__ or ())]
        parts += [value.__globals__.get(name, _UNBOUND) for name in _names(value.__code__)]
        named = [value.__kwdefaults__ or {}, vars(value), value.__annotations__]
    elif kind is functools.partial:
        parts, named = [value.func, value.args], [value.keywords]
    elif kind is tuple:
        parts, named = list(value), []
    else:
        return False
    parts += [its for values in named for item in values.items() for its in item]
    return all(_gather_constants(part, found, entered) for part in parts)


def _content(cell: Any) -> Any:
    try:
        return cell.cell_contents
    except ValueError:
        return _UNBOUND


@functools.lru_cache(maxsize=1024)
def _names(code: types.CodeType) -> tuple[str, ...]:
    """The names that a function may look up outside of itself, and those of the functions in it."""
    inner = [_names(its) for its in code.co_consts if isinstance(its, types.CodeType)]
    return tuple({*code.co_names, *(name for names in inner for name in names)})
