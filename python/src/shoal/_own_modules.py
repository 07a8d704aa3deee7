"""The modules among the program's own files. They go along with functions; installed ones do not."""

from __future__ import annotations

import csv
import dis
import functools
import importlib.machinery
import importlib.util
import os
import site
import sys
import sysconfig
import types
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import cloudpickle

from . import _worker
from ._worker.wire import Source

#: Paths and pieces of code about which something is remembered.
REMEMBERED_MAX = 1 << 14

#: The peers must have these libraries themselves, wherever the program's copies are installed.
_PEER_LIBRARIES = frozenset({"dask", "joblib"})

#: Inside of a call: the modules that have come as text.
_given_sources: Mapping[str, Source] = {}


def begin_call(sources: Mapping[str, Source]) -> None:
    """Each call has other modules."""
    global _given_sources
    _given_sources = sources
    _own_modules.cache_clear()


def own_modules() -> frozenset[str]:
    """The names of those that are imported."""
    try:
        last = next(reversed(sys.modules))
    except RuntimeError:
        # Another thread imports one just now.
        last = ""
    return _own_modules(len(sys.modules), last)


def is_installed(module: str | None) -> bool:
    """Whether peers are to have a module themselves."""
    return module is not None and module != "__main__" and module not in own_modules()


def own_imports(function: types.FunctionType) -> tuple[list[types.ModuleType], dict[str, Source]]:
    """The own modules that a function imports while it runs.

    Those that the program has imported go along as they are now. The others go
    as their text, with what that imports in turn.
    """
    modules: dict[str, types.ModuleType] = {}
    sources: dict[str, Source] = {}
    names = list(imports_of_code(function.__code__, function.__globals__.get("__package__")))
    while names:
        name = names.pop()
        if name in own_modules():
            modules[name] = sys.modules[name]
        elif name not in sys.modules and name not in sources:
            source = _given_sources.get(name) or _source_of(name)
            if source is not None:
                sources[name] = source
                names += _imports_of_text(source[1], name if source[2] else name.rpartition(".")[0])
    return list(modules.values()), sources


def variables_of(module: types.ModuleType) -> dict[str, Any]:
    """What goes along of a module: all but what ties it to this machine's files."""
    local = ("__builtins__", "__cached__", "__loader__", "__spec__", "__warningregistry__")
    variables = {name: value for name, value in vars(module).items() if name not in local}
    return {**variables, "__path__": []} if "__path__" in variables else variables


@functools.lru_cache(maxsize=1)
def _own_modules(_count: int, _last: str) -> frozenset[str]:
    """Looked up again when other modules are loaded."""
    own, compiled = set(), set()
    for name, module in list(sys.modules.items()):
        variables: Mapping[str, Any] = vars(module) if type(module) is types.ModuleType else {}
        # Another name for a module is no module to pickle.
        if name == "__main__" or variables.get("__name__") != name:
            continue
        file = variables.get("__file__")
        # A folder without __init__.py has no file.
        places = [file] if isinstance(file, str) else _folders_of(variables)
        if places and all(map(_is_own, places)):
            own.add(name)
            if places[0].endswith(tuple(importlib.machinery.EXTENSION_SUFFIXES)):
                compiled.add(name.partition(".")[0])
    # Machine code cannot go along, so its package must be installed.
    return frozenset(name for name in own if name.partition(".")[0] not in compiled)


def _folders_of(variables: Mapping[str, Any]) -> list[str]:
    with suppress(Exception):
        return [folder for folder in variables.get("__path__", ()) if os.path.isdir(folder)]
    return []


@functools.lru_cache(maxsize=REMEMBERED_MAX)
def _is_own(path: str) -> bool:
    real = os.path.join(os.path.realpath(path), "")
    if real.startswith(_installed_roots()) or {"site-packages", "dist-packages"} & {*real.split(os.sep)}:
        return False
    return not _is_in_target_library(Path(real))


