"""Warns of the files that tasks leave in their temporary folders on the peers."""

from __future__ import annotations

import json
import warnings
from contextlib import suppress

from .._worker.left_files import LEFT_FILES_MARK


class LeftFileWarnings:
    """Turns the reports of workers into warnings, one for each function."""

    def __init__(self) -> None:
        self._functions: set[str] = set()

    def reset(self) -> None:
        """Starts a new loop or computation, which gets warnings of its own."""
        self._functions.clear()

    def warn(self, function: str, names: list[str]) -> None:
        if function in self._functions:
            return
        what = f"'{function}' wrote files to a temporary folder on a peer, and they will be deleted: {', '.join(names)}"
        remedy = "return the data, or write to a URL or an absolute path on a shared file system"
        warnings.warn(f"{what}; to keep them, {remedy}", RuntimeWarning, stacklevel=1)
        # Not reached if warnings are errors, so every later call fails too.
        self._functions.add(function)


def split_report(line: str) -> tuple[str, tuple[str, list[str]] | None]:
    """Splits a printed line into the call's own text and the worker's report, if it has one."""
    text, mark, report = line.rpartition(LEFT_FILES_MARK)
    if mark:
        with suppress(ValueError, TypeError):
            function, names = json.loads(report)
            return text, (function, names)
    return line, None
