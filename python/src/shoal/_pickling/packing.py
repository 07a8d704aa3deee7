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
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from contextvars import Context, ContextVar
from typing import Any, NamedTuple

import cloudpickle

from .._classes import correct_class, reduce_installed_sentinel
from .._error import Error, PicklingError
from .._folder import Folder
from .._integrations.dask import DISK_SHUFFLE, DISK_SHUFFLE_HINT, is_disk_store, is_group_hash
from .._mesh import Mesh
from .._named_actors.handle import NamedActor, parts_of
from .._own_modules import is_installed, own_imports, own_modules, variables_of
from .._windows import ON_WINDOWS
from .._windows.path_strings import warn_of_path_strings
from .._windows.pickling import WindowsOnly, adapt_function, adapt_variables, reduce_for_peer
from .._worker import nested, scope
from .._worker.dask_groups import hash_group
from .._worker.log_levels import LogLevels, WithLogLevels
from .._worker.outcomes import name_class, reduce_exception, reduce_member
from .blobs import BLOB_BYTES_MIN, Blob, RecentBlobs
from .generators import reduce_generator
from .memory_maps import reduce_memory_map
from .packed import Packed
from .sources import Bundle, ModuleVersion, bundle_of

#: So many arrays of one value are blobs of their own. The others are part of its pickle.
BUFFERS_MAX = 8

_CACHE = type(functools.lru_cache(len))
_DISPATCHER_CODE = getattr(functools.singledispatch(len), "__code__", None)

#: The names of a module and of its variable.
_Variable = tuple[str, str]


class _Why(NamedTuple):
    """Why a value cannot be sent. A value that refers to a mesh can be sent to some calls, and not to others."""

    text: str
    is_about_mesh: bool


#: The session whose ``submit`` packs. Only its calls can use the mesh.
submitting: ContextVar[Any] = ContextVar("submitting", default=None)
#: Inside of a call: gives the sources and variables of the own modules, as they have come.
inherited: Callable[[], tuple[Bundle | None, Packed | None]] | None = None

_turn = threading.RLock()
#: Variables of own modules that cannot be pickled, with the reason: by module and name.
_unsendable: dict[_Variable, tuple[Any, _Why]] = {}
#: The own modules that are registered with cloudpickle while a value is packed.
_registered: frozenset[str] = frozenset()


def _unlock() -> None:
    global _turn
    _turn = threading.RLock()


# Another thread may pack while the program forks.
if sys.platform != "win32":
    os.register_at_fork(after_in_child=_unlock)


def pack_value(
    value: Any,
    what: str,
    recent: RecentBlobs,
    levels: LogLevels = (),
    *,
    imports: bool = True,
    withheld: Collection[_Variable] = (),
) -> Packed:
    """A value with all that it refers to. Functions and classes of the program's own files go along whole.

    So do the sources of their modules, unless ``imports`` is false. Modules go without the ``withheld`` variables.
    """
    if ON_WINDOWS:
        warn_of_path_strings(value, what)
    with _turn, _own_modules_by_value() as by_value:
        try:
            packed, packer = _pack(WithLogLevels(value, levels) if levels else value, recent, withheld=withheld)
        except Exception as error:
            raise _refusal(value, what, error) from error
        if inherited:
            bundle, handed_out = inherited() if packer.module_names else (None, None)
            packed = packed._replace(bundle=bundle, handed_out=handed_out)
        elif bundle := bundle_of(packer.module_names, by_value if imports else own_modules()):
            packed = packed._replace(bundle=bundle, handed_out=_pack_handed_out(bundle, recent, packer.variables))
        recent.forget_old(but=sum(isinstance(part, Blob) for part in packed.parts()) or 1)
    return packed


@contextmanager
def packing_for(session: Any) -> Iterator[None]:
    """Packs for the calls of this session, which may refer to its mesh. ``None`` packs for anything else."""
    before = submitting.set(session)
    try:
        yield
    finally:
        submitting.reset(before)


