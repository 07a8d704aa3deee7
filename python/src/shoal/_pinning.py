"""Pins Python packages, and fetches their wheels into a cache on this machine.

The cache and a mesh have one layout: ``HASH.lock`` lists wheels, each of which is ``HASH/FILE``.
The binary carries this file and runs it as a program, so it uses only the standard library.
"""

from __future__ import annotations

import base64
import hashlib
import importlib.metadata
import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
import zipfile
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

#: Names the platform of the peers, where it is not that of this machine.
PLATFORM_VAR = "SHOAL_PACKAGES_PLATFORM"
#: Names packages, with commas between, that are taken from pip's index even if others of their names are installed.
TRUSTED_VAR = "SHOAL_PACKAGES_FROM_INDEX"
#: What the cache has not used for so many seconds is removed.
UNUSED_SECONDS_MAX = 30 * 24 * 3600
#: The folder of the cache from which nothing is removed.
LASTING_FOLDER = "lasting"
#: The end of pip's output that an error repeats, in lines.
ERROR_LINES_MAX = 15

_FILE_ENDINGS = (".txt", ".in", ".lock", ".pip")
#: The files of other tools. Pip would take most of these names for packages of its index.
_FOREIGN_FILE = re.compile(r"(.*/)?((uv|poetry|pdm|pixi|Pipfile)\.lock|Pipfile|setup\.(py|cfg)|.*\.(toml|ya?ml))")
#: A line that may mean something else tomorrow: a path, a URL, or another file.
_CHANGEABLE = re.compile(r"\.|-[rcef]|--(req|con|edi|find)|[^-].*(/|\.(whl|zip|gz)\b)|/")
#: These install public packages, and patch them.
_DISTRIBUTORS = ("conda", "debian", "dpkg", "rpm")
_NAMESAKE_HINT = (
    "if it is your own, name its wheel, folder or URL, or give pip its index with PIP_INDEX_URL; "
    f"if the one in pip's index is right, set {TRUSTED_VAR}={{}}"
)


class PinningError(Exception):
    """A message and a hint."""


def is_lock(name: str) -> bool:
    """Whether this is the name of packages that are pinned and stored already."""
    return re.search(r"/[0-9a-f]{64}\.lock$", name) is not None


def split(text: str) -> list[str]:
    """Splits at the commas between requirements, and not at those of ``a[b,c]>=1,<2`` or within quotes."""
    part = r"""(?:\[[^\]]*\]|"[^"]*"|'[^']*'|,(?=\s*[<>=!~])|[^,])+"""
    parts = [text] if os.path.exists(text) else re.findall(part, text)
    return [part.strip() for part in parts if part.strip()]


def pin(wanted: Sequence[str], also: Sequence[str] = (), interpreter: str | None = None) -> tuple[Path, list[str]]:
    """Returns the cache, and the files in it that a peer needs. The last one is the lock file.

    ``wanted`` has requirements, and files of them. ``also`` has plain names. Peers build on ``interpreter``.
    """
    for item in wanted:
        if item.startswith("-"):
            raise PinningError(f"'{item}' is no package", "options of pip go into a requirements file")
        if is_lock(item):
            raise PinningError(f"nothing can be added to '{item}'", "name it alone, or name all packages")
        if _FOREIGN_FILE.fullmatch(item) and os.path.isfile(item):
            hint = "name the project's folder, as in ./, or export a requirements.txt from it"
            raise PinningError(f"'{item}' is no requirements file", hint)
    if not wanted and not also:
        raise PinningError("no package is named", "for example: numpy, or requirements.txt")
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "shoal" / "packages"
    installed = _installed_versions()
    try:
        cache.mkdir(parents=True, exist_ok=True)
        wheels = _wheels_of(wanted, also, installed, cache)
        python = "{}.{}".format(*sys.version_info)
        lock = json.dumps({"format": 1, "python": python, "interpreter": interpreter, "wheels": wheels}, indent=1)
        name = f"{hashlib.sha256(lock.encode()).hexdigest()}.lock"
        _write(cache / name, lock)
    except OSError as error:
        raise _cache_error(cache, error) from None
    for package, version in (_release_of(wheel["file"]) for wheel in wheels):
        if (own := installed.get(package, version)) != version:
            print(f"warning: the peers get {package} {version}, and this Python has {own}", file=sys.stderr)
    return cache, [*(f"{wheel['sha256']}/{wheel['file']}" for wheel in wheels), name]


