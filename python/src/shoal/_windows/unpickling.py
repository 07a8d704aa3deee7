"""Loads a peer's pickles, which may name classes and modules that Windows lacks."""

from __future__ import annotations

import functools
import io
import pickle
from collections.abc import Iterable
from pathlib import Path, PurePath, PurePosixPath, PureWindowsPath
from typing import Any


class PeerPath(PurePosixPath):
    """A path that has a meaning only on the peers. It becomes a ``Path`` again when it is sent to one."""


def loads(data: bytes | memoryview, *, buffers: Iterable[Any] = ()) -> Any:
    return _Unpickler(io.BytesIO(data), buffers=buffers).load()


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if name == "PosixPath" and module.partition(".")[0] == "pathlib":
            return functools.partial(_load_path, {})
        return super().find_class("os" if module == "posix" else module, name)


def _load_path(spellings: dict[PureWindowsPath, PeerPath], *parts: str) -> PurePath:
    """Returns a native path if it is relative, and Windows splits it into the same components.

    Native paths ignore case, so only a pickle's first spelling of a path becomes one. Otherwise, keys would collide.
    """
    path = PeerPath(*parts)
    on_windows = PureWindowsPath(str(path))
    if on_windows.anchor or on_windows.parts != path.parts:
        return path
    return Path(str(path)) if spellings.setdefault(on_windows, path) == path else path
