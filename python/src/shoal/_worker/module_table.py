"""Lends names in ``sys.modules`` to the program's own modules."""

from __future__ import annotations

import functools
import importlib.machinery
import os
import sys
import types
from typing import Any

#: The names of all modules of the program that this process has had.
own_module_names = {"__main__"}


class ModuleTable:
    """Changes to ``sys.modules`` that can be undone."""

    def __init__(self) -> None:
        #: Top-level names that are the program's, and those of them that this peer has too.
        self.claimed: set[str] = set()
        self._namesakes: set[str] = set()
        self._hidden: dict[str, types.ModuleType] = {}
        self._listed: set[str] = set()

    def claim(self, name: str) -> None:
        """Hides what the peer has under a module's top-level name, such as an older copy of the project."""
        top = name.partition(".")[0]
        if top not in self.claimed:
            self.claimed.add(top)
            if top in sys.modules or _installed_spec(top) is not None:
                self._namesakes.add(top)
                for its, module in _take_modules({top}).items():
                    (sys.modules if its in self._listed else self._hidden)[its] = module

    def add(self, name: str, module: types.ModuleType) -> bool:
        """Lets a module be imported, unless it would hide a package that is not claimed. Returns whether it can."""
        top = name.partition(".")[0]
        own_module_names.add(name)
        if name == "__main__":
            self._hidden.setdefault(name, sys.modules[name])
        elif top not in self.claimed and _installed_spec(top) is not None:
            return False
        self._listed.add(name)
        sys.modules[name] = module
        return True

    def restore(self) -> None:
        for name in self._listed:
            sys.modules.pop(name, None)
        if self._namesakes:
            _take_modules(self._namesakes)
        sys.modules.update(self._hidden)
        self.claimed, self._namesakes, self._hidden, self._listed = set(), set(), {}, set()


class SourceFinder:
    """Base of the finders in ``sys.meta_path`` that load the program's modules from their text."""

    #: Each stored function brings its own copy of this class.
    finds_own_modules = True

    def create_module(self, _: object) -> None:
        """As a loader: a plain module will do."""

    def spec_of(self, name: str, *, is_package: bool) -> importlib.machinery.ModuleSpec:
        loader: Any = self
        spec = importlib.machinery.ModuleSpec(name, loader)
        spec.submodule_search_locations = installed_folders(name) if is_package else None
        return spec


def run_source(module: types.ModuleType, file: str, text: bytes) -> None:
    """Runs the text of a module, which lies in this file of the program's machine."""
    module.__file__ = file
    if file and module.__spec__ is not None:
        module.__spec__.origin = file
        module.__spec__.loader = importlib.machinery.SourceFileLoader(module.__name__, file)
    exec(_compile(text, file), vars(module))  # noqa: S102


def installed_folders(package: str) -> list[str]:
    """The ``__path__`` of an own package: modules that do not go along are found in the peer's copy, if it has one."""
    top, *below = package.split(".")
    spec = _installed_spec(top)
    return [os.path.join(folder, *below) for folder in (spec and spec.submodule_search_locations) or ()]


@functools.lru_cache(maxsize=1024)
def _compile(text: bytes, file: str) -> types.CodeType:
    return compile(text, file, "exec", dont_inherit=True)


@functools.lru_cache(maxsize=1024)
def _installed_spec(top: str) -> importlib.machinery.ModuleSpec | None:
    finders = [its for its in sys.meta_path if hasattr(its, "find_spec") and not hasattr(its, "finds_own_modules")]
    return next(filter(None, (its.find_spec(top, None) for its in finders)), None) if top.isidentifier() else None


def _take_modules(tops: set[str]) -> dict[str, types.ModuleType]:
    return {name: sys.modules.pop(name) for name in list(sys.modules) if name.partition(".")[0] in tops}


def is_called_by_own_code(between: tuple[str, ...]) -> bool:
    """Whether the nearest caller outside the modules ``between`` is one of the program's own."""
    frame: types.FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_globals.get("__name__") in between:
        frame = frame.f_back
    return frame is not None and frame.f_globals.get("__name__", "__main__") in own_module_names
