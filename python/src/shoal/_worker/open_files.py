"""Notes how work opens files for writing, and follows those that stay open, such as logs."""

from __future__ import annotations

import builtins
import io
import os
import weakref
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import IO, Any, BinaryIO, Literal

from .imports import IMPORT_FOLDER_PREFIX
from .module_table import is_called_by_own_code

#: ``continue`` replaces the file of an earlier run, and appends to that of this run.
#: ``create`` is for a file that the work would perhaps have updated, had it been there, and ``update`` for one that
#: it has looked for. ``first`` is for one that it has begun, such as a database or a table with its header.
#: ``searched`` is no file, but a glob pattern, whose content lists the work's own matches, separated by NUL.
#: ``removed`` is a pattern for missing files that the work meant to delete.
Mode = Literal["replace", "append", "continue", "create", "update", "first", "searched", "removed"]
PATTERN_MODES = ("searched", "removed")


class OpenFiles:
    """Stands in for ``open``. An audit hook would slow every ``id()``."""

    def __init__(self, folder: str) -> None:
        self.__wrapped__ = open
        self.__module__ = "builtins"
        self.__name__ = self.__qualname__ = "open"
        self._folder = folder
        #: How each path has been written.
        self.modes: dict[str, Mode] = {}
        #: The paths that were opened for appending, and then asked for their position.
        self.measured: set[str] = set()
        #: The files that were opened since the last look, with their paths and their names for the program.
        self._opened: list[tuple[weakref.ref[IO[Any]], str, str]] = []
        #: The text files that have stayed open, each with its name, its mode and a reader that outlasts its folder.
        self._followed: list[tuple[weakref.ref[IO[Any]], str, Mode, BinaryIO]] = []
        builtins.open = io.open = self

    def __call__(self, file: Any, mode: str = "r", *args: Any, **kwargs: Any) -> Any:
        try:
            opened = self.__wrapped__(file, mode, *args, **kwargs)
        except FileNotFoundError:
            if "r" in mode and self._name_of(path := os.path.realpath(os.fsdecode(file))):
                self.modes[path] = "update"
            raise
        if not isinstance(file, int) and set(mode) & set("awx"):
            path = os.path.realpath(os.fsdecode(file))
            if name := self._name_of(path):
                if self.modes.get(path, "append") == "append":
                    self.modes[path] = "append" if "a" in mode else "replace"
                self._opened.append((weakref.ref(opened), path, name))
                if "a" in mode:
                    vars(opened)["tell"] = partial(self._tell, weakref.ref(opened), path)
        return opened

    def __reduce__(self) -> str:
        return "open"

    def is_idle(self) -> bool:
        return not self._opened and not self._followed and not self.modes

    def forget_modes(self) -> None:
        self.modes.clear()
        self.measured.clear()

    def follow_unclosed(self) -> None:
        """Flushes the new files that are still open, and follows those of text from now on."""
        opened, self._opened = self._opened, []
        for reference, path, name in opened:
            if _flush(reference) and isinstance(reference(), io.TextIOBase) and not self.is_followed(path):
                mode: Mode = "append" if self.modes.get(path) == "append" else "continue"
                with suppress(OSError):
                    self._followed.append((reference, name, mode, self.__wrapped__(path, "rb")))

    def is_followed(self, path: str) -> bool:
        with suppress(OSError):
            return any(os.path.samestat(os.fstat(reader.fileno()), os.stat(path)) for *_, reader in self._followed)
        return False

    def take_new_text(self) -> Iterator[tuple[str, Mode, bytes]]:
        """Yields the name and mode of each followed file that has grown, and what was added."""
        followed, self._followed = self._followed, []
        for reference, name, mode, reader in followed:
            is_open = _flush(reference)
            if added := reader.read():
                yield name, mode, added
            if is_open:
                self._followed.append((reference, name, mode, reader))
            else:
                reader.close()

    def _tell(self, reference: weakref.ref[Any], path: str) -> int:
        """A program writes a header at position 0. A strong reference would keep the file from being closed."""
        if is_called_by_own_code((__name__,)):
            self.measured.add(path)
        file = reference()
        return os.path.getsize(path) if file is None else int(type(file).tell(file))

    def _name_of(self, path: str) -> str | None:
        """``None`` unless it is a visible file in the working directory of a call or of an import."""
        for folder in (self._folder, *_import_folder()):
            if path.startswith(folder + os.sep) and f"{os.sep}." not in path[len(folder) :]:
                return path[len(folder) + 1 :]
        return None


def _import_folder() -> list[str]:
    with suppress(OSError):
        return [its for its in [os.getcwd()] if os.path.basename(its).startswith(IMPORT_FOLDER_PREFIX)]
    return []


def _flush(reference: weakref.ref[IO[Any]]) -> bool:
    """Returns whether the file is still open."""
    with suppress(OSError, ValueError):
        if (file := reference()) is not None:
            file.flush()
            return True
    return False
