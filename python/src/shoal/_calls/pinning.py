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
import platform
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
import zipfile
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

#: Names the platform of the wheels, instead of those that the peers report.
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
_FOREIGN_FILE = re.compile(r"(.*[/\\])?((uv|poetry|pdm|pixi|Pipfile)\.lock|Pipfile|setup\.(py|cfg)|.*\.(toml|ya?ml))")
#: A line that may mean something else tomorrow: a path, a URL, or another file.
_CHANGEABLE = re.compile(r"\.|-[rcef]|--(req|con|edi|find)|[^-].*(/|\\\S|\.(whl|zip|gz)\b)|/")
#: These install public packages, and patch them.
_DISTRIBUTORS = ("conda", "debian", "dpkg", "rpm")
_NAMESAKE_HINT = (
    "if it is your own, name its wheel, folder or URL, or give pip its index with PIP_INDEX_URL; "
    f"if the one in pip's index is right, set {TRUSTED_VAR}={{}}"
)
#: Runs pip with the peers' environment markers. Its --platform alone selects the dependencies of this machine.
_PIP_WITH_MARKERS = """
import json, runpy, sys
sys.path[:] = filter(None, [sys.argv.pop(1), *sys.path])
from pip._vendor.packaging import markers
environment = {**markers.default_environment(), **json.loads(sys.argv.pop(1))}
markers.default_environment = environment.copy
runpy.run_module("pip", run_name="__main__", alter_sys=True)
"""
#: The older names of platform tags, by the minor version of glibc.
_LEGACY_TAGS = {17: "manylinux2014", 12: "manylinux2010", 5: "manylinux1"}


class PinningError(Exception):
    """A message and a hint."""


class Platform(NamedTuple):
    """A peer's operating system, processor and version of glibc, as it reports them."""

    os: str
    arch: str
    glibc: tuple[int, ...] = ()

    @property
    def name(self) -> str:
        """Its name in a lock file."""
        return f"{self.os}-{self.arch}"

    @property
    def tag(self) -> str:
        """The newest platform tag of the wheels that it runs."""
        if self.os == "macos":
            return f"macosx_13_0_{self.arch.replace('aarch64', 'arm64')}"
        return "manylinux_{}_{}_{}".format(*self.glibc, self.arch) if self.glibc else f"musllinux_1_2_{self.arch}"

    def is_like_this_machine(self) -> bool:
        own = sys.platform.replace("darwin", "macos"), platform.machine().replace("arm64", "aarch64")
        return (self.os, self.arch) == own

    def has_glibc_for(self, wheel: Path) -> bool:
        tags = wheel.stem.rpartition("-")[2].split(".")
        return not self.glibc or not {"any", f"linux_{self.arch}", *_tags(self.tag)}.isdisjoint(tags)


class _Pip(NamedTuple):
    """How pip obtains wheels."""

    #: Packages that must not be built from source.
    unbuilt: Collection[str]
    #: The platform for which it only downloads. Without one, it downloads or builds for this machine.
    tag: str | None = None
    #: A folder with wheels in pure Python that were built here.
    built: Path | None = None


class _Request(NamedTuple):
    """The packages to pin."""

    wanted: Sequence[str]
    also: Sequence[str]
    #: The requirements, with the contents of their files.
    lines: list[str]
    installed: Mapping[str, str]
    #: The versions that were chosen for other platforms of the same mesh.
    required: Mapping[str, str]


def is_lock(name: str) -> bool:
    """Whether this is the name of packages that are pinned and stored already."""
    return re.search(r"/[0-9a-f]{64}\.lock$", name) is not None


def split(text: str) -> list[str]:
    """Splits at the commas between requirements, and not at those of ``a[b,c]>=1,<2`` or within quotes."""
    part = r"""(?:\[[^\]]*\]|"[^"]*"|'[^']*'|,(?=\s*[<>=!~])|[^,])+"""
    parts = [text] if os.path.exists(text) else re.findall(part, text)
    return [part.strip() for part in parts if part.strip()]


