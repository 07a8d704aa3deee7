"""A hash of a function and all that goes along with it, which is the same in every process.

Pickles are not: they have the ids of classes, the order of sets, and the files and lines of code.
This takes a value apart as packing does, and leaves those out.
"""

from __future__ import annotations

import hashlib
import pickle
import re
import struct
import sys
import types
import typing
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from functools import cached_property
from typing import Any, NamedTuple

from .._calls.futures import value_to_hash
from .._worker import scope
from .._worker.outcomes import ATOMS
from .packing import taken_apart
from .top_level import run_by_import

#: The members of a set are ordered by so many of their parts.
SORT_KEY_PARTS_MAX = 32

_CODE_FIELDS = (
    *("co_name", "co_argcount", "co_posonlyargcount", "co_kwonlyargcount", "co_flags", "co_code", "co_consts"),
    *("co_names", "co_varnames", "co_freevars", "co_cellvars", "co_exceptiontable"),
)
#: Attributes that tell where a class stands in its file, or what this process has pickled or imported before.
_INCIDENTAL = frozenset({"__firstlineno__", "__slotnames__", "_cloudpickle_submodules"})
#: Code with one of these names may read what lies beside its file. Only then do the paths of modules count.
_READS_PATHS = re.compile(rb"__file__|__spec__|resources|pkgutil|inspect|^files$|^get_data$")
#: pydantic refers to a class as ``module.Name:id``.
_CLASS_ID = re.compile(r"(?<=\w):(\d{7,20})\b")


def identity_of(value: Any) -> str:
    """The hash of a value that has been packed."""
    with taken_apart() as parts:
        hasher = _Hasher(parts.reduce)
        digest = hasher.hash(value)
        versions, handed_out = parts.imports()
        if not versions:
            return digest
        texts = run_by_import([its.statements for its in versions])
        files = [
            _ModuleFile(getattr(its.module, "__file__", None), text.encode()) for its, text in zip(versions, texts)
        ]
        return hasher.hash((digest, files, handed_out))


class _ModuleFile(NamedTuple):
    """Where an own module lies, with its text if that goes along."""

    path: str | None
    text: bytes = b""


