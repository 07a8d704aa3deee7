"""Saves the files that work has left on a peer below the program's folder."""

from __future__ import annotations

import ctypes
import glob
import itertools
import os
import sys
import threading
import time
import uuid
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from .._error import Error
from .._worker.left_files import FILES_MAX, SEARCH_HINT, LeftFile, missed_file, name_some
from .._worker.open_files import PATTERN_MODES, Mode

#: A saved file has these nanoseconds within the millisecond of its modification time, until somebody changes it.
_MARK_NS = 271_800
_MILLISECOND_NS = 1_000_000

_numbers = itertools.count()
_lock = threading.Lock()
#: For each file that this program has saved, the number of the work that wrote it.
_writers: dict[Path, int] = {}


class Destination(NamedTuple):
    """The program's folder when work was submitted, and the place of that work in the order of submission."""

    folder: str | None
    number: int

    @classmethod
    def next(cls) -> Destination:
        return cls(_working_directory(), next(_numbers))

    def save(self, function: str, files: list[LeftFile]) -> None:
        """Saves the files, or none if one would replace a file of the user. Later work wins a name."""
        patterns = [file for file in files if file[3] in PATTERN_MODES]
        files = [file for file in files if file[3] not in PATTERN_MODES]
        for pattern in patterns:
            self._refuse_match(function, pattern, files)
        with _lock:
            try:
                paths = [self._path_of(name) for name, *_ in files]
                if taken := [file[0] for path, file in zip(paths, files) if _would_replace_own(path, file)]:
                    what = f"'{function}' wrote files that would replace yours: {name_some(taken)}"
                    raise Error(what, "a call cannot read your files: pass it the data, and have it write other names")
                if lost := [file[0] for path, file in zip(paths, files) if _may_lose_update(path, file)]:
                    what = f"'{function}' wrote {name_some(lost)} without seeing what another call had written there"
                    hint = "give each call its own file, or return the data; to replace it, delete it before you submit"
                    raise Error(what, hint)
                for path, file in zip(paths, files):
                    self._write(path, file)
            except OSError as error:
                raise Error(f"cannot save the files that '{function}' wrote: {error}") from None

    def _refuse_match(self, function: str, search: LeftFile, files: list[LeftFile]) -> None:
        """The local call would have found, or deleted, what a pattern matches here."""
        if self.folder is None:
            return
        pattern, matches, _, mode = search
        own = {name for name, *_ in files} if mode == "removed" else set(os.fsdecode(matches).split("\0"))
        for name in glob.iglob(pattern, root_dir=self.folder, recursive=True):
            if name not in own and not (mode == "removed" and os.path.isdir(os.path.join(self.folder, name))):
                raise Error(f"'{function}' {missed_file(pattern, name)}", SEARCH_HINT)

    def _path_of(self, name: str) -> Path:
        if self.folder is None:
            raise FileNotFoundError("the program's working directory no longer exists")
        folder = Path(self.folder).resolve()
        path = (folder / name).resolve()
        if not path.is_relative_to(folder):
            raise PermissionError(f"'{name}' leads out of {folder}")
        return path

    def _write(self, path: Path, file: LeftFile) -> None:
        _, content, is_executable, mode = file
        is_appended = _is_appended(path, mode)
        if _writers.get(path, -1) > self.number and not is_appended:
            return
        is_own = path.exists() and not _was_saved(path)
        path.parent.mkdir(parents=True, exist_ok=True)
        if is_appended:
            with path.open("ab") as target:
                target.write(content)
        elif not is_own:
            _replace(path, content, is_executable)
        if not is_own:
            _writers[path] = max(self.number, _writers.get(path, -1))
            marked_ns = time.time_ns() // _MILLISECOND_NS * _MILLISECOND_NS + _MARK_NS
            os.utime(path, ns=(marked_ns, marked_ns))


def names_in_working_directory() -> list[str]:
    """For work that cannot report its searches, and so checks them itself."""
    with suppress(OSError), os.scandir() as entries:
        return [entry.name for entry in itertools.islice(entries, FILES_MAX)]
    return []


if sys.platform == "win32":
    _working_directory = os.getcwd
else:
    _getcwd = ctypes.PyDLL(None).getcwd
    _getcwd.argtypes, _getcwd.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_char_p
    _buffer = ctypes.create_string_buffer(4096)

    def _working_directory() -> str | None:
        """``os.getcwd`` releases the GIL, which halves the rate of ``submit``. ``None`` if the folder was deleted."""
        path = _getcwd(_buffer, len(_buffer))
        return path and os.fsdecode(path)


def _is_appended(path: Path, mode: Mode) -> bool:
    return mode == "append" or (mode == "continue" and path in _writers)


def _would_replace_own(path: Path, file: LeftFile) -> bool:
    _, content, _, mode = file
    if _is_appended(path, mode) or not path.exists() or _was_saved(path):
        return False
    return _differs(path, content)


def _may_lose_update(path: Path, file: LeftFile) -> bool:
    _, content, _, mode = file
    may_update = mode == "update" or (mode == "create" and path in _writers)
    return path.exists() and (mode == "first" or (may_update and _differs(path, content)))


def _differs(path: Path, content: bytes) -> bool:
    return path.stat().st_size != len(content) or path.read_bytes() != content


def _was_saved(path: Path) -> bool:
    """Some file systems have no nanoseconds. There, only this program's record tells."""
    fraction_ns = path.stat().st_mtime_ns % _MILLISECOND_NS
    return fraction_ns == _MARK_NS or (fraction_ns == 0 and path in _writers)


def _replace(path: Path, content: bytes, is_executable: bool) -> None:
    partial = path.with_name(f".{uuid.uuid4().hex}.part")
    try:
        partial.touch(0o777 if is_executable else 0o666)
        partial.write_bytes(content)
        partial.replace(path)
    finally:
        with suppress(FileNotFoundError):
            partial.unlink()
