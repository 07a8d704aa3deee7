"""Pickles in which a class of the program is known by its name, so that new code can read an old state.

A class that peers cannot import also goes along whole, for a reader that has none of that name.
"""

from __future__ import annotations

import io
import itertools
import os
import pickle
import sys
import types
import weakref
from collections.abc import Callable, Iterable, MutableMapping
from concurrent.futures import Future
from typing import Any

import cloudpickle

from .._classes import correct_class, reduce_installed_sentinel
from .._worker.outcomes import ATOMS, reduce_exception

# Only clients run on Windows, so an actor's process does not have these modules.
if sys.platform == "win32":
    from .._windows.pickling import adapt_function, reduce_for_peer

#: The module and the qualified name of a class. The module of the script ``shop.py`` is ``__main__:shop``.
Key = tuple[str, str]

_SCRIPT = "__main__:"

#: In an actor's process: the classes of its code. No pickle changes them.
code_classes: dict[Key, type] = {}
#: Those of them that the actor's class does not name. A state carries them whole, so that code without them reads it.
_carried: set[Key] = set()
#: In a program: the classes that it has sent. No pickle changes them either.
_sent: MutableMapping[Key, type] = weakref.WeakValueDictionary()
#: Classes that only pickles have brought. Each has the definition that came last.
_brought: dict[Key, type] = {}
#: The keys of classes that pickles have made, and of those that share their name with another.
_keys: MutableMapping[type, Key] = weakref.WeakKeyDictionary()
#: Whether this is an actor's process.
_runs_actors = False


def dump(value: Any, *, result_of: Callable[[Future[Any]], Any] | None = None) -> bytes:
    """``result_of`` gives what a future stands for."""
    if type(value) in ATOMS:
        return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)
    file = io.BytesIO()
    _Pickler(file, False, result_of).dump(value)
    return file.getvalue()


def dump_state(actor: Any) -> tuple[bytes, list[Key]]:
    """A state only names the classes of the actor's code. Also returns those that it carries whole."""
    file = io.BytesIO()
    pickler = _Pickler(file, True, None)
    pickler.dump(actor)
    return file.getvalue(), sorted(pickler.taken)


def load_code(load: Callable[[], tuple[type, ...]], carried: Iterable[Key]) -> None:
    """Makes the classes of an actor's code. The class that it was packed for comes last."""
    global _runs_actors
    _runs_actors = True
    main = load()[0]
    code_classes.update({key: its for key, its in _brought.items() if its is not main})
    code_classes[key_of(main)] = main
    _carried.update(carried)
    forget_brought()


def forget_brought() -> None:
    """The classes that one actor was given must not change those of the next."""
    _brought.clear()


def defined_classes(keys: Iterable[Key]) -> tuple[type, ...]:
    """In a program: its present definitions of these classes, where it has any."""
    found = (_listed_class(module.partition(":")[0], name) for module, name in keys)
    return tuple(its for its in found if its is not None)


def class_named(name: str) -> type | None:
    """The class of the code that an actor of this class name has. A subclass may be called like its base."""
    found = (its for key, its in reversed(code_classes.items()) if key[1].rpartition("<locals>.")[2] == name)
    return next(found, None)


def key_of(kind: type) -> Key:
    if kind in _keys:
        return _keys[kind]
    module, name = kind.__module__, kind.__qualname__
    if issubclass(kind, tuple) and "_fields" in vars(kind) and _listed_class(module, name) is not kind:
        # Libraries make a `Row` for each list of columns.
        name += repr(vars(kind)["_fields"])
    if module == "__main__":
        file = getattr(sys.modules[module], "__file__", None) or ""
        module = _SCRIPT + os.path.basename(file).removesuffix(".py")
    return module, name


