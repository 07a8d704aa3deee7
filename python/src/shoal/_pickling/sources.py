"""The texts from which peers import the program's own modules, in the version that the program runs."""

from __future__ import annotations

import ast
import functools
import importlib.machinery
import os
import pickle
import struct
import sys
import types
import uuid
import warnings
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from .._error import Error
from .._own_modules import imports_of_code, is_installed, own_modules, variables_of
from .._worker.wire import Source
from .blobs import BLOB_BYTES_MIN, Blob
from .top_level import Statement, handed_out_names, statements_of

#: Lists of sources that are kept pickled.
BUNDLES_MAX = 64

_versions: dict[str, ModuleVersion] = {}


class ModuleVersion:
    """An own module from its import to its next reload. Its file is read once: it may be edited afterwards."""

    def __init__(self, module: types.ModuleType) -> None:
        self.module = module
        self.id = uuid.uuid4().hex
        self._spec = module.__spec__
        #: ``None`` if peers cannot import it, and get only its functions and variables.
        self.source: Source | None = None
        self.imports: tuple[str, ...] = ()
        self.statements: list[Statement] = []
        #: See :func:`handed_out_names`.
        self.handed_out: frozenset[str] | None = frozenset()
        with suppress(OSError, SyntaxError, ValueError, RecursionError):
            self._read()

    def is_current(self) -> bool:
        return sys.modules.get(self.module.__name__) is self.module and self.module.__spec__ is self._spec

    def handed_out_variables(self, *, with_classes: bool) -> dict[str, Any]:
        """The variables of the code that its import may hand to libraries, as they are now."""

        def is_wanted(name: str, value: Any) -> bool:
            if name.startswith("__") or (type(value) is types.ModuleType and is_installed(value.__name__)):
                return False
            is_class = issubclass(type(value), type) and value.__module__ == self.module.__name__
            return self.handed_out is None or name in self.handed_out or (with_classes and is_class)

        if self.source is None or (self.handed_out == frozenset() and not with_classes):
            return {}
        return {name: value for name, value in variables_of(self.module).items() if is_wanted(name, value)}

    def _read(self) -> None:
        spec, module = self._spec, self.module
        if spec is not None and spec.origin is None and hasattr(module, "__path__"):
            self.source = "", b"", True
        # Another loader, such as pytest's, runs something else than the text.
        if spec is None or spec.origin is None or type(spec.loader) is not importlib.machinery.SourceFileLoader:
            return
        with open(spec.origin, "rb") as file:
            text = file.read()
        with warnings.catch_warnings(), suppress(SyntaxError):
            warnings.simplefilter("ignore")
            tree = ast.parse(text)
            code = compile(tree, spec.origin, "exec", dont_inherit=True)
            if not _is_newer_than_bytecode(spec.origin, spec.cached) and _has_functions_of(code, module):
                self.source = spec.origin.replace(os.sep, "/"), text, hasattr(module, "__path__")
                self.imports = imports_of_code(code, module.__package__)
                self.statements, self.handed_out = statements_of(tree), handed_out_names(tree)
                return
        raise Error(
            f"{spec.origin} has changed since it was imported, so the peers cannot repeat its import",
            f"start the program again, or call importlib.reload({module.__name__})",
        )


class Bundle(NamedTuple):
    """The sources that go along with one value."""

    #: Those that the peers may import.
    versions: tuple[ModuleVersion, ...]
    pickled: bytes | Blob
    #: Whether its code calls ``__subclasses__``, by which it reaches classes that it does not name.
    lists_subclasses: bool

    def handed_out(self) -> list[tuple[types.ModuleType, dict[str, Any]]]:
        """The variables that must go along beside the sources."""
        found = ((its.module, its.handed_out_variables(with_classes=self.lists_subclasses)) for its in self.versions)
        return sorted((its for its in found if its[1]), key=lambda its: its[0].__name__)

    def is_current(self) -> bool:
        return all(its.is_current() for its in self.versions)


