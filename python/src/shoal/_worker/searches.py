"""Notes where work looks for files in its own folder, since the program's folder may have others."""

from __future__ import annotations

import functools
import glob
import os
import pathlib
import shutil
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from .module_table import own_module_names

#: The searches of these modules are part of another search, or find the source lines of a traceback.
_IGNORED_CALLERS = frozenset(
    {"os", "glob", "pathlib", "pathlib._local", "pathlib._abc", "pathlib._os", "genericpath", "posixpath", "shutil"}
    | {"inspect", "linecache"}
)
#: Libraries look at these to describe a run, or to find packages.
_IGNORED_LIBRARY_PATTERNS = frozenset({"*", ".git", ".hg", ".svn"})
#: More patterns of one call are not noted.
PATTERNS_MAX = 10_000
_PACKAGE = __name__.rpartition(".")[0] + "."
_lexists = os.path.lexists


@dataclass
class Patterns:
    """Glob patterns, relative to the working directory."""

    #: What the work has listed or has not found.
    searched: set[str] = field(default_factory=set)
    #: The files that the program's own code has not found.
    missed: set[str] = field(default_factory=set)
    #: The files whose size it has read.
    measured: set[str] = field(default_factory=set)
    #: The missing files that it meant to delete.
    removed: set[str] = field(default_factory=set)

    def __bool__(self) -> bool:
        return bool(self.searched or self.measured or self.removed)


class Searches:
    """Wraps the functions that test for a file or list a folder."""

    def __init__(self, folder: str) -> None:
        self._folder = folder
        self.patterns = Patterns()
        for owner, names in (
            (os, ("access",)),
            (os.path, ("exists", "lexists", "isfile", "isdir")),
            (pathlib.Path, ("exists", "is_file", "is_dir")),
        ):
            for name in names:
                _watch(owner, name, self._note_test)
        for owner, name in ((os, "stat"), (os.path, "getsize"), (os.path, "getmtime"), (pathlib.Path, "stat")):
            _watch(owner, name, self._note_measurement)
        for owner, name, pattern_of in (
            (os, "listdir", _children),
            (os, "scandir", _children),
            (os, "walk", _descendants),
            (pathlib.Path, "iterdir", _children),
            (pathlib.Path, "walk", _descendants),
            (pathlib.Path, "glob", _below),
            (pathlib.Path, "rglob", lambda path, pattern, **_: _below(path, f"**/{pattern}")),
            (glob, "glob", _pattern),
            (glob, "iglob", _pattern),
        ):
            _watch(owner, name, functools.partial(self._note_listing, pattern_of))
        for owner, name in ((os, "remove"), (os, "unlink"), (pathlib.Path, "unlink")):
            _watch(owner, name, functools.partial(self._note_removal, _literal))
        _watch(shutil, "rmtree", functools.partial(self._note_removal, _descendants))

    def take(self) -> Patterns:
        taken = self.patterns
        if taken:
            self.patterns = Patterns()
        return taken

    def _note_test(self, is_own: bool, path: Any, *_: Any, **__: Any) -> None:
        if (pattern := self._relative(_literal(path), is_own)) and not _lexists(path):
            _add(self.patterns.searched, pattern)
            if is_own:
                _add(self.patterns.missed, pattern)

    def _note_measurement(self, is_own: bool, path: Any, *_: Any, **__: Any) -> None:
        self._note_test(is_own, path)
        if is_own:
            _add(self.patterns.measured, self._relative(_literal(path), is_own))

    def _note_listing(self, pattern_of: Callable[..., str], is_own: bool, /, *args: Any, **kwargs: Any) -> None:
        _add(self.patterns.searched, self._relative(pattern_of(*args, **kwargs), is_own))

    def _note_removal(self, pattern_of: Callable[..., str], is_own: bool, path: Any, *_: Any, **__: Any) -> None:
        if is_own and not _lexists(path):
            _add(self.patterns.removed, self._relative(pattern_of(path), is_own))

    def _relative(self, pattern: str, is_own: bool) -> str | None:
        pattern = os.path.abspath(pattern)
        if not pattern.startswith(self._folder + os.sep):
            return None
        pattern = pattern[len(self._folder) + 1 :]
        return pattern if is_own or pattern not in _IGNORED_LIBRARY_PATTERNS else None


def _add(patterns: set[str], pattern: str | None) -> None:
    if pattern and len(patterns) < PATTERNS_MAX:
        patterns.add(pattern)


def _watch(owner: Any, name: str, note: Callable[..., None]) -> None:
    """Has ``note`` called before a function, with the same arguments and whether the caller is the program's code."""
    original = getattr(owner, name, None)
    if original is None:
        return

    @functools.wraps(original)
    def watched(*args: Any, **kwargs: Any) -> Any:
        frame = sys._getframe().f_back
        caller = frame.f_globals.get("__name__", "__main__") if frame else "__main__"
        if caller not in _IGNORED_CALLERS and not str(caller).startswith(_PACKAGE):
            # The path may be a file descriptor, or the working directory may be gone.
            with suppress(TypeError, ValueError, OSError):
                note(caller in own_module_names, *args, **kwargs)
        return original(*args, **kwargs)

    # Pickle finds it under this name.
    watched.__module__ = getattr(owner, "__module__", owner.__name__)
    setattr(owner, name, watched)
    for supporters in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
        if original in supporters:
            supporters.add(watched)


def _literal(path: Any) -> str:
    return glob.escape(os.fsdecode(path))


def _children(path: Any = ".") -> str:
    return _below(path, "*")


def _descendants(path: Any, *_: Any, **__: Any) -> str:
    return _below(path, "**")


def _below(path: Any, pattern: Any, **_: Any) -> str:
    return os.path.join(_literal(path), os.fsdecode(pattern))


def _pattern(pathname: Any, *, root_dir: Any = None, recursive: bool = False, **_: Any) -> str:
    pattern = os.fsdecode(pathname)
    return _below(root_dir or "", pattern if recursive else pattern.replace("**", "*"))