def variables_holding(value: Any, find: Callable[[Packed], object]) -> set[_Variable]:
    """Of the modules that go along whole with a value, the variables in whose pickles ``find`` finds something."""
    found = set()
    with _turn, _own_modules_by_value():
        for module in _pack(value, RecentBlobs())[1].modules:
            for name, its in variables_of(module).items():
                with suppress(Exception):
                    if find(_Packer(RecentBlobs(), is_trial=True).pack(its)):
                        found.add((module.__name__, name))
    return found


class TakenApart(NamedTuple):
    """Takes values apart as packing does."""

    #: Answers for one value as ``__reduce__``.
    reduce: Callable[[Any], Any]
    #: For all values so far: the versions of the modules that peers import, and the variables that those need.
    imports: Callable[[], tuple[Sequence[ModuleVersion], Any]]


@contextmanager
def taken_apart() -> Iterator[TakenApart]:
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

    def imports() -> tuple[Sequence[ModuleVersion], Any]:
        bundle = bundle_of(packer.module_names, by_value)
        if bundle is None:
            return (), None
        versions = sorted((its for its in bundle.versions if its.source), key=lambda its: its.module.__name__)
        return versions, _HandedOut(bundle.handed_out()) if _pack_handed_out(
            bundle, RecentBlobs(), packer.variables
        ) else None

    with _turn, _own_modules_by_value() as by_value:
        yield TakenApart(reduce, imports)


def _pack(
    value: Any, recent: RecentBlobs, left_out: Collection[_Variable] = (), withheld: Collection[_Variable] = ()
) -> tuple[Packed, _Packer]:
    """Also returns the packer, which knows what it has taken from own modules."""
    while True:
        packer = _Packer(recent, left_out=left_out, withheld=withheld)
        try:
            return packer.pack(value), packer
        except Exception:
            if not _find_unsendable(packer.modules):
                raise


class _HandedOut(NamedTuple):
    """Is unpickled as the variables of the code that the imports of these modules hand to libraries."""

    modules: list[tuple[types.ModuleType, dict[str, Any]]]


def _pack_handed_out(bundle: Bundle, recent: RecentBlobs, sent: Collection[_Variable]) -> Packed | None:
    """Leaves out the variables that are sent with the value itself: a model must not go twice."""
    if modules := bundle.handed_out():
        # The value itself is complete without them.
        with suppress(Exception):
            packed, _ = Context().run(_pack, _HandedOut(modules), recent, sent)
            return None if packed.futures else packed
    return None


@contextmanager
def own_modules_by_value() -> Iterator[None]:
    """Has any cloudpickle send the functions and classes of the program's own files whole."""
    with _turn, _own_modules_by_value():
        yield


@contextmanager
def _own_modules_by_value() -> Iterator[frozenset[str]]:
    """Gives the modules that the program itself has told cloudpickle to send by value."""
    global _registered
    before, listed = _registered, frozenset(cloudpickle.list_registry_pickle_by_value())
    modules = list(filter(None, map(sys.modules.get, own_modules() - listed)))
    for module in modules:
        cloudpickle.register_pickle_by_value(module)
    _registered = before | {module.__name__ for module in modules}
    try:
        yield _with_submodules(listed - before)
    finally:
        _registered = before
        for module in modules:
            cloudpickle.unregister_pickle_by_value(module)


def _with_submodules(names: frozenset[str]) -> frozenset[str]:
    below = tuple(f"{name}." for name in names)
    return names | {name for name in own_modules() if name.startswith(below)} if names else names