def bundle_of(names: Collection[str], by_value: Collection[str]) -> Bundle | None:
    """These own modules with all that they import. Peers do not import those that go ``by_value``."""
    own = own_modules()
    # Only the peer has the other parts of a namespace that is shared with installed packages.
    needed = [name for name in names if name.partition(".")[0] in own]
    if not needed:
        return None
    found: dict[str, ModuleVersion] = {}
    left_out: set[str] = set()
    waiting = list(needed)
    while waiting:
        name = waiting.pop()
        if name in found or name in left_out or name not in own or name.partition(".")[0] not in own:
            continue
        module = sys.modules.get(name)
        # A module whose import submits calls would do so on the peers too.
        if module is None or name in by_value or getattr(module.__spec__, "_initializing", False):
            left_out.add(name)
        else:
            found[name] = _version_of(module)
            waiting += [name.rpartition(".")[0], *found[name].imports] if found[name].source else []
    return _bundle(frozenset(needed), frozenset(found.values()), frozenset(left_out))


@functools.lru_cache(maxsize=BUNDLES_MAX)
def _bundle(needed: frozenset[str], found: frozenset[ModuleVersion], left_out: frozenset[str]) -> Bundle:
    # Python lists modules in the order in which their imports have ended.
    places = {name: at for at, name in enumerate(list(sys.modules))}
    versions = sorted(found, key=lambda its: places.get(its.module.__name__, 0))
    sources = {its.module.__name__: (its.id, its.source) for its in versions}
    sources.update(dict.fromkeys(sorted(left_out), ("", None)))
    data = pickle.dumps((tuple(name for name in sources if name in needed), sources), pickle.HIGHEST_PROTOCOL)
    pickled = data if len(data) < BLOB_BYTES_MIN else Blob(data)
    if isinstance(pickled, Blob):
        pickled.is_stored = True
    lists_subclasses = any("__subclasses__" in statement.names for its in versions for statement in its.statements)
    return Bundle(tuple(versions), pickled, lists_subclasses)


def _version_of(module: types.ModuleType) -> ModuleVersion:
    known = _versions.get(module.__name__)
    if known is None or not known.is_current():
        known = _versions[module.__name__] = ModuleVersion(module)
    return known


def _is_newer_than_bytecode(file: str, cached: str | None) -> bool:
    """An import notes the time and the size of a file in its bytecode (PEP 552)."""
    if cached is None or sys.dont_write_bytecode or not os.access(os.path.dirname(cached), os.W_OK):
        return False
    with suppress(OSError, struct.error), open(cached, "rb") as bytecode:
        _, flags, *noted = struct.unpack("<4I", bytecode.read(16))
        now = os.stat(file)
        return not flags and noted != [int(now.st_mtime) & 0xFFFFFFFF, now.st_size & 0xFFFFFFFF]
    return False


def _has_functions_of(code: types.CodeType, module: types.ModuleType) -> bool:
    """Whether a module's functions and methods are what this code defines. It may have lost some in a reload."""
    defined = list(_codes_in(code))
    names, known = {its.co_name for its in defined}, set(map(_without_lines, defined))
    values = list(vars(module).values())
    classes = [its for its in values if issubclass(type(its), type) and vars(its).get("__module__") == module.__name__]
    values += [attribute for its in classes for attribute in vars(its).values()]
    running = [its.__code__ for its in values if type(its) is types.FunctionType and its.__globals__ is vars(module)]
    own = [its for its in running if its.co_filename == code.co_filename and its.co_name in names]
    return known.issuperset(map(_without_lines, own))


def _codes_in(code: types.CodeType) -> Iterator[types.CodeType]:
    for inner in _inner_codes(code.co_consts):
        yield inner
        yield from _codes_in(inner)


def _inner_codes(constants: Iterable[object]) -> list[types.CodeType]:
    return [its for its in constants if isinstance(its, types.CodeType)]


def _without_lines(code: types.CodeType) -> tuple[object, ...]:
    constants = (_without_lines(its) if isinstance(its, types.CodeType) else its for its in code.co_consts)
    return code.co_name, code.co_code, code.co_names, *constants
