"""Loads what the program has packed, as copies that belong to one call.

The hooks are called by pickles; the program's ``Packer`` puts them there.
"""

from __future__ import annotations

import functools
import gc
import importlib.machinery
import mmap
import os
import pickle
import sys
import types
import weakref
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, BinaryIO, Callable

from .classes import has_members, make_enum
from .imports import ImportedModule, Sources, import_modules, read_bundle
from .module_table import ModuleTable, SourceFinder, installed_folders, run_source
from .outcomes import class_named, has_token, name_class
from .wire import Part, Source, Wire, hook

#: Functions whose caches (``functools.lru_cache``) are kept for their next call.
CACHES_MAX = 4
#: So many files are mapped into memory at a time, and the others read: each map holds a file open.
MAPS_MAX = 64
#: Once copies of so many bytes may be left over from calls, they are collected.
GARBAGE_BYTES_MAX = 64 << 20

#: Copies of cloudpickle by which a function may send its own functions to other processes.
_PICKLERS = ("cloudpickle", "joblib.externals.cloudpickle")

#: The module and the qualified name by which the program finds a class, its bases, and its ``plain_names``.
ClassPlace = tuple[str, str, tuple[type, ...], tuple[str, ...]]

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


class Scope(SourceFinder):
    """The modules of the program as one call has them. They can be imported until it ends."""

    def __init__(self, paths: Mapping[str, str]) -> None:
        self._paths = paths
        self.table = ModuleTable()
        self.modules: dict[str, types.ModuleType] = {}
        self.sentinels: dict[int, Any] = {}
        #: Modules that the program has not imported. The call imports them when it needs them.
        self.sources: dict[str, Source] = {}
        #: The modules that this process has imported for the call's values, and those that the call has borrowed.
        self.imported: dict[str, ImportedModule] = {}
        self.borrowed: list[ImportedModule] = []
        #: The variables that could not be sent and are those of the import, by module and name.
        self.from_imports: set[tuple[str, str]] = set()
        #: For calls that this one makes: the bundles that it has got, and the last variables for their imports.
        self.bundles: list[tuple[tuple[str, ...], Sources]] = []
        self.handed_out: Wire | None = None
        #: The files of the writable memory maps of which it has read-only copies.
        self.mapped_files: set[str] = set()
        #: What is being loaded, the values of its futures, and how many caches it had so far.
        self.loading: Wire = b""
        self.inputs: list[Any] = []
        self.caches = 0

    def __enter__(self) -> Scope:  # noqa: PYI034, typing has no Self in Python 3.9
        global _current
        _current = self
        return self

    def __exit__(self, *_: object) -> None:
        self.table.restore()
        if self in sys.meta_path:
            sys.meta_path.remove(self)
        for imported in self.borrowed:
            imported.give_back()
        self.modules, self.inputs, self.borrowed = {}, [], []

    def explain(self, error: BaseException) -> None:
        """Adds a note to an exception that the call's distance from the program may have caused."""
        if isinstance(error, FileNotFoundError) and not os.path.isabs(str(error.filename or "/")):
            error.add_note(
                "This call has started in an empty folder, without your program's files and folders. "
                "Pass it what it reads, and call os.makedirs inside it."
            )
        if self.mapped_files and isinstance(error, ValueError):
            error.add_note(
                f"This call has a read-only copy of the numpy.memmap of {', '.join(sorted(self.mapped_files))}, "
                "because its writes could not reach that file. Return the values, and write them in your program."
            )

    def wire(self, value: str) -> Wire:
        """A value that went along as a file."""
        wire: Wire = pickle.loads(self._read(value))
        return wire

    def load(self, wire: Wire) -> Any:
        """A copy of a value."""
        if isinstance(wire, bytes):
            self.loading, self.caches = wire, 0
            return pickle.loads(wire)
        body, buffers, inputs, bundle, handed_out = wire
        values = [self.load(its) for its in inputs]
        if bundle is not None:
            self._import(bundle)
        self.handed_out = handed_out or self.handed_out
        if handed_out is not None and self.imported:
            # These may need a package that the peer lacks, and the value itself does not.
            with suppress(Exception):
                self.load(handed_out)
        self.inputs, self.loading, self.caches = values, wire, 0
        pickled = self._read(body)
        garbage.bytes += len(pickled)
        return pickle.loads(pickled, buffers=map(self._read, buffers))

    def _import(self, bundle: Part) -> None:
        names, sources = read_bundle(bundle if isinstance(bundle, bytes) else _read_blob(bundle, self._paths[bundle]))
        self.bundles.append((names, sources))
        for name, imported in import_modules(names, sources).items():
            if self.imported.get(name) is not imported:
                self.imported[name] = imported
                imported.set_environment()
        for name in sources:
            self.table.claim(name)

    def _read(self, part: Part) -> Any:
        """Bytes that may be written to. Pages of a file are copied only when they are."""
        if isinstance(part, bytes):
            garbage.bytes += len(part)
            return bytearray(part)
        with open(self._paths[part], "rb") as file:
            return private_copy(file)

    def find_spec(self, name: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        """As a finder of ``sys.meta_path``."""
        return self.spec_of(name, is_package=self.sources[name][2]) if name in self.sources else None

    def exec_module(self, module: types.ModuleType) -> None:
        """As a loader."""
        self.table.add(module.__name__, module)
        run_source(module, *self.sources[module.__name__][:2])


def current() -> Scope:
    return _current


def private_copy(file: BinaryIO) -> Any:
    if len(garbage.maps) < MAPS_MAX:
        mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
        garbage.maps.add(mapped)
        return mapped
    data = bytearray(file.read())
    garbage.bytes += len(data)
    return data


@functools.lru_cache(maxsize=CACHES_MAX)
def _read_blob(_id: str, path: str) -> bytes:
    """The id is part of the cache's key: a later job has another blob at the same path."""
    with open(path, "rb") as file:
        return file.read()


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
        imported = _current.imported.get(name)
        if imported is None or imported.is_lent:
            module = types.ModuleType(name)
        else:
            module = imported.lend()
            _current.borrowed.append(imported)
        _current.modules[name] = module
        if parent := name.rpartition(".")[0]:
            module_named(parent).__path__ = installed_folders(parent)
        if _current.table.add(name, module):
            for pickler in filter(None, map(sys.modules.get, _PICKLERS)):
                pickler.register_pickle_by_value(module)
    return module


@hook
def fill_module(module: types.ModuleType, state: tuple[dict[str, Any], dict[str, str]]) -> None:
    """Gives a module its variables. Of those that could not be sent, it tells why."""
    variables, reasons = state
    for name in reasons:
        if (module.__name__, name) not in _current.from_imports:
            vars(module).pop(name, None)
    vars(module).update(variables)
    if "__path__" in variables:
        module.__path__ = installed_folders(module.__name__)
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
def fill_handed_out(modules: list[tuple[str, dict[str, Any], list[str]]]) -> None:
    """Sets the variables of code that imports have handed to libraries. Those that were not sent are the import's."""
    for name, variables, unsent in modules:
        if imported := _current.imported.get(name):
            kept = {its: imported.variables[its] for its in unsent if its in imported.variables}
            vars(module_named(name)).update(kept, **variables)
            _current.from_imports.update((name, its) for its in kept)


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
    _current.sources.update(sources)
    for name in sources:
        _current.table.claim(name)
    if sources and _current not in sys.meta_path:
        sys.meta_path.insert(0, _current)


@hook
def make_class(token: str, make: Callable[..., type], args: tuple[Any, ...], place: ClassPlace | None) -> type:
    """A class of the program, made once: another one would take its place where its base keeps a registry."""
    try:
        return class_named(token)
    except KeyError:
        made = _imported_class(*place) if place else None
        if made is None or (make is make_enum and not has_members(made, args[-1])):
            made = make(*args)
        name_class(made, token)
        return made


def plain_names(kind: type) -> tuple[str, ...]:
    """The attributes of a class, without those that Python and ``abc`` add to it."""
    return tuple(sorted(name for name in vars(kind) if not name[:1] == name[-1:] == "_" and name != "_abc_impl"))


def _imported_class(module: str, qualname: str, bases: tuple[type, ...], names: tuple[str, ...]) -> type | None:
    """The class that an import has made, and may have registered with libraries.

    An import may go another way here than in the program, so the class loses what the program's does not have.
    """
    imported = _current.imported.get(module)
    first, *inner = qualname.split(".")
    found = imported.variables.get(first) if imported else None
    for name in inner:
        found = getattr(found, name, None)
    if not isinstance(found, type) or has_token(found):
        return None
    if (found.__module__, found.__qualname__, found.__bases__) != (module, qualname, bases):
        return None
    for name in set(plain_names(found)).difference(names):
        type.__delattr__(found, name)
    return found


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
def read_only_copy(array: Any, file: str) -> Any:
    """The copy of a writable memory map."""
    _current.mapped_files.add(file)
    array.flags.writeable = False
    return array


@hook
def future_value(index: int) -> Any:
    """What a future stands for."""
    return _current.inputs[index]
