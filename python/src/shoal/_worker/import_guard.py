"""Keeps the import of an own module from changing the user's files.

A module that empties its output folder or opens its log has done so in the program. On a shared disk, each process of
a peer would do it again, and destroy what the program has written since. Such an import fails instead.
"""

from __future__ import annotations

import functools
import os
import sys
import tempfile
import types
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any

#: Python's audit events that change files, with the places of the paths among their arguments.
_CHANGES = {
    **dict.fromkeys(("open", "os.remove", "os.rmdir", "os.truncate", "shutil.rmtree", "sqlite3.connect"), (0,)),
    "os.rename": (0, 1),
}

#: While imports run: the names of the own modules, and the folders that they may change.
_guarded: list[tuple[Collection[str], tuple[str, ...]]] = []


@contextmanager
def guard_files(modules: Collection[str]) -> Iterator[None]:
    """Lets the top level of these modules change only the files of this process. It does not see compiled code."""
    _install_hook()
    folders = filter(None, (tempfile.gettempdir(), *map(os.environ.get, ("HOME", "SHOAL_CACHE")), "/dev", "/proc"))
    _guarded.append((modules, tuple(os.path.join(os.path.realpath(its), "") for its in folders)))
    try:
        yield
    finally:
        _guarded.pop()


@functools.cache
def _install_hook() -> None:
    sys.addaudithook(_check_event)


def _check_event(event: str, args: tuple[Any, ...]) -> None:
    if not _guarded or event not in _CHANGES or (event == "open" and not args[2] & (os.O_WRONLY | os.O_RDWR)):
        return
    modules, folders = _guarded[-1]
    for path in (args[at] for at in _CHANGES[event] if isinstance(args[at], (str, bytes, os.PathLike))):
        real = os.path.join(os.path.realpath(os.fsdecode(path)), "")
        if not real.startswith(folders) and _importing_module() in modules:
            raise PermissionError(f"its import would change '{os.fsdecode(path)}' once more")


def _importing_module() -> str | None:
    """The innermost module whose top level runs. Installed ones, and Python's importer, may write their caches."""
    frame: types.FrameType | None = sys._getframe()
    while frame is not None and not frame.f_code.co_filename.startswith("<frozen importlib"):
        if frame.f_code.co_name == "<module>":
            return frame.f_globals.get("__name__")
        frame = frame.f_back
    return None