def _is_in_target_library(path: Path) -> bool:
    """Whether the peers must have a file that ``pip install --target`` has put outside of ``site-packages``.

    Such a folder normally counts as the program's own code. That cannot work for the folder that has cloudpickle,
    which would serialize itself without end, nor for the libraries whose tasks the peers run.
    """
    pickler = Path(cloudpickle.__file__).resolve().parent
    for package in (path, *path.parents):
        is_needed = package.name in _PEER_LIBRARIES or package.parent == pickler.parent
        if package == pickler or (is_needed and package.name in _installed_names(package.parent)):
            return True
    return False


@functools.cache
def _installed_names(folder: Path) -> frozenset[str]:
    """The top-level files and folders that installed distributions list. The program's files may be beside them."""
    names: set[str] = set()
    for record in folder.glob("*.dist-info/RECORD"):
        with suppress(OSError, ValueError, csv.Error), record.open(encoding="utf-8", newline="") as file:
            names.update(row[0].partition("/")[0] for row in csv.reader(file) if row)
    return frozenset(names)


@functools.cache
def _installed_roots() -> tuple[str, ...]:
    paths = sysconfig.get_paths()
    installed = [paths[name] for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    installed += [*site.getsitepackages(), site.getusersitepackages(), os.path.dirname(__file__), *_worker.__path__]
    if sys.prefix != sys.base_prefix:
        # On Windows, `site` also lists the virtual environment's own folder, which may hold the program.
        installed = [path for path in installed if path != sys.prefix]
    return tuple(os.path.join(os.path.realpath(path), "") for path in installed)


def _source_of(name: str) -> Source | None:
    """The text of an own module, found without running any of it."""
    parts, folders = name.split("."), None
    for part in parts:
        if folders == []:
            return None
        # Each by its last name: the finder would look up the parent of a folder without __init__.py.
        spec = importlib.machinery.PathFinder.find_spec(part, folders)
        if spec is None:
            return None
        is_package = spec.submodule_search_locations is not None
        if spec.origin is None:
            folders = [os.path.join(its, part) for its in folders or sys.path if os.path.isdir(os.path.join(its, part))]
        else:
            folders = [os.path.dirname(spec.origin)] if is_package else []
        if not all(map(_is_own, folders or [spec.origin or ""])):
            return None
    if spec is None or spec.origin is None:
        return "", b"", True
    if not spec.origin.endswith(".py"):
        return None
    with open(spec.origin, "rb") as file:
        return spec.origin.replace(os.sep, "/"), file.read(), is_package


@functools.lru_cache(maxsize=256)
def _imports_of_text(text: bytes, package: str) -> tuple[str, ...]:
    with suppress(SyntaxError, ValueError):
        return imports_of_code(compile(text, "", "exec", dont_inherit=True), package)
    # The call that imports it raises that.
    return ()


@functools.lru_cache(maxsize=REMEMBERED_MAX)
def imports_of_code(code: types.CodeType, package: str | None) -> tuple[str, ...]:
    """What the import statements of some code may load, with the packages above."""
    names: dict[str, None] = {}
    for name in _imported_names(code, package):
        parts = name.split(".")
        names.update(dict.fromkeys(".".join(parts[:end]) for end in range(1, len(parts) + 1)))
    return tuple(names)


def _imported_names(code: types.CodeType, package: str | None) -> Iterator[str]:
    steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
    # An import is preceded by its number of dots, and by the names behind `from … import`.
    for dots, taken, step in zip(steps, steps[1:], steps[2:]):
        if step.opname == "IMPORT_NAME":
            with suppress(ImportError):
                name = importlib.util.resolve_name("." * dots.argval + step.argval, package)
                yield name
                yield from (f"{name}.{its}" for its in taken.argval or ())
    for inner in code.co_consts:
        if isinstance(inner, types.CodeType):
            yield from _imported_names(inner, package)
