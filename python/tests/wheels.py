"""Tiny wheels, so that tests of packages need no index."""

from __future__ import annotations

import importlib
import zipfile
from collections.abc import Mapping
from pathlib import Path


def write_wheel(
    folder: Path,
    name: str,
    version: str,
    files: Mapping[str, str] | None = None,
    requires: str = "",
    platform: str = "any",
) -> Path:
    """By default it has a module and a command of its name, which tell its version."""
    info, path = f"{name}-{version}.dist-info", folder / f"{name}-{version}-py3-none-{platform}.whl"
    module = {
        f"{name}.py": f"VERSION = {version!r}\ndef main(): print({name!r}, VERSION)\n",
        f"{info}/entry_points.txt": f"[console_scripts]\n{name} = {name}:main\n",
    }
    needs = f"Requires-Dist: {requires}\n" if requires else ""
    every = {
        **(files or module),
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{needs}",
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-{platform}\n",
    }
    every[f"{info}/RECORD"] = "".join(f"{file},,\n" for file in [*every, f"{info}/RECORD"])
    with zipfile.ZipFile(path, "w") as wheel:
        for file, text in every.items():
            wheel.writestr(zipfile.ZipInfo(file), text)
    return path


def write_link_wheel(folder: Path, name: str) -> None:
    """A wheel that leads to one package of this Python: the real one of pyarrow has 50 MB."""
    module, links = importlib.import_module(name), folder / f"link-to-{name}"
    links.mkdir()
    (links / name).symlink_to(module.__path__[0])
    write_wheel(folder, name, module.__version__, {f"{name}.pth": f"{links}\n"})


def write_project(folder: Path, version: str) -> None:
    """A project with the name of its folder, and a build backend of its own."""
    folder.mkdir()
    wheel = write_wheel(folder, folder.name, version).name
    (folder / "pyproject.toml").write_text('[build-system]\nrequires=[]\nbuild-backend="own"\nbackend-path=["."]\n')
    build = f"def build_wheel(into, *_, **__):\n    shutil.copy({wheel!r}, into)\n    return {wheel!r}\n"
    (folder / "own.py").write_text(f"import shutil\n{build}")