def keep_lasting(cache: Path, files: Sequence[str]) -> Path:
    """Copies files of the cache to where they do not expire, and returns that folder."""
    folder = cache / LASTING_FOLDER
    try:
        for file in (its for its in files if not (folder / its).exists()):
            (folder / file).parent.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=cache) as scratch:
                os.replace(shutil.copy(cache / file, scratch), folder / file)
    except OSError as error:
        raise _cache_error(cache, error) from None
    return folder


def _cache_error(cache: Path, error: OSError) -> PinningError:
    return PinningError(f"cannot keep wheels in '{cache}': {error}", "XDG_CACHE_HOME names another place")


def _wheels_of(
    wanted: Sequence[str], also: Sequence[str], installed: Mapping[str, str], cache: Path
) -> list[dict[str, Any]]:
    """The wheels of the last time, unless the request or the installed version of one has changed."""
    lines = [line for item in wanted for line in (_lines_of(Path(item)) if item.endswith(_FILE_ENDINGS) else [item])]
    settings = sorted(its for its in os.environ.items() if its[0].startswith((PLATFORM_VAR, TRUSTED_VAR, "PIP_")))
    request = json.dumps([sorted(lines), list(also), settings, sys.version, sys.prefix, sysconfig.get_platform()])
    note = cache / f"{hashlib.sha256(request.encode()).hexdigest()}.pins"

    def installed_of(wheels: list[dict[str, Any]]) -> list[list[str | None]]:
        names = [_release_of(wheel["file"])[0] for wheel in wheels]
        return [[installed.get(name), _fingerprint(name)] for name in names]

    wheels: list[dict[str, Any]]
    with suppress(OSError, ValueError):
        wheels, versions = json.loads(note.read_text())
        is_whole = all((cache / its["sha256"] / its["file"]).stat().st_size == its["bytes"] for its in wheels)
        if is_whole and versions == installed_of(wheels) and not any(map(_CHANGEABLE.match, lines)):
            for used in [note, *(cache / wheel["sha256"] for wheel in wheels)]:
                os.utime(used)
            return list(wheels)
    print("pinning packages, and fetching their wheels", file=sys.stderr)
    with tempfile.TemporaryDirectory(dir=cache) as scratch:
        guarded = _guarded_packages(lines)
        _fetch(wanted, also, lines, installed, Path(scratch), _unbuilt_packages(guarded))
        for path in sorted(Path(scratch).glob("*.whl")):
            if own := guarded.get(_release_of(path.name)[0]):
                _refuse_namesake(path, own)
        wheels = [_keep(path, cache) for path in sorted(Path(scratch).glob("*.whl"))]
    _write(note, json.dumps([wheels, installed_of(wheels)]))
    _remove_unused(cache)
    return wheels


def _fetch(
    wanted: Sequence[str],
    also: Sequence[str],
    lines: list[str],
    installed: Mapping[str, str],
    into: Path,
    unbuilt: Collection[str],
) -> None:
    """Prefers the versions that are installed here, since pickles depend on them. Takes only wheels of ``unbuilt``."""
    arguments = [part for item in wanted for part in (["-r", item] if item.endswith(_FILE_ENDINGS) else [item])]
    required: dict[str, str] = {}
    if any("--hash" in line for line in lines):
        # Beside requirements with hashes, pip takes none without.
        _run_pip(arguments, {}, into, unbuilt)
        arguments, required = [], dict(_release_of(path.name) for path in into.glob("*.whl"))
    arguments += [name for name in also if name not in required]
    if not arguments:
        return
    preferred = dict(installed)
    while True:
        try:
            return _run_pip(arguments, {**preferred, **required}, into, unbuilt)
        except PinningError as error:
            blamed = {_normal(name) for name in re.findall(r"\(constraint\) ([\w.-]+)", error.args[0])}
            if not preferred:
                raise
            has_culprit = not blamed.isdisjoint(preferred)
            preferred = {name: its for name, its in preferred.items() if has_culprit and name not in blamed}


