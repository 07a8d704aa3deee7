"""Makes a virtual environment of its working directory, from `lock.json` and the wheels in `scratch`.

`check VERSION` fails in another version of Python. `install LOCK` installs, without any network.
"""

from __future__ import annotations

import hashlib
import importlib.util
import json
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import threading
from pathlib import Path
from typing import NoReturn

ENVIRONMENT = Path(os.environ["ENVIRONMENT"])
PLATFORM = os.environ["PLATFORM"]
SCRATCH = Path("scratch")


def main() -> None:
    step, argument = sys.argv[1:]
    if step == "check":
        version = "{}.{}".format(*sys.version_info)
        sys.exit(0 if version == argument else f"it is {version}")
    threading.Thread(target=end_with_peer, daemon=True).start()
    try:
        install(argument.rpartition("/")[0])
    except OSError as error:
        fail(str(error))


def end_with_peer() -> None:
    os.read(0, 1)
    os.killpg(0, signal.SIGKILL)


def install(folder: str) -> None:
    listed = json.loads(Path("lock.json").read_bytes())["wheels"]
    wheels = [wheel for wheel in listed if PLATFORM in wheel.get("platforms", [PLATFORM])]
    if listed and not wheels:
        fail(f"they were not pinned for {PLATFORM}", "send the packages again while this peer is in the mesh")
    for wheel in wheels:
        if hash_of(SCRATCH / wheel["file"]) != wheel["sha256"]:
            name = f"{folder}/{wheel['sha256']}/{wheel['file']}"
            fail(f"'{name}' has changed since it was pinned", "remove it, and send the packages again")
    # A link such as /usr/bin/python3 leads to another version after an upgrade.
    run([os.path.realpath(sys.executable), "-I", "-m", "venv", "--without-pip", str(ENVIRONMENT)])
    if wheels:
        run([*install_command(), "--quiet", "--no-index", "--no-deps", *(str(SCRATCH / its["file"]) for its in wheels)])
    shutil.rmtree(SCRATCH)
    size = make_read_only()
    sync()
    Path("complete.json").write_text(json.dumps({"dir": str(ENVIRONMENT), "bytes": size}))


def hash_of(path: Path) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while piece := file.read(1 << 20):
            digest.update(piece)
    return digest.hexdigest()


def install_command() -> list[str]:
    """Neither uses a cache, so environments share no files."""
    python = str(ENVIRONMENT / "bin/python3")
    if uv := shutil.which("uv") or shutil.which("uv", path=sysconfig.get_path("scripts")):
        return [uv, "pip", "install", "--offline", "--no-config", "--no-cache", "--python", python]
    installed = importlib.util.find_spec("pip")
    pips = [Path(installed.origin).parent] if installed and installed.origin else []
    for folder in (Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled"), Path("/usr/share/python-wheels")):
        pips += [wheel / "pip" for wheel in folder.glob("pip-*.whl")]
    if not pips:
        fail(f"the peer has no uv, and {sys.executable} has no pip", "install one of them there")
    options = ["--ignore-installed", "--no-compile", "--no-cache-dir", "--disable-pip-version-check"]
    return [python, "-I", str(pips[0]), "install", *options]


def run(command: list[str]) -> None:
    variables = {**os.environ, "PIP_CONFIG_FILE": os.devnull}
    done = subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode:
        fail((done.stdout + done.stderr).decode(errors="replace").strip() or f"{command[0]}: code {done.returncode}")


def make_read_only() -> int:
    """Returns the bytes of all files. Folders stay writable, for the bytecode of modules."""
    size = 0
    for path in Path().rglob("*"):
        if path.is_file() and not path.is_symlink():
            found = path.stat()
            path.chmod(found.st_mode & ~0o222)
            size += found.st_size
    return size


def sync() -> None:
    """After a power loss, the marker must not be there without the files."""
    if not shutil.which("sync") or subprocess.call(["sync", "-f", "."], stderr=subprocess.DEVNULL):
        os.sync()


def fail(message: str, hint: str = "") -> NoReturn:
    if "No space left" in message:
        hint = "free space on the peer's disk; SHOAL_PACKAGES_MIB bounds what its environments take"
    elif "this platform" in message or "current platform" in message:
        hint = f"send the packages with SHOAL_PACKAGES_PLATFORM={platform_tag()}"
    sys.exit(f"{message}\nhint: {hint}" if hint else message)


def platform_tag() -> str:
    try:
        glibc = str(os.confstr("CS_GNU_LIBC_VERSION")).split()[1]
    except (OSError, ValueError, IndexError):
        other = sysconfig.get_platform().replace("linux", "musllinux_1_2")
        return other.replace("-", "_").replace(".", "_")
    return f"manylinux_{glibc.replace('.', '_')}_{os.uname().machine}"


if __name__ == "__main__":
    main()