def reduce_class(value: type, reduced: Any, taken: dict[Key, type]) -> Any:
    """Corrects how cloudpickle has reduced a class. ``taken`` has the classes of this pickle."""
    if reduced is NotImplemented or len(reduced) < 6:
        return reduced
    key = key_of(value)
    if taken.setdefault(key, value) is not value and _listed_class(value.__module__, value.__qualname__) is not value:
        # A factory makes namesakes, and so does `dataclass(slots=True)`.
        numbered = ((key[0], f"{key[1]}#{number}") for number in itertools.count(2))
        key = _keys[value] = next(its for its in numbered if taken.setdefault(its, value) is value)
    if _brought.get(key) is not value:
        _sent[key] = value
    # cloudpickle's own id of a class is random, and would make equal code differ.
    make, args, state, fill = correct_class(value, (reduced[0], (*reduced[1][:-2], None, None), *reduced[2:]))
    return _named_class, (key, value.__qualname__, make, args), (fill, state), None, None, _fill_class


class _Pickler(cloudpickle.CloudPickler):  # type: ignore[misc]
    def __init__(self, file: io.BytesIO, is_state: bool, result_of: Callable[[Future[Any]], Any] | None) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._is_state = is_state
        self._result_of = result_of
        self.taken: dict[Key, type] = {}

    def reducer_override(self, value: Any) -> Any:
        if sys.platform == "win32":
            if reduced := reduce_for_peer(value):
                return reduced
            if isinstance(value, types.FunctionType):
                return adapt_function(value, super().reducer_override(value))
        if isinstance(value, type):
            return self._reduce_class(value)
        if isinstance(value, BaseException):
            return reduce_exception(value)
        if isinstance(value, Future):
            return _itself, (self._result_of(value) if self._result_of else value.result(),)
        if type(value).__module__ == "dataclasses":
            return reduce_installed_sentinel(value)
        return super().reducer_override(value)

    def _reduce_class(self, value: type) -> Any:
        key = key_of(value)
        if self._is_state and code_classes.get(key) is value and value in _keys and key not in _carried:
            return _code_class, (key,)
        return reduce_class(value, super().reducer_override(value), self.taken)


def _itself(value: Any) -> Any:
    return value


def _listed_class(module: str, name: str) -> type | None:
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        found = getattr(found, part, None)
    return found if isinstance(found, type) else None


def _own_class(key: Key) -> type | None:
    """All scripts count as one module. A script's classes are also those of a program that imports it."""
    module, name = key
    known = code_classes if _runs_actors else _sent
    found = known.get(key)
    if found is None and not _runs_actors:
        found = _listed_class(module.partition(":")[0], name)
    if found is not None:
        return found
    return next((its for (of, named), its in list(known.items()) if named == name and _are_one(of, module)), None)


def _are_one(*modules: str) -> bool:
    scripts = [its.removeprefix(_SCRIPT) for its in modules if its.startswith(_SCRIPT)]
    return len(scripts) == 2 or any(its.rpartition(".")[2] in scripts for its in modules)


def _code_class(key: Key) -> type:
    """New code may have moved a class out of the script, or into it."""
    moved = (its for (of, name), its in code_classes.items() if name == key[1] and _SCRIPT in of + key[0])
    found = _own_class(key) or next(moved, None)
    if found is None:
        raise pickle.UnpicklingError(
            f"the state has a {key[1]} of {key[0]}, and no method of the code names that class"
        )
    return found


def _named_class(key: Key, qualname: str, make: Callable[..., type], args: tuple[Any, ...]) -> type:
    namesakes = (its for (of, name), its in _brought.items() if name == key[1] and _are_one(of, key[0]))
    found = _own_class(key) or _brought.get(key) or (next(namesakes, None) if code_classes else None)
    if found is None:
        found = _brought[key] = make(*args)
        # cloudpickle drops what a class is nested in.
        found.__qualname__, _keys[found] = qualname, key
    return found


def _fill_class(made: type, given: tuple[Callable[..., Any], Any]) -> None:
    if any(its is made for its in _brought.values()):
        given[0](made, given[1])
