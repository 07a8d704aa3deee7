"""Loads what the program has packed, as copies that belong to one call.

The hooks are called by pickles; the program's ``Packer`` puts them there.
"""

from __future__ import annotations

import functools
import gc
import importlib.machinery
import importlib.util
import mmap
import os
import pickle
import sys
import types
import weakref
from collections.abc import Mapping
from typing import Any, Callable

from .outcomes import class_named, name_class
from .wire import Part, Source, Wire, hook

#: Functions whose caches (``functools.lru_cache``) are kept for their next call.
CACHES_MAX = 4
#: So many files are mapped into memory at a time, and the others read: each map holds a file open.
MAPS_MAX = 64
#: Once copies of so many bytes may be left over from calls, they are collected.
GARBAGE_BYTES_MAX = 64 << 20

#: Copies of cloudpickle by which a function may send its own functions to other processes.
_PICKLERS = ("cloudpickle", "joblib.externals.cloudpickle")

_current: Scope
#: By the value that has them, in the order in which it loads them; the last one that was used is last.
_caches: dict[Wire, list[Any]] = {}
#: The attributes that a class of the program has by being a class.
_innate: weakref.WeakKeyDictionary[type, frozenset[str]] = weakref.WeakKeyDictionary()


class Garbage:
    """Copies that calls have left. A function and its globals refer to each other, so only
    the cycle collector frees them, and that counts objects, not bytes."""

    def __init__(self) -> None:
        self.maps: weakref.WeakSet[mmap.mmap] = weakref.WeakSet()
        self.bytes = 0

    def collect(self) -> None:
        """Frees them, if they are many."""
        if self.bytes + (sum(map(len, self.maps)) if self.maps else 0) > GARBAGE_BYTES_MAX:
            gc.collect()
            self.bytes = 0


garbage = Garbage()


