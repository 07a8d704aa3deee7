"""Notes the files that the program's own code has looked for in vain, because only the program's folder has them."""

from __future__ import annotations

import functools
import glob
import os
import pathlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .module_table import is_called_by_own_code

#: Modules whose frames lie between the program's code and a search.
_SEARCHERS = ("os", "glob", "pathlib", "pathlib._local", "pathlib._abc", "genericpath", __name__)
#: More patterns of one call are not noted.
PATTERNS_MAX = 10_000


class Searches:
    """Wraps the functions that test for a file or list a folder, and would find nothing without raising."""

    def __init__(self, folder: str) -> None:
        self._folder = folder
        #: The glob patterns that matched nothing, relative to the working directory.
        self._missed: set[str] = set()
        for owner, names in (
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

    def take_missed(self) -> set[str]:
        missed, self._missed = self._missed, set()
        return missed

    def _watch(self, owner: Any, name: str, pattern_of: Callable[..., str], *, is_lazy: bool = False) -> None:
        search = getattr(owner, name)

        def note(args: Any, kwargs: Any) -> None:
            if len(self._missed) < PATTERNS_MAX and is_called_by_own_code(_SEARCHERS):
                try:
                    pattern = os.path.abspath(pattern_of(*args, **kwargs))
                except (TypeError, OSError):
                    # A file descriptor, or the working directory is gone.
                    return
                if pattern.startswith(self._folder + os.sep):
                    self._missed.add(pattern[len(self._folder) + 1 :])

        def follow(found: Iterable[Any], args: Any, kwargs: Any) -> Iterator[Any]:
            is_empty = True
            for item in found:
                # os.walk lists an empty folder too.
                is_empty = is_empty and isinstance(item, tuple) and not any(item[1:])
                yield item
            if is_empty:
                note(args, kwargs)

        @functools.wraps(search)
        def watched(*args: Any, **kwargs: Any) -> Any:
            found = search(*args, **kwargs)
            if is_lazy:
                return follow(found, args, kwargs)
            if not found:
                note(args, kwargs)
            return found

        # Pickle finds it under this name.
        watched.__module__ = getattr(owner, "__module__", owner.__name__)
        setattr(owner, name, watched)
        if search in os.supports_fd:
            os.supports_fd.add(watched)


def _literal(path: Any, **_: Any) -> str:
    return glob.escape(os.fsdecode(path))


def _children(path: Any = ".", *_: Any, **__: Any) -> str:
    return _below(path, "*")


def _below(path: Any, pattern: Any, **_: Any) -> str:
    return os.path.join(_literal(path), os.fsdecode(pattern))


def _pattern(pathname: Any, *, root_dir: Any = None, recursive: bool = False, **_: Any) -> str:
    pattern = os.fsdecode(pathname)
    return _below(root_dir or "", pattern if recursive else pattern.replace("**", "*"))
