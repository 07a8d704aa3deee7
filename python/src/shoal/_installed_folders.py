"""Finds the libraries that ``pip install --target`` has put outside of ``site-packages``.

Such a folder normally counts as the program's own code, so the peers need not have its packages. That cannot work
for cloudpickle, which would serialize itself without end, nor for the libraries whose tasks the peers run.
"""

from __future__ import annotations

import csv
import functools
from contextlib import suppress
from pathlib import Path

import cloudpickle

#: The peers must have these themselves, wherever the program's copies are.
_PEER_LIBRARIES = frozenset({"dask", "joblib"})


def is_in_target_library(path: str) -> bool:
    """Whether a real path belongs to one of those libraries, or to a package installed beside cloudpickle."""
    pickler = Path(cloudpickle.__file__).resolve().parent
    for package in (Path(path), *Path(path).parents):
        is_needed = package.name in _PEER_LIBRARIES or package.parent == pickler.parent
        if package == pickler or (is_needed and package.name in _installed_names(package.parent)):
            return True
    return False


@functools.cache
def _installed_names(folder: Path) -> frozenset[str]:
    """The top-level files and folders that installed distributions list. The program's files may be beside them."""
    names: set[str] = set()
    for record in folder.glob("*.dist-info/RECORD"):
        with suppress(OSError, ValueError, csv.Error), record.open(encoding="utf-8", newline="") as file:
            names.update(row[0].partition("/")[0] for row in csv.reader(file) if row)
    return frozenset(names - {"", ".", ".."})