def _run_pip(arguments: list[str], versions: Mapping[str, str], into: Path, unbuilt: Collection[str]) -> None:
    constraints = into / "constraints.txt"
    constraints.write_text("".join(f"{name}=={version}\n" for name, version in versions.items()))
    if platform := os.environ.get(PLATFORM_VAR):
        action = ["download", "--only-binary=:all:", f"--dest={into}", *(f"--platform={p}" for p in _tags(platform))]
    else:
        action = ["wheel", "--prefer-binary", f"--wheel-dir={into}"]
        action += [f"--only-binary={','.join(sorted(unbuilt))}"] if unbuilt else []
    done = subprocess.run(
        [*_pip(), *action, "--disable-pip-version-check", "--no-input", "-c", str(constraints), *arguments],
        # A wheel that is built here has the same bytes each time.
        env={"SOURCE_DATE_EPOCH": "315532800", **os.environ, "PIP_QUIET": "0"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        errors="replace",
        check=False,
    )
    if done.returncode:
        conflict = done.stdout.partition("The conflict is caused by:")[2].strip("\n").partition("\n\n")[0]
        said = "\n".join([*done.stderr.strip().splitlines()[-ERROR_LINES_MAX:], *conflict.splitlines()])
        missing = {_normal(name) for name in re.findall(r"(?:found for|Cannot install) ([\w.-]+)", said)} & {*unbuilt}
        hint = "check their names and versions, and pip's index"
        if missing:
            hint = f"pip has not installed {min(missing)} here, so only a wheel of it is taken; "
            hint += _NAMESAKE_HINT.format(min(missing))
        raise PinningError(f"pip cannot fetch the packages:\n{said}", hint)
    # For another platform, pip takes a project or its archive and makes no wheel of it.
    fetched = map(_normal, done.stdout.partition("Successfully downloaded")[2].partition("\n")[0].split())
    if archives := sorted({*fetched} - {_release_of(path.name)[0] for path in into.glob("*.whl")}):
        hint = "build one, as in: pip wheel --no-deps ./project, and name that"
        raise PinningError(f"with {PLATFORM_VAR}, a wheel is needed of: {', '.join(archives)}", hint)


def _guarded_packages(lines: list[str]) -> dict[str, importlib.metadata.Distribution]:
    """The installed packages for which pip might fetch a stranger's package of the same name.

    Pip knows neither the settings of uv and others, nor the options of an earlier ``pip install``.
    """
    if any("--hash" in line for line in lines):
        return {}
    exempt = {*map(_normal, os.environ.get(TRUSTED_VAR, "").replace(",", " ").split())}
    exempt.update(name for line in lines for name in _names_with_place(line))
    guarded = {}
    for found in importlib.metadata.distributions():
        about = found.metadata
        name = _normal(about["Name"]) if about and "Name" in about and "Version" in about else ""
        if name and name not in exempt and found.read_text("RECORD") and _installer_of(found) not in _DISTRIBUTORS:
            guarded[name] = found
        # The first on the path is the one that is imported.
        exempt.add(name)
    return guarded


def _names_with_place(line: str) -> list[str]:
    """The names that the package of a line may have, if the line tells where it lies."""
    line = re.sub(r"^(-e|--editable)[ =]*", "", line)
    if named := re.match(r"([\w.-]+)\s*(\[.*\])?\s*@", line) or re.search(r"[#&]egg=([\w.-]+)", line):
        return [_normal(named[1])]
    if line.startswith("-") or not _CHANGEABLE.match(line):
        return []
    place = re.sub(r"\[.*\]$", "", line.partition(";")[0].strip()).removeprefix("file://")
    names = [re.sub(r"-\d.*|(\.git)?([@#].*)?$", "", os.path.basename(os.path.abspath(place)))]
    for settings in ("pyproject.toml", "setup.cfg", "setup.py"):
        with suppress(OSError, ValueError):
            names += re.findall(r"""\bname\s*=\s*["']?([\w.-]+)""", Path(place, settings).read_text())[:1]
    return [_normal(name) for name in names]


def _unbuilt_packages(guarded: Mapping[str, importlib.metadata.Distribution]) -> list[str]:
    """Those that pip has not fetched by name. To build a namesake would run its code before it can be compared."""
    return [name for name, its in guarded.items() if _installer_of(its) != "pip" or its.read_text("direct_url.json")]


def _refuse_namesake(wheel: Path, own: importlib.metadata.Distribution) -> None:
    """Compares a wheel with what is installed. For another version, the index must also have the installed one."""
    (name, version), own_version = _release_of(wheel.name), own.version.partition("+")[0]
    if version.partition("+")[0] == own_version:
        why = _difference(wheel, own)
    else:
        with tempfile.TemporaryDirectory(dir=wheel.parent) as folder:
            try:
                _run_pip(["--no-deps", f"{name}=={own_version}"], {}, Path(folder), _unbuilt_packages({name: own}))
                why = _difference(next(Path(folder).glob("*.whl")), own)
            except PinningError:
                why = f"pip finds {version}, but no {own_version}"
    if why:
        what = f"the {name} in pip's index is not the {name} {own.version} that is installed here: {why}"
        raise PinningError(what, _NAMESAKE_HINT.format(name))


def _difference(wheel: Path, own: importlib.metadata.Distribution) -> str | None:
    """Tells how a wheel's code differs from an installed package."""
    rows = (line.rsplit(",", 2) for line in (own.read_text("RECORD") or "").splitlines())
    recorded = {row[0]: row[1] for row in rows if len(row) == 3}

    def is_installed(file: str, content: bytes) -> bool:
        algorithm, _, noted = recorded.get(file, "").partition("=")
        if algorithm in hashlib.algorithms_guaranteed:
            digest = hashlib.new(algorithm, content).digest()
            if noted.rstrip("=") in (base64.urlsafe_b64encode(digest).decode().rstrip("="), digest.hex()):
                return True
        with suppress(OSError):
            return Path(str(own.locate_file(file))).read_bytes() == content
        return False

    with zipfile.ZipFile(wheel) as archive:
        files = {re.sub(r"^[^/]+\.data/(pure|plat)lib/", "", its): its for its in archive.namelist()}
        files = {file: its for file, its in files.items() if not re.match(r"[^/]+\.(data|dist-info)/", file)}
        code = [file for file in files if file.endswith(".py")]
        differing = [file for file in code if not is_installed(file, archive.read(files[file]))]
    if not code and _installer_of(own) != "pip":
        tops = {re.split(r"[/.]", file)[0] for file in recorded}
        differing = [file for file in files if re.split(r"[/.]", file)[0] not in tops]
    # Builds for other platforms or devices have a few generated files of their own.
    is_same_build = wheel.name.endswith("-any.whl") and "-none-any" in (own.read_text("WHEEL") or "")
    if differing and (is_same_build or 2 * len(differing) > len(code)):
        return f"its file {differing[0]} differs"
    return None


def _installer_of(package: importlib.metadata.Distribution) -> str:
    return (package.read_text("INSTALLER") or "").strip().lower()


def _fingerprint(name: str) -> str | None:
    """Changes when a package is installed again with other files."""
    try:
        return hashlib.sha256((importlib.metadata.distribution(name).read_text("RECORD") or "").encode()).hexdigest()
    except importlib.metadata.PackageNotFoundError:
        return None


def _pip() -> list[str]:
    """An environment that uv has made has no pip, but its Python brings one."""
    if importlib.util.find_spec("pip"):
        return [sys.executable, "-m", "pip"]
    for folder in (Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled"), Path("/usr/share/python-wheels")):
        for wheel in folder.glob("pip-*.whl"):
            return [sys.executable, str(wheel / "pip")]
    raise PinningError(f"{sys.executable} has no pip, which fetches packages", "install pip there")


def _tags(platform: str) -> list[str]:
    """A platform, and the older ones whose wheels run on it."""
    found = re.fullmatch(r"manylinux_2_(\d{1,2})_(\w+)", platform)
    if not found:
        return [platform]
    return [*(f"manylinux_2_{minor}_{found[2]}" for minor in range(int(found[1]), 4, -1)), f"manylinux2014_{found[2]}"]


def _lines_of(file: Path, including: tuple[Path, ...] = ()) -> list[str]:
    """The lines of a requirements file and of those that it includes, with the values of variables."""
    try:
        data = file.read_bytes()
    except OSError as error:
        raise PinningError(f"cannot read '{file}': {error.strerror}", "a requirements file is wanted") from None
    if file.resolve() in including:
        raise PinningError(f"'{file}' includes itself", "remove that line")
    text = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")
    lines = [os.path.expandvars(re.sub(r"(^|\s)#.*", "", line)).strip() for line in text.splitlines()]
    for name in re.findall(r"^(?:-r|--requirement)[ =]*(.+)", "\n".join(lines), re.MULTILINE):
        if (file.parent / name).is_file():
            lines += _lines_of(file.parent / name, (*including, file.resolve()))
    return lines


def _installed_versions() -> dict[str, str]:
    versions: dict[str, str] = {}
    for found in importlib.metadata.distributions():
        about = found.metadata
        # Some packages of Linux distributions have versions that pip refuses.
        is_named = about and "Name" in about and "Version" in about
        if is_named and re.fullmatch(r"[\d.]+((a|b|rc|post|dev)[\d.]+)*(\+[\w.]+)?", about["Version"]):
            versions.setdefault(_normal(about["Name"]), about["Version"])
    return versions


def _release_of(wheel: str) -> tuple[str, str]:
    name, version, *_ = wheel.split("-")
    return _normal(name), version


def _normal(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def _keep(wheel: Path, cache: Path) -> dict[str, Any]:
    """Moves a wheel into the cache, and returns its entry for the lock file."""
    digest, size = hashlib.sha256(), wheel.stat().st_size
    with wheel.open("rb") as file:
        while piece := file.read(1 << 20):
            digest.update(piece)
    folder = cache / digest.hexdigest()
    folder.mkdir(exist_ok=True)
    wheel.replace(folder / wheel.name)
    return {"file": wheel.name, "sha256": folder.name, "bytes": size}


def _write(path: Path, text: str) -> None:
    with tempfile.NamedTemporaryFile(dir=path.parent, delete=False) as file:
        file.write(text.encode())
    os.replace(file.name, path)


def _remove_unused(cache: Path) -> None:
    for path in cache.iterdir():
        with suppress(OSError):
            if path.name != LASTING_FOLDER and time.time() - path.stat().st_mtime > UNUSED_SECONDS_MAX:
                shutil.rmtree(path) if path.is_dir() else path.unlink()


def main() -> None:
    """Prints what :func:`pin` returns or its error, as JSON. Arguments: ``lasting`` or ``temporary``, and packages."""
    try:
        cache, files = pin([item for argument in sys.argv[2:] for item in split(argument)])
        if sys.argv[1] == "lasting":
            cache = keep_lasting(cache, files)
        print(json.dumps({"Ok": {"cache": str(cache), "files": files}}))
    except PinningError as error:
        print(json.dumps({"Err": error.args}))
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