class _Packer(cloudpickle.CloudPickler):  # type: ignore[misc]
    """cloudpickle, with the hooks of the worker's ``scope``."""

    def __init__(
        self,
        recent: RecentBlobs,
        *,
        is_trial: bool = False,
        left_out: Collection[_Variable] = (),
        withheld: Collection[_Variable] = (),
    ) -> None:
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
        self._has_mesh = False
        #: The modules whose variables it has taken, and the names of all that it has taken something from.
        self.modules: list[types.ModuleType] = []
        self.module_names: set[str] = set()
        #: The variables that it has taken, and those that it leaves to another pickle.
        self.variables: set[_Variable] = set()
        self._left_out = left_out
        self._withheld = withheld

    def pack(self, value: Any) -> Packed:
        self.dump(value)
        data = self._file.getvalue()
        body = data if len(data) < BLOB_BYTES_MIN else self._recent.blob_of(data)
        return Packed(
            body, (*self._buffers,), (*self._futures,), (), (*self._codes,), (*self._named,), has_mesh=self._has_mesh
        )

    def reducer_override(self, value: Any) -> Any:
        if ON_WINDOWS and (reduced := reduce_for_peer(value)):
            return reduced
        kind = type(value)
        if kind is types.FunctionType:
            return self._reduce_function(value)
        if issubclass(kind, type):
            return self._reduce_class(value)
        if kind is types.ModuleType and value.__name__ in own_modules():
            return self._reduce_module(value)
        if kind is _HandedOut:
            return self._reduce_handed_out(value)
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
        if value is os.environ or value is getattr(os, "environb", os.environ):
            # However it was imported, it stands for the variables of the process that runs the function.
            return scope.module_variable, ("os", "environ" if value is os.environ else "environb")
        if issubclass(kind, (Mesh, Folder, NamedActor)):
            if refusal := _why_not_in_call(value):
                raise refusal
            self._has_mesh = True
            if kind is NamedActor:
                return nested.actor_of_call, tuple(parts_of(value)[0])
            return nested.mesh_of_call, (value._state.text,)
        if is_disk_store(kind):
            raise _Unsendable(DISK_SHUFFLE, DISK_SHUFFLE_HINT)
        return reduce_memory_map(value) or reduce_generator(value)

    def _reduce_function(self, function: Any) -> Any:
        if is_group_hash(function) and submitting.get() is not None:
            return scope.module_variable, (hash_group.__module__, hash_group.__name__)
        if function.__code__ is _DISPATCHER_CODE and _goes_along(function):
            return scope.make_dispatcher, (), dict(function.registry), None, None, scope.fill_dispatcher
        reduced = super().reducer_override(function)
        if reduced is NotImplemented:
            return reduced
        self._codes.append(function.__code__)
        variables: dict[str, Any] = function.__globals__
        name, module = function.__qualname__, variables.get("__name__", "__main__")
        if is_installed(module):
            return reduced
        make, args, state, _, _, fill = adapt_function(function, reduced) if ON_WINDOWS else reduced
        if module in sys.modules and vars(sys.modules[module]) is variables:
            self.module_names.add(module)
            attributes, slots = state
            state = attributes, {**slots, "__globals__": self._take_variables(module, slots["__globals__"])}
            known: dict[str, Any] = {key: variables[key] for key in ("__file__", "__package__") if key in variables}
            known = adapt_variables(known, variables) if ON_WINDOWS else known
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
        place = None
        if module in own_modules() and _is_found_by_name(value):
            self.module_names.add(module)
            place = module, value.__qualname__, value.__bases__, scope.plain_names(value)
        return scope.make_class, (token, make, args, place), given, None, None, scope.fill_class

    def _reduce_module(self, module: types.ModuleType) -> Any:
        self.module_names.add(module.__name__)
        state = self._split_variables(module, {} if self._is_trial else variables_of(module))
        return scope.module_named, (module.__name__,), state, None, None, scope.fill_module

    def _reduce_handed_out(self, value: _HandedOut) -> Any:
        split = ((module, *self._split_variables(module, wanted)) for module, wanted in value.modules)
        modules = [(module.__name__, variables, list(reasons)) for module, variables, reasons in split]
        return scope.fill_handed_out, (modules,)

    def _split_variables(
        self, module: types.ModuleType, every: dict[str, Any]
    ) -> tuple[dict[str, Any], dict[str, str]]:
        """The variables of a module that can be sent, and why the others cannot."""
        self.modules.append(module)
        variables, reasons = {}, {}
        for name, value in every.items():
            known = _unsendable.get((module.__name__, name))
            why = known[1] if known is not None and known[0] is value else None
            if why and why.is_about_mesh and submitting.get() is not None:
                why = _why_unsendable(value)
            if why:
                reasons[name] = why.text
            elif (module.__name__, name) in self._withheld:
                reasons[name] = "it holds a secret, and the function was registered without allow_secrets=True"
            else:
                variables[name] = value
        if ON_WINDOWS:
            variables = adapt_variables(variables, vars(module))
        return self._take_variables(module.__name__, variables), reasons

    def _take_variables(self, module: str, variables: dict[str, Any]) -> dict[str, Any]:
        taken = {name: its for name, its in variables.items() if (module, name) not in self._left_out}
        self.variables.update((module, name) for name in taken)
        return taken


