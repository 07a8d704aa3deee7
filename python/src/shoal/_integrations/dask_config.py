"""The part of the program's Dask configuration that its tasks get. Importing it needs Dask."""

from __future__ import annotations

import re
from typing import Any

import dask.config

from .._error import Error
from .._pickling.blobs import RecentBlobs
from .._pickling.packing import pack_value
from .._worker.dask_tasks import UnsentSetting
from .._worker.outcomes import ATOMS

#: These describe the program's own scheduler and machine, or hold code that builds its graphs.
_LOCAL_SETTINGS = re.compile(r"scheduler|pool|num.workers|cache|callbacks|temporary.directory|array.plugins|.*optimize")


def settings_for_tasks() -> dict[str, Any]:
    """A snapshot of the settings that differ from Dask's defaults, as nested dicts."""
    settings = {name: its for name, its in dask.config.config.items() if not _LOCAL_SETTINGS.fullmatch(name)}
    return _changed(settings, dask.config.merge(*dask.config.defaults), "")


def _changed(settings: dict[Any, Any], defaults: dict[Any, Any], prefix: str) -> dict[Any, Any]:
    changed = {}
    for name, value in list(settings.items()):
        default = defaults.get(name, ...)
        if type(value) is dict:
            inner = _changed(value, default if isinstance(default, dict) else {}, f"{prefix}{name}.")
            if inner or not isinstance(default, dict):
                changed[name] = inner
        elif not (type(value) is type(default) and value == default):
            changed[name] = _sendable(value, f"{prefix}{name}")
    return changed


def _sendable(value: Any, name: str) -> Any:
    try:
        if type(value) not in ATOMS:
            pack_value(value, f"Dask's setting '{name}'", RecentBlobs())
    except Error as error:
        return UnsentSetting(error.message)
    return value
