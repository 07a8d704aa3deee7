"""Pickles paths, system constants and the members of ``os`` so that a peer loads its own counterparts.

Pickle would name ``os.path.join`` as ``ntpath.join``, which a peer can import, and which joins with backslashes.
The replacements use only the standard library, so they are safe in stored functions and in the state of actors.
"""

from __future__ import annotations

import enum
import functools
import ntpath
import os
import pkgutil
import socket
import types
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path, PureWindowsPath, WindowsPath
from typing import Any

from .imported_names import CONSTANT_MODULES, imported_names
from .path_strings import warn_of_path_strings, warn_of_pure_path
from .unpickling import PeerPath

_WINDOWS_MODULES = frozenset({"_winapi", "msvcrt", "nt", "winreg", "winsound"})
_WINDOWS_NAMES = frozenset({
    "add_dll_directory", "fromshare", "get_handle_inheritable", "isreserved", "listdrives", "listmounts", "listvolumes",
    "set_handle_inheritable", "startfile", "O_BINARY", "O_NOINHERIT", "O_RANDOM", "O_SEQUENTIAL", "O_SHORT_LIVED",
    "O_TEMPORARY", "O_TEXT", "P_DETACH", "P_OVERLAY",
})  # fmt: skip


class WindowsOnly(TypeError):
    """A value has no counterpart on the peers."""

    def __init__(self, why: str, hint: str = "use it in the program, and pass its result") -> None:
        super().__init__(why)
        self.hint = hint


class _Reference:
    """Is unpickled as the peer's value of a name such as ``os.path:sep``."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __reduce__(self) -> tuple[Any, ...]:
        return pkgutil.resolve_name, (self._name,)


class _Constant:
    """Is unpickled as the peer's constant of a name such as ``errno:ETIMEDOUT``, or unchanged if it has none."""

    def __init__(self, name: str, value: object) -> None:
        self._name, self._value = name, int(value) if isinstance(value, int) else value

    def __reduce__(self) -> tuple[Any, ...]:
        module, _, name = self._name.partition(":")
        return getattr, (_Reference(module), name, self._value)


def reduce_for_peer(value: Any) -> Any:
    """Reduces a value that depends on the operating system. Returns ``None`` for any other."""
    kind = type(value)
    if issubclass(kind, (WindowsPath, PeerPath)):
        if value.drive:
            hint = "pass the file's contents, or a path without a drive; to pass only the name, use PureWindowsPath"
            raise WindowsOnly(f"'{value}' is on a Windows drive, which the peers cannot reach", hint)
        return Path if kind in (WindowsPath, PeerPath) else kind, (value.as_posix(),)
    if kind is PureWindowsPath:
        warn_of_pure_path(value)
    if issubclass(kind, enum.IntEnum) and kind.__module__ in CONSTANT_MODULES:
        return _Constant(f"{kind.__module__}:{value.name}", value).__reduce__()
    # Dask opens its files through fsspec, which makes every local path absolute.
    if (kind.__module__, kind.__name__) == ("fsspec.core", "OpenFile") and _is_local_file_system(value.fs):
        hint = "read or write the file in your program, or use a URL that the peers can reach"
        raise WindowsOnly(f"'{value.path}' is on a Windows drive, which the peers cannot reach", hint)
    if value is WindowsPath:
        return type, (Path(),)
    if known := _system_members().get(id(value)):
        module, name, _ = known
        if name in _WINDOWS_NAMES:
            raise WindowsOnly(f"{module}.{name} exists only on Windows")
        return pkgutil.resolve_name, (f"{module}:{name}",)
    if kind is types.ModuleType and value.__name__ in _WINDOWS_MODULES:
        raise WindowsOnly(f"the module '{value.__name__}' exists only on Windows")
    if kind is types.BuiltinFunctionType and value.__module__ in _WINDOWS_MODULES:
        raise WindowsOnly(f"{value.__module__}.{value.__name__} exists only on Windows")
    return None


def adapt_function(function: types.FunctionType, reduced: Any) -> Any:
    """Adapts the globals and the closure of a function that cloudpickle has reduced."""
    if reduced is NotImplemented:
        return reduced
    make, (code, module_attributes, *args), (attributes, slots), *rest = reduced
    warn_of_path_strings((function.__defaults__, function.__kwdefaults__), f"a default of '{function.__name__}'")
    slots = {**slots, "__globals__": adapt_variables(slots["__globals__"], function.__globals__)}
    if function.__closure__:
        origins = imported_names(function.__globals__, code.co_firstlineno)
        cells = list(function.__closure__)
        for at, name in enumerate(code.co_freevars):
            # A cell may be empty.
            with suppress(ValueError):
                adapted = _adapt_variable(name, cells[at].cell_contents, origins)
                if adapted is not cells[at].cell_contents:
                    cells[at] = types.CellType(adapted)
        slots["__closure__"] = tuple(cells)
    return make, (code, module_attributes, *args), (attributes, slots), *rest


def adapt_variables(variables: Mapping[str, Any], module: Mapping[str, Any]) -> dict[str, Any]:
    """Adapts some of a module's variables. ``module`` has all of them."""
    origins = imported_names(module)
    return {name: _adapt_variable(name, value, origins) for name, value in variables.items()}


def _adapt_variable(name: str, value: Any, origins: Mapping[str, str]) -> Any:
    """Only its import distinguishes ``os.sep`` from a backslash, and ``os.path`` from a deliberate ``ntpath``."""
    if name == "__file__" and isinstance(value, str):
        return value.replace("\\", "/")
    origin = "ntpath:" if name == "ntpath" else origins.get(name)
    if origin and origin.partition(":")[2] not in _WINDOWS_NAMES:
        with suppress(AttributeError):
            if pkgutil.resolve_name(origin) is value:
                is_constant = not callable(value) and origin.partition(":")[0] in CONSTANT_MODULES
                return _Constant(origin, value) if is_constant else _Reference(origin)
    warn_of_path_strings(value, f"the variable '{name}'")
    return value


def _is_local_file_system(file_system: object) -> bool:
    return type(file_system).__module__ == "fsspec.implementations.local"


@functools.cache
def _system_members() -> dict[int, tuple[str, str, Any]]:
    """Returns ``os.path`` and the functions that depend on the system by their ids, each with its module and name."""
    members = [("os.path", name, getattr(ntpath, name)) for name in ntpath.__all__]
    members += [
        ("os", name, value)
        for name, value in vars(os).items()
        if name in _WINDOWS_NAMES or getattr(value, "__module__", None) == "nt"
    ]
    members.append(("socket", "fromshare", getattr(socket, "fromshare", None)))
    functions = {id(member[2]): member for member in members if callable(member[2])}
    return {**functions, id(ntpath): ("os", "path", ntpath)}
