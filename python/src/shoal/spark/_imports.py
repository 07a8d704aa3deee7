"""Runs patches when the modules that they change are imported."""

from __future__ import annotations

import functools
import importlib
import os
import sys
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

_waiting: dict[str, list[Callable[[], None]]] = {}


def after_import(name: str, patch: Callable[[], None]) -> None:
    """Calls `patch` when the module has been imported, which may be now."""
    if name in sys.modules:
        patch()
        return
    _waiting.setdefault(name, []).append(patch)
    if _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)


def apply_patches() -> None:
    """Calls `apply` of each `_patch_*.py`, once. A process without the address of a server keeps PySpark as it is."""
    if os.environ.get("SPARK_REMOTE"):
        _apply_once()


@functools.cache
def _apply_once() -> None:
    os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
    # PySpark takes a program without a file for one of its doctests.
    main = vars(sys.modules["__main__"])
    has_file = "__file__" in main
    main.setdefault("__file__", "<program>")
    try:
        for file in sorted(os.listdir(os.path.dirname(__file__))):
            if file.startswith("_patch_") and file.endswith(".py"):
                importlib.import_module(f".{file[:-3]}", __package__).apply()
    finally:
        if not has_file:
            del main["__file__"]


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in _waiting:
            return None
        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            spec: Any = finder.find_spec(name, path, target) if hasattr(finder, "find_spec") else None
            if spec:
                spec.loader = spec.loader and _Loader(spec.loader)
                return spec  # type: ignore[no-any-return]
        return None


class _Loader:
    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        for patch in _waiting.get(module.__name__, ()):
            patch()
        _waiting.pop(module.__name__, None)


_FINDER = _Finder()
