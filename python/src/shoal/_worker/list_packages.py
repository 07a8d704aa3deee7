"""Prints what identifies the packages of a Python. Each peer runs it as a script, once in a job that reuses results.

An installed package is identified by its version. Code that can change without an installation is identified by its
content: editable installs, and other folders and archives on the module search path.

The argument is the path of the client's program, which is no part of a package.
"""

from __future__ import annotations

import contextlib
import hashlib
import importlib.machinery
import importlib.util
import json
import os
import pwd
import site
import sys
import sysconfig
import urllib.parse
from collections.abc import Iterator
from pathlib import Path

_MODULE_ENDINGS = tuple(importlib.machinery.all_suffixes())
_READ_BYTES = 1 << 20


def main(program: str) -> None:
    _add_user_packages()
    search_path = [Path(its).resolve() for its in sys.path if its and os.access(its, os.R_OK)]
    found: set[str] = set()
    roots = [its for its in search_path if not _is_versioned(its)]
    for folder in filter(Path.is_dir, search_path):
        for name in os.listdir(folder):
            if name.endswith((".dist-info", ".egg-info", ".egg")):
                found.update([name], _recorded_hashes(folder / name))
                roots += _editable_roots(folder / name, search_path)
    seen = {os.path.realpath(program)}
    for root in roots:
        # Peers that have the same code in other places agree.
        found.update(f"{file.relative_to(root)} {_hash_of(file)}" for file in _code_files(root, seen))
    print(ascii(sorted(found)))


def _add_user_packages() -> None:
    """A process's HOME is not its user's."""
    with contextlib.suppress(KeyError):
        if site.ENABLE_USER_SITE:
            home = pwd.getpwuid(os.getuid()).pw_dir
            site.addsitedir(site.getusersitepackages().replace(os.path.expanduser("~"), home, 1))


def _is_versioned(entry: Path) -> bool:
    """Whether an entry of the search path belongs to Python, or is a folder into which packages are installed."""
    standard = Path(sysconfig.get_path("stdlib")).resolve()
    is_installed = entry.name in ("site-packages", "dist-packages") or any(entry.glob("*.dist-info"))
    return is_installed or entry == standard or entry.name == "lib-dynload"


def _recorded_hashes(metadata: Path) -> list[str]:
    """A package from a folder, a file or Git can be installed again with other files and the same version."""
    if not os.path.exists(metadata / "direct_url.json"):
        return []
    lines = _text_of(metadata / "RECORD").splitlines()
    return [its for its in lines if ".pyc," not in its and not its.startswith(("..", metadata.name))]


def _editable_roots(metadata: Path, search_path: list[Path]) -> list[Path]:
    """The code of an editable install that works by an import hook, and not by the search path."""
    try:
        origin = json.loads(_text_of(metadata / "direct_url.json"))
        if not origin["dir_info"]["editable"]:
            return []
        project = Path(urllib.parse.unquote(urllib.parse.urlsplit(origin["url"]).path)).resolve()
    except (ValueError, LookupError, TypeError):
        return []
    places = [_places_of(name) for name in _text_of(metadata / "top_level.txt").split()]
    if places and all(places):
        return [place for its in places for place in its]
    files = [line.partition(",")[0] for line in _text_of(metadata / "RECORD").splitlines()]
    lines = [line for its in files if its.endswith(".pth") for line in _text_of(metadata.parent / its).splitlines()]
    has_hook = any(line.startswith("import") for line in lines)
    is_on_path = any(its.is_relative_to(project) and not _is_versioned(its) for its in search_path)
    return [] if is_on_path and not has_hook else [project]


def _places_of(module: str) -> list[Path]:
    """The file or the folders of a top-level module, which is not imported. Empty unless all of them exist."""
    try:
        spec = importlib.util.find_spec(module)
    except (ImportError, ValueError):
        return []
    places = list(spec.submodule_search_locations or [spec.origin or ""]) if spec else []
    return list(map(Path, places)) if all(map(os.path.exists, places)) else []


def _code_files(path: Path, seen: set[str]) -> Iterator[Path]:
    """A file, or the importable files below a folder. Skips the real paths in ``seen``, and adds to them."""
    real = os.path.realpath(path)
    if real in seen or not os.access(real, os.R_OK):
        return
    seen.add(real)
    if os.path.isfile(real):
        yield path
    elif os.path.isdir(real):
        with os.scandir(real) as entries:
            names = [its.name for its in entries if _is_importable(its)]
        for name in sorted(names):
            yield from _code_files(path / name, seen)


def _is_importable(entry: os.DirEntry[str]) -> bool:
    stem, dot, _ = entry.name.partition(".")
    # A name such as 0001_initial can be imported too.
    if not stem or not f"_{stem}".isidentifier() or stem == "__pycache__":
        return False
    return entry.name.endswith(_MODULE_ENDINGS) if dot else os.path.isdir(entry)


def _hash_of(file: Path) -> str:
    hashed = hashlib.sha256()
    with contextlib.suppress(OSError), open(file, "rb") as source:
        while block := source.read(_READ_BYTES):
            hashed.update(block)
    return hashed.hexdigest()


def _text_of(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="surrogateescape")
    except OSError:
        return ""


if __name__ == "__main__":
    main(sys.argv[1])
