"""Collects the files that work leaves in its working directory, for the program to save."""

from __future__ import annotations

import glob
import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from fnmatch import fnmatchcase

from .open_files import PATTERN_MODES, Mode, OpenFiles
from .refusal import Refusal
from .searches import Patterns, Searches

#: The most files that one call or task may leave, and their most bytes together.
FILES_MAX = 10_000
CALL_BYTES_MAX = 256 << 20
#: A task's files travel in the metadata of its table, of which a peer takes 64 MiB.
TASK_BYTES_MAX = 32 << 20
#: An error names at most so many files.
NAMES_MAX = 3

#: A relative path, the content, whether it is executable, and how the content is to be written.
LeftFile = tuple[str, bytes, bool, Mode]

#: Libraries download to these folders of the home folder.
_DOWNLOAD_FOLDERS = frozenset({"gensim-data", "nltk_data", "scikit_learn_data", "tensorflow_datasets"})
#: The headers of SQLite and DuckDB, with their offsets. Both update a database that exists.
_DATABASE_HEADERS = ((b"SQLite format 3\0", 0), (b"DUCK", 8))
_ELSEWHERE = "write results to a URL or a shared file system, and scratch files to TMPDIR"
SEARCH_HINT = "search and delete in your program and pass it what it needs, or use a path that the peers share"


