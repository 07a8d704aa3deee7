"""Gives a call the mesh that its function refers to. The program's own package goes along for that."""

from __future__ import annotations

import importlib
import importlib.machinery
import importlib.util
import os
import shutil
import sys
import tempfile
import types
from typing import Any, Callable

from .wire import hook

#: Each is told whether the current call has returned, before its outcome is written.
endings: list[Callable[[bool], None]] = []

_installed: str | None = None


class _WorkerAlias:
    """Makes ``shoal._worker`` this running folder, whose classes and hooks must not exist twice."""

    finds_own_modules = True

    def find_spec(self, name: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        loader: Any = self
        return importlib.machinery.ModuleSpec(name, loader) if f"{name}.".startswith("shoal._worker.") else None

    def create_module(self, _: object) -> None:
        """As a loader: a plain module will do."""

    def exec_module(self, module: types.ModuleType) -> None:
        sys.modules[module.__name__] = importlib.import_module(module.__name__.replace("shoal._worker", __package__))


def share_worker() -> None:
    """Has any ``shoal`` that a call imports use this folder. A second copy would replace the hooks of this one."""
    sys.meta_path.insert(0, _WorkerAlias())


def install_package(digest: str, archive: str) -> None:
    """Makes ``shoal`` the package in this archive, in the place of any that the peer has."""
    global _installed
    if _installed == digest:
        return
    cache = os.environ.get("SHOAL_CACHE") or tempfile.gettempdir()
    folder = os.path.join(cache, f"shoal-package-{digest}")
    if not os.path.exists(folder):
        unpacked = tempfile.mkdtemp(dir=cache)
        shutil.unpack_archive(archive, unpacked, "zip")
        try:
            os.rename(unpacked, folder)
        except OSError:
            # Another process was faster.
            shutil.rmtree(unpacked)
    for name in [name for name in sys.modules if name.partition(".")[0] == "shoal"]:
        del sys.modules[name]
    spec = importlib.util.spec_from_file_location("shoal", os.path.join(folder, "__init__.py"))
    assert spec is not None and spec.loader is not None
    package = sys.modules["shoal"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(package)
    _installed = digest


def end_call(*, has_returned: bool) -> None:
    while endings:
        endings.pop()(has_returned)


@hook
def mesh_of_call(state: str) -> Any:
    return importlib.import_module("shoal._calls.nested").mesh_of_call(state)


@hook
def actor_of_call(*address: Any) -> Any:
    return importlib.import_module("shoal._calls.nested").actor_of_call(address)
