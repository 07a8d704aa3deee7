"""A mesh of three peers, and a folder without any. `SHOAL` names the command."""

from __future__ import annotations

import importlib
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import shoal
from shoal._transport.process import command

#: How long anything may take before a test gives up on it, in seconds.
PATIENCE_SECONDS = 60.0

#: Writes files, given by their names and texts.
Write = Callable[[dict[str, str]], None]

# Tests repeat queries to see them computed again, as after a death.
os.environ["SHOAL_ANSWER_CACHE"] = "0"

# Tests press Ctrl-C, which a shell's background job ignores.
signal.signal(signal.SIGINT, signal.default_int_handler)


class LocalMesh:
    """Peers on this machine, which end with it."""

    def __init__(self, peers: int, *options: str) -> None:
        # The shell tells the gateways, and goes on until its input ends.
        told = 'echo "$SHOAL_DEV_PEERS"; cat'
        self.process = subprocess.Popen(
            [command(), "dev", "-n", str(peers), *options, "--", "sh", "-c", told],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self.process.stdout is not None
        self.gateways = self.process.stdout.readline().decode().strip().split(",")
        assert len(self.gateways) == peers and all(self.gateways)

    def end(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()
        self.process.wait(PATIENCE_SECONDS)


@pytest.fixture(autouse=True)
def _alone(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """No test finds a peer that somebody else runs on this machine."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path_factory.mktemp("no-peer")))
    monkeypatch.setenv("SHOAL_LOGIN_FILE", str(tmp_path_factory.mktemp("no-login") / "login.json"))
    for variable in ("SHOAL_DIR", "SHOAL_PEER", "SHOAL_KEY", "SHOAL_CA_FILE"):
        monkeypatch.delenv(variable, raising=False)


@pytest.fixture(scope="module")
def local_mesh() -> Iterator[LocalMesh]:
    mesh = LocalMesh(3)
    yield mesh
    mesh.end()


@pytest.fixture
def mesh(local_mesh: LocalMesh) -> shoal.Mesh:
    found = shoal.connect(local_mesh.gateways[0])
    assert isinstance(found, shoal.Mesh)
    return found


@pytest.fixture(scope="session")
def peers() -> Iterator[LocalMesh]:
    """Three peers that run functions, for all tests."""
    mesh = LocalMesh(3, "--allow-exec")
    yield mesh
    mesh.end()


@pytest.fixture
def workers(peers: LocalMesh) -> shoal.Mesh:
    found = shoal.connect(peers.gateways[0], python=sys.executable)
    assert isinstance(found, shoal.Mesh)
    return found


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty folder, in which the test runs."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def write(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Write]:
    """Writes modules where only this program finds them."""
    names = set()

    def write(files: dict[str, str]) -> None:
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
            names.add(name.partition("/")[0].removesuffix(".py"))
        importlib.invalidate_caches()

    monkeypatch.syspath_prepend(str(folder))
    yield write
    for name in [name for name in sys.modules if name.partition(".")[0] in names]:
        del sys.modules[name]


def need(tool: str) -> str:
    """The path of a program. Without it the test is skipped, or fails in CI."""
    __tracebackhide__ = True
    found = shutil.which(tool)
    if found is None:
        if os.environ.get("CI"):
            pytest.fail(f"{tool} is not installed, and CI may not skip a test")
        pytest.skip(f"{tool} is not installed")
    return found


def wait(what: str, look: Callable[[], Any | None]) -> Any:
    """Waits until `look` gives something."""
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        found = look()
        if found:
            return found
        time.sleep(0.02)
    raise AssertionError(f"{what} did not happen")


def in_turn(mesh: shoal.Mesh, function: Callable[..., Any], *args: Any, times: int = 20) -> list[Any]:
    """The results of so many calls that processes make one behind the other."""
    # Once it is known to be quick, its calls share a task.
    first = mesh.submit(function, *args).result(PATIENCE_SECONDS)
    return [first, *(its.result(PATIENCE_SECONDS) for its in [mesh.submit(function, *args) for _ in range(times - 1)])]


def run_python(program: str, **environment: str) -> subprocess.Popen[str]:
    """Another program that uses the package."""
    return subprocess.Popen(
        [sys.executable, "-c", program],
        env={**os.environ, **environment},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