class _Unsendable(TypeError):
    """A value could be pickled, but would mean something else on a peer."""

    def __init__(self, why: str, hint: str) -> None:
        super().__init__(why)
        self.hint = hint


class _NotInCall(_Unsendable):
    """The receiver of a value cannot use the mesh that it refers to."""


def _why_not_in_call(value: Mesh | Folder | NamedActor) -> _NotInCall | None:
    session = submitting.get()
    if isinstance(value, Folder):
        hint = "calls can use only a mesh: shoal dev -n 1 --allow-exec -- python …; else use it in the program"
        return _NotInCall("a folder is not there inside of a call", hint)
    if not isinstance(session, Mesh):
        what = "named actor" if isinstance(value, NamedActor) else "mesh"
        hint = "only a function of mesh.submit can use its mesh; else use it in the program, and pass the future"
        return _NotInCall(f"a {what} is not there inside of a call", hint)
    own = (
        getattr(getattr(parts_of(value)[1], "__self__", None), "_mesh", session)
        if isinstance(value, NamedActor)
        else value
    )
    if own._peers is not session._peers and own._peers.mesh_id != session._peers.mesh_id:
        return _NotInCall("it refers to another mesh than the one that runs it", "connect to that inside the function")
    if isinstance(value, Mesh) and value._transaction():
        return _NotInCall("a call cannot take part in a transaction", "submit it before or after")
    return None


def _is_empty_instance(value: Any) -> bool:
    """Whether a value has nothing but its identity."""
    kind = type(value)
    if kind.__bases__ != (object,) or getattr(value, "__dict__", None) != {}:
        return False
    return not any(name.startswith(("__reduce", "__getstate", "__getnewargs", "__slots")) for name in vars(kind))


def _is_found_by_name(kind: type) -> bool:
    found: Any = sys.modules.get(kind.__module__)
    for name in kind.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is kind


def _goes_along(function: Any) -> bool:
    """Whether peers cannot import a function that is wrapped."""
    return not is_installed(function.__module__) or "<" in getattr(function, "__qualname__", "<")


def _why_unsendable(value: Any) -> _Why | None:
    try:
        _Packer(RecentBlobs(), is_trial=True).dump(value)
    except Exception as error:  # noqa: BLE001, a pickle can raise anything
        return _Why(str(error), isinstance(error, _NotInCall))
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
    if isinstance(error, (_Unsendable, WindowsOnly)):
        hint = error.hint
    through = ""
    if isinstance(value, types.FunctionType):
        named = {name: value.__globals__[name] for name in value.__code__.co_names if name in value.__globals__}
        named.update(zip(value.__code__.co_freevars, value.__closure__ or ()))
        through = next((f" (in its variable '{name}')" for name, its in named.items() if _why_unsendable(its)), "")
    return PicklingError(f"{what} cannot be sent to the peers: {error}{through}", hint)