def pin(
    wanted: Sequence[str],
    also: Sequence[str] = (),
    interpreter: str | None = None,
    peers: Sequence[Mapping[str, Any]] = (),
) -> tuple[Path, list[str]]:
    """Returns the cache, and the files in it that a peer needs. The last one is the lock file.

    ``wanted`` has requirements, and files of them. ``also`` has plain names. Peers build on ``interpreter``.
    ``peers`` has the platform that each of them reports.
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
    lines = [line for item in wanted for line in (_lines_of(Path(item)) if item.endswith(_FILE_ENDINGS) else [item])]
    try:
        cache.mkdir(parents=True, exist_ok=True)
        wheels = _wheels_for_mesh(_Request(wanted, also, lines, installed, {}), _platforms_of(peers), cache)
        python = "{}.{}".format(*sys.version_info)
        lock = json.dumps({"format": 1, "python": python, "interpreter": interpreter, "wheels": wheels}, indent=1)
        name = f"{hashlib.sha256(lock.encode()).hexdigest()}.lock"
        _write(cache / name, lock)
    except OSError as error:
        raise _cache_error(cache, error) from None
    for package, version in dict(_release_of(wheel["file"]) for wheel in wheels).items():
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


def _platforms_of(peers: Sequence[Mapping[str, Any]]) -> list[Platform]:
    """Lists the distinct platforms: the most common processor first, and for each the oldest glibc first."""
    if os.environ.get(PLATFORM_VAR):
        return []
    found = [
        Platform(peer["os"], peer["arch"], tuple(map(int, re.findall(r"\d+", peer.get("glibc") or "")[:2])))
        for peer in peers
    ]
    if not found and sys.platform == "win32":
        # No peer that runs programs is up yet, and wheels for Windows would fit none.
        return [Platform("linux", "x86_64", (2, 28))]
    counts = Counter(target.name for target in found)
    return sorted(
        set(found),
        key=lambda target: (-counts[target.name], not target.is_like_this_machine(), not target.glibc, target),
    )


def _wheels_for_mesh(request: _Request, targets: Sequence[Platform], cache: Path) -> list[dict[str, Any]]:
    """Pins the same versions for each platform. Those that have no wheels are left out, unless all are."""
    if not targets:
        return _wheels_of(request, None, cache)
    pinned: dict[str, list[dict[str, Any]]] = {}
    failures: list[tuple[Platform, PinningError]] = []
    for target in targets:
        # The wheels for an older glibc also run with a newer one.
        if target.name in pinned:
            continue
        required = dict(_release_of(wheel["file"]) for wheels in pinned.values() for wheel in wheels)
        try:
            pinned[target.name] = _wheels_of(request._replace(required=required), target, cache)
        except PinningError as error:
            failures.append((target, error))
    if not pinned:
        raise failures[0][1]
    for target, failure in failures:
        print(f"warning: the peers on {target.tag} get no tasks: {failure.args[0]}", file=sys.stderr)
    first = next(iter(pinned.values()))
    if all(pinned.get(target.name) == first for target in targets):
        return first
    merged: dict[str, dict[str, Any]] = {}
    for name, wheels in sorted(pinned.items()):
        for wheel in wheels:
            merged.setdefault(wheel["sha256"], {**wheel, "platforms": []})["platforms"].append(name)
    return list(merged.values())


def _wheels_of(request: _Request, target: Platform | None, cache: Path) -> list[dict[str, Any]]:
    """The wheels of the last time, unless the request or the installed version of one has changed."""
    lines = request.lines
    settings = sorted(its for its in os.environ.items() if its[0].startswith((PLATFORM_VAR, TRUSTED_VAR, "PIP_")))
    python = [sys.version, sys.prefix, sysconfig.get_platform()]
    key = json.dumps([sorted(lines), list(request.also), settings, python, target, request.required])
    note = cache / f"{hashlib.sha256(key.encode()).hexdigest()}.pins"

    def installed_of(wheels: list[dict[str, Any]]) -> list[list[str | None]]:
        names = [_release_of(wheel["file"])[0] for wheel in wheels]
        return [[request.installed.get(name), _fingerprint(name)] for name in names]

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
        _fetch_for(target, request, Path(scratch), _unbuilt_packages(guarded))
        for path in sorted(Path(scratch).glob("*.whl")):
            if own := guarded.get(_release_of(path.name)[0]):
                _refuse_namesake(path, own)
        wheels = [_keep(path, cache) for path in sorted(Path(scratch).glob("*.whl"))]
    _write(note, json.dumps([wheels, installed_of(wheels)]))
    _remove_unused(cache)
    return wheels


def _fetch_for(target: Platform | None, request: _Request, into: Path, unbuilt: Collection[str]) -> None:
    """Fetches the wheels for one platform. Packages in pure Python can be built here for any platform."""
    if target is None:
        return _fetch(request, into, _Pip(unbuilt, os.environ.get(PLATFORM_VAR)))
    built = into / "built"
    built.mkdir()
    if target.is_like_this_machine():
        _fetch(request, built, _Pip(unbuilt))
        wheels = list(built.glob("*.whl"))
        if all(map(target.has_glibc_for, wheels)):
            for wheel in wheels:
                wheel.replace(into / wheel.name)
            return
    else:
        try:
            return _fetch(request, into, _Pip(unbuilt, target.tag))
        except PinningError as error:
            try:
                _fetch(request, built, _Pip(unbuilt))
            except PinningError:
                raise error from None
    compiled = [wheel for wheel in built.glob("*.whl") if not wheel.name.endswith("-any.whl")]
    for wheel in [*compiled, *into.glob("*.whl")]:
        wheel.unlink()
    _fetch(request, into, _Pip(unbuilt, target.tag, built))


def _fetch(request: _Request, into: Path, pip: _Pip) -> None:
    """Prefers the versions that are installed here, since pickles depend on them."""
    wanted, also, lines, installed, required = request
    arguments = [part for item in wanted for part in (["-r", item] if item.endswith(_FILE_ENDINGS) else [item])]
    if any("--hash" in line for line in lines):
        # Beside requirements with hashes, pip takes none without.
        _run_pip(arguments, {}, into, pip)
        arguments = []
    hashed = dict(_release_of(path.name) for path in into.glob("*.whl"))
    arguments += [name for name in also if name not in hashed]
    if not arguments:
        return
    preferred = dict(installed)
    while True:
        try:
            return _run_pip(arguments, {**preferred, **required, **hashed}, into, pip)
        except PinningError as error:
            blamed = {_normal(name) for name in re.findall(r"\(constraint\) ([\w.-]+)", error.args[0])}
            if not preferred:
                raise
            has_culprit = not blamed.isdisjoint(preferred)
            preferred = {name: its for name, its in preferred.items() if has_culprit and name not in blamed}


def _run_pip(arguments: list[str], versions: Mapping[str, str], into: Path, pip: _Pip) -> None:
    unbuilt, tag, built = pip
    constraints = into / "constraints.txt"
    constraints.write_text("".join(f"{name}=={version}\n" for name, version in versions.items()))
    if tag:
        action = ["download", "--only-binary=:all:", f"--dest={into}", *(f"--platform={p}" for p in _tags(tag))]
        action += [f"--find-links={built}"] if built else []
    else:
        action = ["wheel", "--prefer-binary", f"--wheel-dir={into}"]
        action += [f"--only-binary={','.join(sorted(unbuilt))}"] if unbuilt else []
    done = subprocess.run(
        [*_pip(tag), *action, "--disable-pip-version-check", "--no-input", "-c", str(constraints), *arguments],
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
        place = f" for {tag}" if tag else ""
        raise PinningError(f"pip cannot fetch the packages{place}:\n{said}", hint)
    # For another platform, pip takes a project or its archive and makes no wheel of it.
    fetched = map(_normal, done.stdout.partition("Successfully downloaded")[2].partition("\n")[0].split())
    archives = {*fetched} - {_release_of(path.name)[0] for path in into.glob("*.whl")}
    pure = {_release_of(path.name)[0]: path for path in built.glob("*.whl")} if built else {}
    if lacking := sorted(archives - pure.keys()):
        hint = "build one on that platform, as in: pip wheel --no-deps ./project, and name that"
        raise PinningError(f"for {tag}, a wheel is needed of: {', '.join(lacking)}", hint)
    for name in archives:
        shutil.copy(pure[name], into)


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
            names += re.findall(r"""\bname\s*=\s*["']?([\w.-]+)""", Path(place, settings).read_text("utf-8"))[:1]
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
                pip = _Pip(_unbuilt_packages({name: own}), os.environ.get(PLATFORM_VAR))
                _run_pip(["--no-deps", f"{name}=={own_version}"], {}, Path(folder), pip)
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
            # Wheels for Windows often have other line endings.
            return Path(str(own.locate_file(file))).read_bytes().splitlines() == content.splitlines()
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


