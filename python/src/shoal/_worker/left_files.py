"""Reports the files that a call leaves in its temporary folders, which the peer deletes."""

from __future__ import annotations

import itertools
import json
import os
from collections.abc import Iterator
from contextlib import suppress

#: Marks a report among the printed lines. JSON follows: the function's name, and the names of the files.
LEFT_FILES_MARK = "shoal: left files: "
#: The maximum number of files in one report.
NAMES_MAX = 3

#: The home folder is also ``TMPDIR``. Names with these prefixes are caches and temporary files.
_TEMPORARY_PREFIXES = (".", "tmp", "imports-", "pymp-", "joblib_", "torchinductor_")


class LeftFiles:
    """Finds the files of one call. Create it before the call, when the working directory is empty."""

    def __init__(self, working_directory: str) -> None:
        self._working_directory = working_directory
        self._home = os.path.dirname(working_directory)
        self._known = _names_in(self._home)

    def report(self, function: str) -> None:
        """Prints a line for the program if the call has left files."""
        if names := list(itertools.islice(self._find(), NAMES_MAX)):
            with suppress(OSError):
                os.write(2, f"{LEFT_FILES_MARK}{json.dumps([function, names])}\n".encode())

    def _find(self) -> Iterator[str]:
        for path in _files_at(self._working_directory):
            yield os.path.relpath(path, self._working_directory)
        for name in sorted(_names_in(self._home) - self._known):
            if not name.startswith(_TEMPORARY_PREFIXES):
                for path in _files_at(os.path.join(self._home, name)):
                    yield os.path.join("~", os.path.relpath(path, self._home))


def _names_in(folder: str) -> set[str]:
    with suppress(OSError):
        return set(os.listdir(folder))
    return set()


def _files_at(path: str) -> Iterator[str]:
    if os.path.isfile(path):
        yield path
    for folder, _, names in os.walk(path):
        yield from (os.path.join(folder, name) for name in sorted(names))
