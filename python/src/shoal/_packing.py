"""Values of the program as bytes that a peer's Python can read."""

from __future__ import annotations

import enum
import functools
import io
import os
import pickle
import sys
import threading
import types
import typing
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any, NamedTuple

import cloudpickle

from ._blobs import BLOB_BYTES_MIN, Blob, RecentBlobs
from ._classes import correct_class, reduce_installed_sentinel
from ._error import Error
from ._generators import reduce_generator
from ._mesh import Mesh
from ._own_modules import is_installed, own_imports, own_modules, variables_of
from ._worker import scope
from ._worker.log_levels import LogLevels, WithLogLevels
from ._worker.outcomes import name_class, reduce_exception, reduce_member
from ._worker.wire import Part, Wire

#: So many arrays of one value are blobs of their own. The others are part of its pickle.
BUFFERS_MAX = 8

_CACHE = type(functools.lru_cache(len))
_DISPATCHER_CODE = getattr(functools.singledispatch(len), "__code__", None)

_turn = threading.RLock()
#: Variables of own modules that cannot be pickled, with the reason: by module and name.
_unsendable: dict[tuple[str, str], tuple[Any, str]] = {}


def _unlock() -> None:
    global _turn
    _turn = threading.RLock()


# Another thread may pack while the program forks.
os.register_at_fork(after_in_child=_unlock)


class Packed(NamedTuple):
    """A value as it was when it was packed."""

    body: bytes | Blob
    buffers: tuple[Blob, ...] = ()
    #: The futures in it. It can be sent once ``inputs`` has their values.
    futures: tuple[Future[Any], ...] = ()
    inputs: tuple[Packed, ...] = ()
    #: The code that goes along, of which a peer does not know the files.
    codes: tuple[types.CodeType, ...] = ()
    #: The classes and sentinels that it names by their identity. They must live as long as it does.
    named: tuple[Any, ...] = ()

    def parts(self) -> Iterator[bytes | Blob]:
        """All that it is made of."""
        yield self.body
        yield from self.buffers
        for its in self.inputs:
            yield from its.parts()

    def all_named(self) -> Iterator[Any]:
        """The classes and sentinels that it names, and those of its inputs."""
        yield from self.named
        for its in self.inputs:
            yield from its.all_named()

    def wire(self, stored: dict[Blob, None]) -> Wire:
        """What is sent of it. Adds the blobs that it only names."""
        if isinstance(self.body, bytes) and not self.buffers and not self.inputs:
            return self.body

        def part_of(part: bytes | Blob) -> Part:
            if isinstance(part, bytes):
                return part
            if not part.is_stored:
                return part.data
            stored[part] = None
            return part.id

        return part_of(self.body), tuple(map(part_of, self.buffers)), tuple(its.wire(stored) for its in self.inputs)


def pack_value(value: Any, what: str, recent: RecentBlobs, levels: LogLevels = ()) -> Packed:
    """A value with all that it refers to. Functions and classes of the program's own files go along whole."""
    with _turn, _own_modules_by_value():
        while True:
            packer = _Packer(recent)
            try:
                packed = packer.pack(WithLogLevels(value, levels) if levels else value)
            except Exception as error:
                if _find_unsendable(packer.modules):
                    continue
                raise _refusal(value, what, error) from error
            recent.forget_old(but=len(packed.buffers) + 1)
            return packed


@contextmanager
def value_reducer() -> Iterator[Callable[[Any], Any]]:
    """Gives a function that takes one value apart as packing does, and answers as ``__reduce__``."""
    packer = _Packer(RecentBlobs())

    def reduce(value: Any) -> Any:
        reduced = packer.reducer_override(value)
        if reduced is not NotImplemented:
            return reduced
        if type(value) in packer.dispatch_table:
            return packer.dispatch_table[type(value)](value)
        if issubclass(type(value), (type, types.FunctionType)):
            return value.__qualname__
        return value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)

    with _turn, _own_modules_by_value():
        yield reduce


@contextmanager
def _own_modules_by_value() -> Iterator[None]:
    names = own_modules() - cloudpickle.list_registry_pickle_by_value()
    modules = list(filter(None, map(sys.modules.get, names)))
    for module in modules:
        cloudpickle.register_pickle_by_value(module)
    try:
        yield
    finally:
        for module in modules:
            cloudpickle.unregister_pickle_by_value(module)