class _Hasher:
    """Hashes one value."""

    def __init__(self, reduce: Callable[[Any], Any], *, is_sort_key: bool = False) -> None:
        self._reduce = reduce
        #: A sort key only orders the members of a set, so it may leave parts out.
        self._is_sort_key = is_sort_key
        #: By id: a value's number, and the value itself, so that no other gets its id.
        self._seen: dict[int, tuple[int, Any]] = {}
        self._paths: list[str | None] = []
        self._reads_paths = False

    def hash(self, value: Any) -> str:
        digest, waiting = hashlib.sha256(), [value]
        while waiting and not (self._is_sort_key and len(self._seen) > SORT_KEY_PARTS_MAX):
            value = waiting.pop()
            if type(value) is str and ":" in value:
                value = _CLASS_ID.sub(self._name_class, value)
            kind, data = type(value).__name__, _bytes_of(value)
            if data is None and id(value) in self._seen:
                kind, data = "&", b"%d" % self._seen[id(value)][0]
            elif data is None:
                if type(value) not in (tuple, frozenset, types.CodeType):
                    self._seen[id(value)] = len(self._seen), value
                parts = self._contents_of(value)
                if parts is None:
                    kind, parts = "()", _without_ids(value, self._reduce(_without_padding(value)))
                waiting.extend(reversed(parts))
                data = b"%d" % len(parts)
            digest.update(f"{kind} {len(data)} ".encode())
            digest.update(data)
        if self._reads_paths:
            digest.update(ascii(self._paths).encode())
        return digest.hexdigest()

    def _contents_of(self, value: Any) -> Sequence[Any] | None:
        """The parts of a built-in container, of code or of a future; ``None`` for other values."""
        kind = type(value)
        if kind is tuple or kind is list:
            return tuple(value)
        if kind is dict:
            items = (item for item in value.items() if type(item[0]) is not str or item[0] not in _INCIDENTAL)
            return [its for item in items for its in item]
        if kind is set or kind is frozenset:
            # Any order is safe. One that differs between processes only costs the reuse.
            return sorted(map(self._sort_key, value)) if self._is_sort_key else sorted(value, key=self._sort_key)
        if kind is types.CodeType:
            self._reads_paths |= any(_READS_PATHS.search(name.encode()) for name in value.co_names)
            return [getattr(value, name, None) for name in _CODE_FIELDS]
        if kind is _ModuleFile:
            self._paths.append(value.path)
            self._reads_paths |= bool(_READS_PATHS.search(value.text))
            return [value.text]
        if self._is_sort_key and issubclass(kind, (type, types.FunctionType)):
            return [value.__qualname__]
        return [value_to_hash(value)] if issubclass(kind, Future) else None

    def _name_class(self, found: re.Match[str]) -> str:
        """Replaces the id of a class by its name, and leaves other numbers."""
        kind = self._classes.get(int(found[1]))
        return found[0] if kind is None else f":<{kind.__qualname__}>"

    @cached_property
    def _classes(self) -> dict[int, type]:
        """All classes of the process, by id."""
        classes: dict[int, type] = {}
        waiting: list[type] = [] if self._is_sort_key else [object]
        while waiting:
            kind = waiting.pop()
            if id(kind) not in classes:
                classes[id(kind)] = kind
                waiting += type.__subclasses__(kind)
        return classes

    def _sort_key(self, member: Any) -> str:
        if type(member) in ATOMS:
            return repr(member)
        return "" if self._is_sort_key else _Hasher(self._reduce, is_sort_key=True).hash(member)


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


def _without_padding(value: Any) -> Any:
    """An array of records, as in a tree of scikit-learn, has random bytes between its fields. Its copy has zeros."""
    numpy = sys.modules.get("numpy")
    if numpy is None or type(value) is not numpy.ndarray or not value.dtype.names:
        return value
    copy = numpy.zeros(value.shape, value.dtype)
    for name in value.dtype.names:
        copy[name] = value[name]
    return copy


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
        state = state[0], (_without_signature(value, state[1][0]), *state[1][1:]), *state[2:]
    elif make is scope.module_named:
        variables, unsendable = state
        state = {**variables, "__file__": _ModuleFile(variables.get("__file__"))}, list(unsendable)
    elif getattr(type(value), "__reduce__", None) in (set.__reduce__, frozenset.__reduce__) and args == (list(value),):
        args = (set(value),)
    elif isinstance(value, typing.TypeVar):
        args = _without_tracking_id(args)
    elif make is scope.make_function:
        # A function that uses ``__file__`` has it in its state too.
        inner, (code, variables, *rest), *names = args
        args = inner, code, variables.get("__package__"), *rest, *names
    if fill is scope.fill_function:
        sources = {name: (_ModuleFile(path, text), is_package) for name, (path, text, is_package) in state[-1].items()}
        state = *state[:-1], sources
    return make, args, state, tuple(items or ()), tuple(pairs or ()), fill


def _without_signature(kind: type, attributes: dict[str, Any]) -> dict[str, Any]:
    """A dataclass without a docstring gets its signature as one, which shows addresses and the order of sets."""
    is_signature = "__dataclass_fields__" in attributes and str(kind.__doc__).startswith(f"{kind.__name__}(")
    return {**attributes, "__doc__": None} if is_signature else attributes


def _without_tracking_id(args: tuple[Any, ...]) -> tuple[Any, ...]:
    """cloudpickle draws 32 hex digits for each class, and passes them as one of the last two arguments."""
    return *args[:-2], *(its for its in args[-2:] if not (isinstance(its, str) and len(its) == 32))
