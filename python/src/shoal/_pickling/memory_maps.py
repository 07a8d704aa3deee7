"""Sends writable memory maps as read-only copies, because a call's writes could not reach the file."""

from __future__ import annotations

import mmap
import sys
from typing import Any

from .._worker.scope import read_only_copy


def reduce_memory_map(value: Any) -> Any:
    """``None`` unless the value is a writable ``numpy.memmap``, or a view of one."""
    file = _writable_file_of(value)
    if file is None:
        return None
    view = value.view()
    view.flags.writeable = False
    return read_only_copy, (view, file)


def _writable_file_of(value: Any) -> str | None:
    numpy = sys.modules.get("numpy")
    if not issubclass(type(value), getattr(numpy, "ndarray", ())) or not value.flags.writeable:
        return None
    # A copy of a memory map has the same class, and no such base.
    while (base := getattr(value, "base", None)) is not None:
        if isinstance(base, mmap.mmap):
            return str(value.filename or "an unnamed file") if getattr(value, "mode", None) in ("r+", "w+") else None
        value = base
    return None