class _Packer(cloudpickle.CloudPickler):  # type: ignore[misc]
    """cloudpickle, with the hooks of the worker's ``scope``."""

    def __init__(self, recent: RecentBlobs, *, is_trial: bool = False) -> None:
        buffers: list[Blob] = []

        def is_in_band(buffer: pickle.PickleBuffer) -> bool:
            with buffer.raw() as data:
                if len(data) < BLOB_BYTES_MIN or len(buffers) >= BUFFERS_MAX:
                    return True
                buffers.append(recent.blob_of(data))
                return False

        self._file = io.BytesIO()
        super().__init__(self._file, pickle.HIGHEST_PROTOCOL, is_in_band)
        self._recent = recent
        #: A trial leaves out what modules hold.
        self._is_trial = is_trial
        self._buffers = buffers
        self._futures: list[Future[Any]] = []
        self._codes: list[types.CodeType] = []
        self._named: list[Any] = []
        self.modules: list[types.ModuleType] = []

    def pack(self, value: Any) -> Packed:
        self.dump(value)
        data = self._file.getvalue()
        body = data if len(data) < BLOB_BYTES_MIN else self._recent.blob_of(data)
        return Packed(body, (*self._buffers,), (*self._futures,), (), (*self._codes,), (*self._named,))

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind is types.FunctionType:
            return self._reduce_function(value)
        if issubclass(kind, type):
            return self._reduce_class(value)
        if kind is types.ModuleType and value.__name__ in own_modules():
            return self._reduce_module(value)
        if issubclass(kind, Future):
            self._futures.append(value)
            return scope.future_value, (len(self._futures) - 1,)
        if issubclass(kind, BaseException):
            return reduce_exception(value)
        if issubclass(kind, enum.Enum):
            return reduce_member(value)
        if kind is _CACHE and _goes_along(value):
            given = value.cache_parameters()
            state = value.__wrapped__
            return scope.make_cache, (given["maxsize"], given["typed"]), state, None, None, functools.update_wrapper
        if kind is functools.cached_property:
            return kind, (value.func,), {"attrname": value.attrname}
        if kind is typing.NewType and _goes_along(value):
            return kind, (value.__name__, value.__supertype__)
        if kind is object or _is_empty_instance(value):
            if kind is not object and is_installed(kind.__module__):
                return reduce_installed_sentinel(value)
            self._named.append(value)
            return scope.sentinel, (id(value), kind)
        if kind is Mesh:
            raise _MeshInCall("a mesh is not there inside of a call")
        return reduce_generator(value)

    def _reduce_function(self, function: Any) -> Any:
        if function.__code__ is _DISPATCHER_CODE and _goes_along(function):
            return scope.make_dispatcher, (), dict(function.registry), None, None, scope.fill_dispatcher
        reduced = super().reducer_override(function)
        if reduced is NotImplemented:
            return reduced
        make, args, state, _, _, fill = reduced
        self._codes.append(function.__code__)
        variables: dict[str, Any] = function.__globals__
        name, module = function.__qualname__, variables.get("__name__", "__main__")
        if is_installed(module):
            return reduced
        if module in sys.modules and vars(sys.modules[module]) is variables:
            known = {key: variables[key] for key in ("__file__", "__package__") if key in variables}
            listed_as = name if variables.get(name) is function else None
            make, args = scope.make_function, (make, (args[0], known, *args[2:]), module, listed_as)
        modules, sources = own_imports(function)
        if modules or sources:
            fill, state = scope.fill_function, (fill, state, modules, sources)
        return make, args, state, None, None, fill

    def _reduce_class(self, value: type) -> Any:
        reduced = super().reducer_override(value)
        if reduced is NotImplemented or len(reduced) < 6:
            return reduced
        make, args, state, fill = correct_class(value, reduced)
        self._named.append(value)
        module = value.__module__
        is_listed = not is_installed(module) and getattr(sys.modules.get(module), value.__name__, None) is value
        token = name_class(value, uuid.uuid4().hex)
        given = fill, state, module if is_listed else None
        return scope.make_class, (token, make, args), given, None, None, scope.fill_class

    def _reduce_module(self, module: types.ModuleType) -> Any:
        self.modules.append(module)
        variables, reasons = {}, {}
        for name, value in () if self._is_trial else variables_of(module).items():
            known = _unsendable.get((module.__name__, name))
            if known is not None and known[0] is value:
                reasons[name] = known[1]
            else:
                variables[name] = value
        return scope.module_named, (module.__name__,), (variables, reasons), None, None, scope.fill_module


class _MeshInCall(TypeError):
    """A function refers to the mesh."""


def _is_empty_instance(value: Any) -> bool:
    """Whether a value has nothing but its identity."""
    kind = type(value)
    if kind.__bases__ != (object,) or getattr(value, "__dict__", None) != {}:
        return False
    return not any(name.startswith(("__reduce", "__getstate", "__getnewargs", "__slots")) for name in vars(kind))


def _goes_along(function: Any) -> bool:
    """Whether peers cannot import a function that is wrapped."""
    return not is_installed(function.__module__) or "<" in getattr(function, "__qualname__", "<")


def _why_unsendable(value: Any) -> str | None:
    try:
        _Packer(RecentBlobs(), is_trial=True).dump(value)
    except Exception as error:  # noqa: BLE001, a pickle can raise anything
        return str(error)
    return None


def _find_unsendable(modules: Sequence[types.ModuleType]) -> bool:
    """Notes the variables of modules that must stay here: calls may not need them. Returns whether any is new."""
    is_new = False
    for module in modules:
        for name, value in variables_of(module).items():
            known = _unsendable.get((module.__name__, name))
            why = _why_unsendable(value) if known is None or known[0] is not value else None
            if why is not None:
                _unsendable[module.__name__, name], is_new = (value, why), True
    return is_new


def _refusal(value: Any, what: str, error: Exception) -> Error:
    hint = "make or open it inside the function, or refer to less: from module import name"
    if isinstance(error, _MeshInCall):
        hint = "submit from the program, and give one call the future of another as an argument"
    through = ""
    if isinstance(value, types.FunctionType):
        named = {name: value.__globals__[name] for name in value.__code__.co_names if name in value.__globals__}
        named.update(zip(value.__code__.co_freevars, value.__closure__ or ()))
        through = next((f" (in its variable '{name}')" for name, its in named.items() if _why_unsendable(its)), "")
    return Error(f"{what} cannot be sent to the peers: {error}{through}", hint)
