"""Warns of writable memory maps. A call gets a copy of the array, so its writes do not reach the file."""

from __future__ import annotations

import mmap
import sys
import warnings
from collections.abc import Iterable
from typing import Any


def writable_file_of(value: Any) -> str | None:
    """The file that a write to this value changes, if it is a ``numpy.memmap`` or a view of one."""
    numpy = sys.modules.get("numpy")
    if not issubclass(type(value), getattr(numpy, "ndarray", ())) or not value.flags.writeable:
        return None
    # A copy of a memory map has the same class, and no such base.
    while (base := getattr(value, "base", None)) is not None:
        if isinstance(base, mmap.mmap):
            return str(value.filename or "an unnamed file") if getattr(value, "mode", None) in ("r+", "w+") else None
        value = base
    return None


def warn_of_memory_maps(files: Iterable[str]) -> None:
    for file in files:
        what = f"the peers get a copy of a writable numpy.memmap, so their writes do not reach {file}"
        remedy = "return the values and write them in your program; if tasks only read it, open it with mode='r' or 'c'"
        warnings.warn(f"{what}; {remedy}", RuntimeWarning, stacklevel=1)
