"""Finds and zips the program's own modules. Installed ones must be installed on the peers too."""

from __future__ import annotations

import dis
import functools
import glob
import importlib.util
import io
import os
import sys
import sysconfig
import zipfile
from collections.abc import Iterable
from contextlib import suppress
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from types import CodeType

#: A package's other files than modules go along if together they are no larger.
RESOURCE_BYTES_MAX = 1 << 20


def archives_of(modules: Iterable[str]) -> dict[str, bytes]:
    """Returns a zip for each top-level name of the own among these modules, and of those that they import."""
    archives, seen, waiting = {}, {"", "__main__", "pyspark", "shoal", __package__}, list(modules)
    while waiting:
        name = waiting.pop().partition(".")[0]
        if name not in seen:
            seen.add(name)
            files = [file for place in _places(name) for file in _module_files(place)]
            if files:
                archives[name], imported = _read(tuple((*file, os.stat(file[1]).st_mtime_ns) for file in files))
                waiting += imported
    return dict(sorted(archives.items()))


@functools.lru_cache(maxsize=4096)
def imports_of(code: CodeType) -> frozenset[str]:
    own = frozenset(step.argval for step in dis.get_instructions(code) if step.opname == "IMPORT_NAME")
    return own.union(*(imports_of(inner) for inner in code.co_consts if isinstance(inner, CodeType)))


def files_of(place: str, name: str) -> list[tuple[str, str]]:
    """Returns the file or the files of the folder at `place`, each with its path if the place were called `name`."""
    if not os.path.isdir(place):
        return [(name, place)]
    paths = (os.path.join(folder, file) for folder, _, files in os.walk(place) for file in files)
    return sorted((os.path.join(name, os.path.relpath(path, place)), path) for path in paths if os.path.isfile(path))


def zip_of(files: Iterable[tuple[str, str]]) -> bytes:
    """The same files give the same bytes."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, path in files:
            archive.writestr(zipfile.ZipInfo(name), Path(path).read_bytes(), zipfile.ZIP_DEFLATED)
    return buffer.getvalue()


def _places(name: str) -> list[str]:
    try:
        spec = importlib.util.find_spec(name)
    except (ImportError, ValueError):
        return []
    places = spec.submodule_search_locations or [spec.origin or ""] if spec else []
    return [it for it in places if os.path.exists(it) and not _holds_installed(os.path.dirname(os.path.abspath(it)))]


@functools.cache
def _holds_installed(folder: str) -> bool:
    path = Path(folder).resolve()
    return bool(
        {"site-packages", "dist-packages"}.intersection(path.parts)
        or path.is_relative_to(Path(sysconfig.get_path("stdlib")).resolve())
        or (folder != sys.path[0] and glob.glob(os.path.join(glob.escape(folder), "*.dist-info")))
    )


def _module_files(place: str) -> list[tuple[str, str]]:
    files = [it for it in files_of(place, os.path.basename(place)) if "/." not in it[0] and "__pycache__" not in it[0]]
    # Machine code may not fit the peers.
    if any(name.endswith(tuple(EXTENSION_SUFFIXES)) for name, _ in files):
        return []
    modules = [file for file in files if file[0].endswith(".py")]
    others = sum(os.path.getsize(path) for name, path in files if not name.endswith(".py"))
    return files if modules and others <= RESOURCE_BYTES_MAX else modules


@functools.lru_cache(maxsize=256)
def _read(files: tuple[tuple[str, str, int], ...]) -> tuple[bytes, set[str]]:
    imported: set[str] = set()
    for name, path, _ in files:
        if name.endswith(".py"):
            with suppress(SyntaxError, ValueError):
                imported.update(imports_of(compile(Path(path).read_bytes(), path, "exec", dont_inherit=True)))
    return zip_of(file[:2] for file in files), imported