class Scope:
    """The modules of the program as one call has them. They can be imported until it ends."""

    def __init__(self, paths: Mapping[str, str]) -> None:
        self._paths = paths
        self._main = sys.modules["__main__"]
        self.modules: dict[str, types.ModuleType] = {}
        self.sentinels: dict[int, Any] = {}
        self.sources: dict[str, Source] = {}
        #: What is being loaded, the values of its futures, and how many caches it had so far.
        self.loading: Wire = b""
        self.inputs: list[Any] = []
        self.caches = 0

    def __enter__(self) -> Scope:  # noqa: PYI034, typing has no Self in Python 3.9
        global _current
        _current = self
        return self

    def __exit__(self, *_: object) -> None:
        for name in (*self.modules, *self.sources):
            if _is_importable(name):
                sys.modules.pop(name, None)
        sys.modules["__main__"] = self._main
        if self in sys.meta_path:
            sys.meta_path.remove(self)
        self.modules, self.inputs = {}, []

    def wire(self, value: str) -> Wire:
        """A value that went along as a file."""
        wire: Wire = pickle.loads(self._read(value))
        return wire

    def load(self, wire: Wire) -> Any:
        """A copy of a value."""
        if isinstance(wire, bytes):
            self.loading, self.caches = wire, 0
            return pickle.loads(wire)
        body, buffers, inputs = wire
        self.inputs = [self.load(its) for its in inputs]
        self.loading, self.caches = wire, 0
        pickled = self._read(body)
        garbage.bytes += len(pickled)
        return pickle.loads(pickled, buffers=map(self._read, buffers))

    def _read(self, part: Part) -> Any:
        """Bytes that may be written to. Pages of a file are copied only when they are."""
        if isinstance(part, bytes):
            garbage.bytes += len(part)
            return bytearray(part)
        with open(self._paths[part], "rb") as file:
            if len(garbage.maps) < MAPS_MAX:
                mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
                garbage.maps.add(mapped)
                return mapped
            data = bytearray(os.fstat(file.fileno()).st_size)
            garbage.bytes += file.readinto(data)
            return data

    def find_spec(self, name: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        """As a finder of ``sys.meta_path``."""
        if name not in self.sources:
            return None
        loader: Any = self
        return importlib.machinery.ModuleSpec(name, loader, is_package=self.sources[name][2])

    def create_module(self, _: object) -> None:
        """As a loader: a plain module will do."""

    def exec_module(self, module: types.ModuleType) -> None:
        """As a loader."""
        module.__file__, text, _ = self.sources[module.__name__]
        if module.__file__ and module.__spec__ is not None:
            module.__spec__.origin = module.__file__
            module.__spec__.loader = importlib.machinery.SourceFileLoader(module.__name__, module.__file__)
        exec(compile(text, module.__file__, "exec", dont_inherit=True), vars(module))  # noqa: S102


def _is_importable(name: str) -> bool:
    """Whether a module of the program may be found by its name: it never hides one that is installed here."""
    return name == "__main__" or not _is_installed(name.partition(".")[0])


@functools.lru_cache(maxsize=1024)
def _is_installed(package: str) -> bool:
    """Asked before the program's module of that name can be found."""
    return package in sys.modules or (package.isidentifier() and importlib.util.find_spec(package) is not None)


def _set_spec(module: types.ModuleType, file: str | None) -> None:
    """Tells ``importlib.resources`` and ``pkgutil`` where a module and its packages lie in the program."""
    name = module.__name__
    if not file or module.__spec__ is not None or name == "__main__":
        return
    folder, file_name = os.path.split(file)
    is_package = file_name == "__init__.py"
    loader = importlib.machinery.SourceFileLoader(name, file)
    module.__spec__ = importlib.machinery.ModuleSpec(name, loader, origin=file, is_package=is_package)
    module.__file__ = file
    if "." in name:
        above = os.path.dirname(folder) if is_package else folder
        _set_spec(module_named(name.rpartition(".")[0]), os.path.join(above, "__init__.py"))


@hook
def module_named(name: str) -> types.ModuleType:
    """The call's copy of a module of the program. All of its functions have their globals there."""
    module = _current.modules.get(name)
    if module is None:
        module = _current.modules[name] = types.ModuleType(name)
        if "." in name:
            module_named(name.rpartition(".")[0]).__path__ = []
        if _is_importable(name):
            sys.modules[name] = module
            for pickler in filter(None, map(sys.modules.get, _PICKLERS)):
                pickler.register_pickle_by_value(module)
    return module


@hook
def fill_module(module: types.ModuleType, state: tuple[dict[str, Any], dict[str, str]]) -> None:
    """Gives a module its variables. Of those that could not be sent, it tells why."""
    variables, reasons = state
    vars(module).update(variables)
    _set_spec(module, variables.get("__file__"))
    fallback = variables.get("__getattr__")

    def missing(name: str) -> Any:
        if name in reasons:
            raise AttributeError(f"{module.__name__}.{name} cannot be sent to the peers: {reasons[name]}")
        if fallback is None:
            raise AttributeError(f"module '{module.__name__}' has no attribute '{name}'")
        return fallback(name)

    if reasons:
        vars(module)["__getattr__"] = missing


@hook
def make_function(make: Callable[..., Any], args: tuple[Any, ...], module: str, listed_as: str | None) -> Any:
    """A function of a module of the program."""
    code, known, *rest = args
    variables = vars(module_named(module))
    variables.update(known)
    _set_spec(module_named(module), known.get("__file__"))
    function = make(code, variables, *rest)
    if listed_as:
        variables[listed_as] = function
    return function


@hook
def fill_function(function: Any, given: tuple[Callable[..., Any], Any, Any, dict[str, Source]]) -> None:
    """Completes a function that imports modules of the program: those that came with it, and these."""
    fill, state, _modules, sources = given
    fill(function, state)
    _current.sources.update({name: source for name, source in sources.items() if _is_importable(name)})
    if sources and _current not in sys.meta_path:
        sys.meta_path.append(_current)


@hook
def make_class(token: str, make: Callable[..., type], args: tuple[Any, ...]) -> type:
    """A class of the program, made once: another one would take its place where its base keeps a registry."""
    try:
        return class_named(token)
    except KeyError:
        made = make(*args)
        name_class(made, token)
        return made


@hook
def fill_class(made: type, given: tuple[Callable[..., Any], Any, str | None]) -> None:
    """Sets the attributes of a class, which outlives its call, and removes those that calls have added."""
    fill, state, module = given
    innate = _innate.setdefault(made, frozenset(vars(made)))
    for name in vars(made).keys() - innate - state[0].keys():
        type.__delattr__(made, name)
    fill(made, state)
    if module:
        setattr(module_named(module), made.__name__, made)


@hook
def make_cache(maxsize: int | None, typed: bool) -> Any:
    """A ``functools.lru_cache`` that keeps its entries while its function comes with the same variables."""
    caches = _caches[_current.loading] = _caches.pop(_current.loading, [])
    if len(_caches) > CACHES_MAX:
        del _caches[next(iter(_caches))]
    if _current.caches == len(caches):
        cache: Any = functools.lru_cache(maxsize, typed)(lambda *args, **kwargs: cache.__wrapped__(*args, **kwargs))
        caches.append(cache)
    _current.caches += 1
    return caches[_current.caches - 1]


@hook
def make_dispatcher() -> Any:
    """A ``functools.singledispatch`` without functions."""
    return functools.singledispatch(lambda _: None)


@hook
def fill_dispatcher(dispatcher: Any, registry: dict[type, Any]) -> None:
    for kind, function in registry.items():
        dispatcher.register(kind, function)
    functools.update_wrapper(dispatcher, registry[object], updated=())


@hook
def sentinel(identity: int, kind: type) -> Any:
    """An object without state, such as ``MISSING = object()``: the same one in a function and in its arguments."""
    return _current.sentinels.setdefault(identity, object.__new__(kind))


@hook
def module_variable(module: str, name: str) -> Any:
    """A variable of an installed module, such as the generator behind the functions of ``random``."""
    return getattr(importlib.import_module(module), name)


@hook
def future_value(index: int) -> Any:
    """What a future stands for."""
    return _current.inputs[index]
