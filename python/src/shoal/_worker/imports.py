"""Imports the program's own modules from their text, once in each process.

An import sets things up outside of its module: it configures libraries, and registers functions and classes with
them. The module's variables do not come from here. A call borrows the module without them, and its pickle fills it.
"""

from __future__ import annotations

import functools
import importlib
import importlib.machinery
import importlib.util
import itertools
import linecache
import os
import pickle
import sys
import tempfile
import types
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from typing import Any

from .context import Settings, apply_settings, changed_settings, settings_now
from .import_guard import guard_files
from .module_table import ModuleTable, SourceFinder, run_source
from .refusal import Refusal
from .wire import Source

#: Lists of sources that are kept unpickled.
BUNDLES_MAX = 64

#: Imports run in a temporary folder whose name begins so.
IMPORT_FOLDER_PREFIX = "imports-"

_GUARD_HINT = "move that statement into a function, or below: if __name__ == '__main__'"

#: The modules that a value needs, by name: an id of the version, and the source unless it cannot be imported.
Sources = dict[str, tuple[str, "Source | None"]]


class ImportedModule:
    """A module as its import has left it."""

    _numbers = itertools.count()

    def __init__(self, module: types.ModuleType, environment: dict[str, str | None], settings: Settings) -> None:
        self.module = module
        #: Of two imports that set the same thing, the one that has ended later counts.
        self.number = next(self._numbers)
        self.variables = dict(vars(module))
        self.is_lent = False
        #: What the import has changed in ``os.environ``, which is reset after each call.
        self._environment = environment
        self._settings = settings
        self._definitions: dict[str, Any] | None = None

    def lend(self) -> types.ModuleType:
        """The module without its data, which may be out of date. It must be given back before it is lent again."""
        if self._definitions is None:
            self._definitions = {name: its for name, its in self.variables.items() if _is_definition(name, its)}
        self.is_lent = True
        _replace_variables(self.module, self._definitions)
        return self.module

    def give_back(self) -> None:
        self.is_lent = False
        _replace_variables(self.module, self.variables)

    def set_environment(self) -> None:
        apply_settings(self._settings)
        for name, value in self._environment.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value

    def note_variables(self) -> None:
        """Takes over what the imports of other modules have assigned."""
        self.variables, self._definitions = dict(vars(self.module)), None


#: The modules that this process has imported, by the id of their version.
imported_versions: dict[str, ImportedModule] = {}


@functools.lru_cache(maxsize=BUNDLES_MAX)
def read_bundle(pickled: bytes) -> tuple[tuple[str, ...], Sources]:
    """The modules that a value refers to, and the sources of these and of all that they may import."""
    bundle: tuple[tuple[str, ...], Sources] = pickle.loads(pickled)
    return bundle


def import_modules(names: Iterable[str], sources: Sources) -> dict[str, ImportedModule]:
    """Imports those that this process lacks, or raises a refusal. Returns all of the sources that are imported."""
    missing = [name for name in names if sources[name][1] is not None and sources[name][0] not in imported_versions]
    if missing:
        _Importer(sources).run(missing)
    return _imported_of(sources)


class _Importer(SourceFinder):
    """Runs imports in which the program's modules see each other as imported, and not as a call has them."""

    def __init__(self, sources: Sources) -> None:
        self._sources = sources
        self._table = ModuleTable()
        #: The first module whose import has failed, even if another has caught that, and its exception.
        self._failure: tuple[str, BaseException] | None = None

    def run(self, names: list[str]) -> None:
        with ExitStack() as undo:
            self._prepare(undo)
            before = set(imported_versions)
            for name in names:
                try:
                    importlib.import_module(name)
                except BaseException as error:  # noqa: BLE001, a script may even exit
                    self._failure = self._failure or (name, error)
                    break
            for imported in _imported_of(self._sources).values():
                imported.note_variables()
        if self._failure:
            # An import that has caught the failure has not done what it did in the program.
            for version in imported_versions.keys() - before:
                del imported_versions[version]
            raise _refusal(*self._failure)

    def _prepare(self, undo: ExitStack) -> None:
        undo.callback(self._table.restore)
        for name in self._sources:
            self._table.claim(name)
        for name, imported in _imported_of(self._sources).items():
            if imported.is_lent:
                undo.callback(_replace_variables, imported.module, dict(vars(imported.module)))
                _replace_variables(imported.module, imported.variables)
            else:
                imported.set_environment()
            self._table.add(name, imported.module)
        sys.meta_path.insert(0, self)
        undo.callback(sys.meta_path.remove, self)
        # The first call too begins in an empty folder.
        undo.callback(os.chdir, os.getcwd())
        os.chdir(tempfile.mkdtemp(prefix=IMPORT_FOLDER_PREFIX))
        undo.enter_context(guard_files(self._sources))

    def find_spec(self, name: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        """As a finder of ``sys.meta_path``."""
        if name not in self._sources:
            return None
        source = self._sources[name][1]
        if source is None:
            raise ImportError(f"it needs '{name}', which is not imported here")
        return self.spec_of(name, is_package=source[2])

    def exec_module(self, module: types.ModuleType) -> None:
        """As a loader."""
        name, before, settings = module.__name__, dict(os.environ), settings_now()
        version, source = self._sources[name]
        assert source is not None
        file, text, _ = source
        # Compilers such as Numba's and PyTorch's read the source of what they decorate.
        with suppress(SyntaxError, ValueError):
            linecache.cache[file] = len(text), None, importlib.util.decode_source(text).splitlines(keepends=True), file
        self._table.add(name, module)
        try:
            run_source(module, file, text)
        except BaseException as error:
            self._failure = self._failure or (name, error)
            raise
        changed = {key: os.environ.get(key) for key in {*before, *os.environ} if os.environ.get(key) != before.get(key)}
        imported_versions[version] = ImportedModule(module, changed, changed_settings(settings))


def _refusal(name: str, error: BaseException) -> Refusal:
    if isinstance(error, Refusal):
        return error
    remedy = Refusal.without(error).args[1] if isinstance(error, ModuleNotFoundError) else _GUARD_HINT
    return Refusal(
        f"a peer cannot import your module '{name}': {type(error).__name__}: {error}",
        f"{remedy}; if the work needs nothing that the import sets up, begin the program with "
        f"cloudpickle.register_pickle_by_value({name})",
    )


def _imported_of(sources: Sources) -> dict[str, ImportedModule]:
    found = [(name, its) for name, (version, _) in sources.items() if (its := imported_versions.get(version))]
    return dict(sorted(found, key=lambda pair: pair[1].number))


def _is_definition(name: str, value: Any) -> bool:
    return name[:2] == name[-2:] == "__" or issubclass(type(value), (type, types.FunctionType, types.ModuleType))


def _replace_variables(module: types.ModuleType, variables: dict[str, Any]) -> None:
    """Functions of the module keep their globals, so the dict must stay the same."""
    vars(module).update(variables)
    for name in vars(module).keys() - variables.keys():
        del vars(module)[name]
