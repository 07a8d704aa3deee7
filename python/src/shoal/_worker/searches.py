"""Notes the files that the program's own code has looked for in vain, because only the program's folder has them."""

from __future__ import annotations

import functools
import glob
import os
import pathlib
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from .module_table import is_called_by_own_code

#: Modules whose frames lie between the program's code and a search.
_SEARCHERS = ("os", "glob", "pathlib", "pathlib._local", "pathlib._abc", "genericpath", __name__)
#: More patterns of one call are not noted.
PATTERNS_MAX = 10_000
_lexists = os.path.lexists


class Searches:
    """Wraps the functions that test for a file or list a folder, and would find nothing without raising."""

    def __init__(self, folder: str) -> None:
        self._folder = folder
        #: The glob patterns that matched nothing, relative to the working directory.
        self._missed: set[str] = set()
        #: Those of files that were to be deleted.
        self._removed: set[str] = set()
        for owner, names in (
            (os, ("access",)),
            (os.path, ("exists", "lexists", "isfile", "isdir")),
            (pathlib.Path, ("exists", "is_file", "is_dir")),
        ):
            for name in names:
                self._watch(owner, name, _literal)
        self._watch(os, "listdir", _children)
        self._watch(os, "walk", _children, is_lazy=True)
        self._watch(pathlib.Path, "iterdir", _children, is_lazy=True)
        self._watch(glob, "iglob", _pattern, is_lazy=True)
        self._watch(pathlib.Path, "glob", _below, is_lazy=True)
        self._watch(pathlib.Path, "rglob", lambda path, pattern, **_: _below(path, f"**/{pattern}"), is_lazy=True)
        self._watch_removal(os, "remove", _literal)
        self._watch_removal(os, "unlink", _literal)
        self._watch_removal(shutil, "rmtree", lambda path, *_, **__: _below(path, "**"))

    def take(self) -> tuple[set[str], set[str]]:
        """Returns the patterns of the searches and of the deletions that found nothing."""
        taken, self._missed, self._removed = (self._missed, self._removed), set(), set()
        return taken

    def _note(self, patterns: set[str], pattern_of: Callable[[], str]) -> None:
        if len(patterns) < PATTERNS_MAX and is_called_by_own_code(_SEARCHERS):
            # It may be a file descriptor, or the working directory may be gone.
            with suppress(TypeError, OSError):
                if (pattern := os.path.abspath(pattern_of())).startswith(self._folder + os.sep):
                    patterns.add(pattern[len(self._folder) + 1 :])

    def _watch_removal(self, owner: Any, name: str, pattern_of: Callable[..., str]) -> None:
        remove = getattr(owner, name)

        def watched(path: Any, *args: Any, **kwargs: Any) -> Any:
            if not _lexists(path):
                self._note(self._removed, lambda: pattern_of(path))
            return remove(path, *args, **kwargs)

        _replace(owner, name, watched)

    def _watch(self, owner: Any, name: str, pattern_of: Callable[..., str], *, is_lazy: bool = False) -> None:
        search = getattr(owner, name)

        def note(args: Any, kwargs: Any) -> None:
            self._note(self._missed, lambda: pattern_of(*args, **kwargs))

        def follow(found: Iterable[Any], args: Any, kwargs: Any) -> Iterator[Any]:
            is_empty = True
            for item in found:
                # os.walk lists an empty folder too.
                is_empty = is_empty and isinstance(item, tuple) and not any(item[1:])
                yield item
            if is_empty:
                note(args, kwargs)

        def watched(*args: Any, **kwargs: Any) -> Any:
            found = search(*args, **kwargs)
            if is_lazy:
                return follow(found, args, kwargs)
            if not found:
                note(args, kwargs)
            return found

        _replace(owner, name, watched)


def _replace(owner: Any, name: str, watched: Any) -> None:
    original = getattr(owner, name)
    functools.update_wrapper(watched, original)
    # Pickle finds it under this name.
    watched.__module__ = getattr(owner, "__module__", owner.__name__)
    setattr(owner, name, watched)
    for supporters in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
        if original in supporters:
            supporters.add(watched)


def _literal(path: Any, *_: Any, **__: Any) -> str:
    return glob.escape(os.fsdecode(path))


def _children(path: Any = ".", *_: Any, **__: Any) -> str:
    return _below(path, "*")


def _below(path: Any, pattern: Any, **_: Any) -> str:
    return os.path.join(_literal(path), os.fsdecode(pattern))


def _pattern(pathname: Any, *, root_dir: Any = None, recursive: bool = False, **_: Any) -> str:
    pattern = os.fsdecode(pathname)
    return _below(root_dir or "", pattern if recursive else pattern.replace("**", "*"))