def _pip(tag: str | None) -> list[str]:
    """An environment that uv has made has no pip, but its Python brings one."""
    adapted = [sys.executable, "-c", _PIP_WITH_MARKERS]
    markers = json.dumps(_markers_of(tag or ""))
    if importlib.util.find_spec("pip"):
        return [*adapted, "", markers] if tag else [sys.executable, "-m", "pip"]
    for folder in (Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled"), Path("/usr/share/python-wheels")):
        for wheel in folder.glob("pip-*.whl"):
            return [*adapted, str(wheel), markers] if tag else [sys.executable, str(wheel / "pip")]
    raise PinningError(f"{sys.executable} has no pip, which fetches packages", "install pip there")


def _markers_of(tag: str) -> dict[str, str]:
    """Returns the environment markers (PEP 508) that follow from a platform tag."""
    found = re.fullmatch(r"(?:many|musl)?(linux|macosx)[\d_]*_(\w+)", tag)
    if not found:
        return {}
    system = "Linux" if found[1] == "linux" else "Darwin"
    return {"os_name": "posix", "sys_platform": system.lower(), "platform_system": system, "platform_machine": found[2]}


def _tags(tag: str) -> list[str]:
    """A platform, and the older ones whose wheels run on it."""
    found = re.fullmatch(r"manylinux_2_(\d{1,2})_(\w+)", tag)
    if not found:
        return [tag]
    minors = range(int(found[1]), 4, -1)
    names = [*(f"manylinux_2_{minor}" for minor in minors), *filter(None, map(_LEGACY_TAGS.get, minors))]
    return [f"{name}_{found[2]}" for name in names]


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
    """Prints what :func:`pin` returns or its error, as JSON.

    The arguments are ``lasting`` or ``temporary``, a file with the answer of ``GET /v1/platforms``, and the packages.
    """
    peers = list(json.loads(Path(sys.argv[2]).read_bytes()).values())
    try:
        cache, files = pin([item for argument in sys.argv[3:] for item in split(argument)], peers=peers)
        if sys.argv[1] == "lasting":
            cache = keep_lasting(cache, files)
        print(json.dumps({"Ok": {"cache": str(cache), "files": files}}))
    except PinningError as error:
        print(json.dumps({"Err": error.args}))
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