class LeftFiles:
    """Finds the visible, regular files that have appeared or changed in a working directory below the home folder."""

    def __init__(self, folder: str) -> None:
        self._folder = os.path.realpath(folder)
        self._home = os.path.dirname(self._folder)
        self._home_names = set(os.listdir(self._home))
        #: The size and modification time of the files that the program has, or that a constructor has made.
        self._known: dict[str, tuple[int, int]] = {}
        self._open = OpenFiles(self._folder)
        self._searches = Searches(self._folder)

    def collect(self, bytes_max: int) -> list[LeftFile]:
        """Reads the new files. Raises a refusal if they are too large, or lie in the home folder."""
        patterns = self._searches.take()
        if not patterns and self._open.is_idle() and _is_untouched(self._folder) and _is_untouched(self._home):
            return []
        if beside := self._take_from_home():
            what = f"files in the home folder of a peer's process would be deleted: {name_some(beside)}"
            raise Refusal(what, "write results below the working directory, and downloads to SHOAL_CACHE")
        self._open.follow_unclosed()
        found = dict(_files_in(self._folder))
        changed = {path: its for path, its in found.items() if self._known.get(path) != _stamp_of(its)}
        changed = {path: its for path, its in changed.items() if not self._open.is_followed(path)}
        if len(changed) > FILES_MAX or sum(its.st_size for its in changed.values()) > bytes_max:
            largest = sorted(changed, key=lambda path: -changed[path].st_size)
            names = name_some(list(map(self._name_of, largest)))
            limit = f"{FILES_MAX:,} files or {bytes_max >> 20} MiB"
            raise Refusal(f"the files that the work wrote exceed {limit}: {names}", _ELSEWHERE)
        unread = (path for path, mode in self._open.modes.items() if mode == "update")
        missed = {glob.escape(self._name_of(path)) for path in unread if path.startswith(self._folder + os.sep)}
        patterns.missed |= missed
        files = [self._read(path, status, patterns) for path, status in sorted(changed.items())]
        files += [(name, added, False, mode) for name, mode, added in self._open.take_new_text()]
        files += [(its, self._matches_of(its), False, "searched") for its in sorted(patterns.searched | missed)]
        files += [(its, b"", False, "removed") for its in sorted(patterns.removed)]
        self._known = {path: _stamp_of(its) for path, its in found.items()}
        self._open.forget_modes()
        return files

    def refuse_any(self, program_names: list[str]) -> None:
        """For work whose answer has no room for files. The names are those in the program's working directory."""
        left = self.collect(TASK_BYTES_MAX)
        if files := [name for name, *_, mode in left if mode not in PATTERN_MODES]:
            raise Refusal(f"save stores only rows, so these files would be deleted: {name_some(files)}", _ELSEWHERE)
        for pattern, *_ in left:
            top = pattern.partition(os.sep)[0]
            for name in filter(lambda name: fnmatchcase(name, top), program_names):
                raise Refusal(f"the function {missed_file(pattern, name)}", SEARCH_HINT)

    def keep_for_object(self) -> None:
        """Leaves the present files to the object whose constructor has made them, until they change."""
        self._open.follow_unclosed()
        self._known = {path: _stamp_of(its) for path, its in _files_in(self._folder)}
        self._open.forget_modes()
        self._home_names = set(os.listdir(self._home))

    def forget(self, *, has_failed: bool) -> None:
        """Call it before the working directory is emptied."""
        if has_failed:
            self._take_from_home()
            self._open.follow_unclosed()
        self._searches.take()
        self._known.clear()
        self._open.forget_modes()

    def _read(self, path: str, status: os.stat_result, patterns: Patterns) -> LeftFile:
        mode = self._open.modes.get(path, "replace" if path in self._known else "create")
        with open(path, "rb") as file:
            file.seek(self._known.get(path, (0, 0))[0] if mode == "append" else 0)
            name, content = self._name_of(path), file.read()
        is_database = any(content.startswith(header, at) for header, at in _DATABASE_HEADERS)
        if path not in self._known:
            was_missed = glob.escape(name) in patterns.missed
            was_measured = glob.escape(name) in patterns.measured or path in self._open.measured
            if any(fnmatchcase(name, pattern) for pattern in patterns.removed):
                mode = "replace"
            elif is_database or (mode == "append" and (was_missed or was_measured)):
                mode = "first"
            elif was_missed:
                mode = "update"
        return name, content, bool(status.st_mode & stat.S_IXUSR), mode

    def _matches_of(self, pattern: str) -> bytes:
        """The work may have made what it did not find, as in ``if not exists(folder): mkdir(folder)``."""
        return os.fsencode("\0".join(glob.iglob(pattern, root_dir=self._folder, recursive=True)))

    def _name_of(self, path: str) -> str:
        return os.path.relpath(path, self._folder)

    def _take_from_home(self) -> list[str]:
        """Removes those files, so that they fail no later call."""
        names = set(os.listdir(self._home)) - self._home_names - _DOWNLOAD_FOLDERS
        if all(name.startswith(".") for name in names):
            os.utime(self._home, (0, 0))
        new = [path for path, _ in _files_in(self._home, names)]
        for path in new:
            os.unlink(path)
        return [os.path.join("~", os.path.relpath(path, self._home)) for path in sorted(new)]


def missed_file(pattern: str, name: str) -> str:
    return f"looked for {pattern} in its own folder, and so did not find your {name}"


def name_some(names: list[str]) -> str:
    more = f" and {len(names) - NAMES_MAX:,} more" if len(names) > NAMES_MAX else ""
    return ", ".join(names[:NAMES_MAX]) + more


def _files_in(folder: str, names: set[str] | None = None) -> Iterator[tuple[str, os.stat_result]]:
    with suppress(FileNotFoundError, NotADirectoryError), os.scandir(folder) as entries:
        for entry in entries:
            if entry.name.startswith(".") or (names is not None and entry.name not in names):
                continue
            if entry.is_dir(follow_symlinks=False):
                yield from _files_in(entry.path)
            elif entry.is_file(follow_symlinks=False):
                yield entry.path, entry.stat()


def _is_untouched(folder: str) -> bool:
    """A folder without new files is dated back, so that one system call tells whether it has got any."""
    try:
        return os.stat(folder).st_mtime_ns == 0
    except OSError:
        return False


def _stamp_of(status: os.stat_result) -> tuple[int, int]:
    return status.st_size, status.st_mtime_ns
