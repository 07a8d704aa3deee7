"""The client's Windows code, as far as Linux can run it. `.ci/platforms python` runs all of it under Wine."""

from __future__ import annotations

import io
import ntpath
import os
import pickle
import sys
from pathlib import Path, PurePosixPath, PureWindowsPath

import pytest

import shoal
from shoal._windows.imported_names import imported_names
from shoal._windows.unpickling import loads

from .conftest import PATIENCE_SECONDS, LocalMesh, run_python

WITHOUT_UNIX = """
import os, select, signal, sys
import asyncio, cloudpickle, concurrent.futures.thread, pyarrow, ssl, subprocess, sysconfig, uuid, zipfile
sysconfig.get_paths()
del os.register_at_fork, os.environb, os.fork, select.poll, signal.SIGKILL
sys.modules.update(fcntl=None, pwd=None, termios=None, resource=None)
sys.platform = "win32"
import ntpath, shoal

class Caller:
    def call(self, function):
        return function("a", "b")

mesh = shoal.connect(python=sys.executable)
print(mesh.submit(ntpath.join, "a", "b").result())
for actor in (mesh.actor(Caller), mesh.named_actor(Caller, "windows/caller")):
    print(actor.call(ntpath.join).result())
print("signal 9" in str(mesh.submit(lambda: os.kill(os.getpid(), 9)).exception()))
"""


@pytest.fixture
def _as_on_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in ("_pickling.packing", "_pickling.function"):
        monkeypatch.setattr(f"shoal.{module}.ON_WINDOWS", True)
    # Linux cannot create a WindowsPath.
    monkeypatch.setattr("shoal._windows.pickling.WindowsPath", PureWindowsPath)


def test_functions_and_actors_need_nothing_that_only_unix_has(peers: LocalMesh) -> None:
    output, errors = run_python(WITHOUT_UNIX, SHOAL_PEER=peers.gateways[0]).communicate(timeout=PATIENCE_SECONDS)
    assert output.split() == ["a/b", "a/b", "a/b", "True"], errors


@pytest.mark.usefixtures("_as_on_windows")
def test_paths_are_translated_refused_or_warned_of(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "linesep", "\r\n")
    from os import linesep

    path = ntpath
    call = workers.submit(
        lambda it: (str(it), path.join("a", "b"), ntpath.join("a", "b"), linesep), PureWindowsPath("a/b")
    )
    assert call.result(PATIENCE_SECONDS) == ("a/b", "a/b", "a\\b", "\n")
    with pytest.raises(shoal.Error, match="Windows drive"):
        workers.submit(str, PureWindowsPath("C:/a"))
    with pytest.warns(UserWarning, match="Windows path"):
        assert workers.submit(str, "a\\b").result(PATIENCE_SECONDS) == "a\\b"


def test_a_returned_path_is_native_only_if_windows_reads_it_alike() -> None:
    for name, is_native in {"a/b": True, ".": True, "/a": False, "a\\b": False, "c:d": False}.items():
        loaded = loads(pickle.dumps(Path(name)))
        assert (loaded, isinstance(loaded, Path)) == (PurePosixPath(name), is_native)


def test_returned_paths_that_differ_in_case_stay_distinct() -> None:
    loaded = loads(pickle.dumps([Path("A"), Path("a"), Path("A")]))
    assert [(str(path), isinstance(path, Path)) for path in loaded] == [("A", True), ("a", False), ("A", True)]


def test_the_cells_of_a_notebook_tell_which_names_come_from_os() -> None:
    cells = ["from os import sep, name as system", "not Python at all", "import ntpath as nt\nsep = ';'"]
    assert imported_names({"_ih": cells}) == {"system": "os:name", "nt": "ntpath:"}


def test_a_table_prints_in_an_encoding_without_box_drawing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), "cp1252"))
    assert "| ä\\u2192 |" in str(shoal.sql("SELECT 'ä→' AS s"))
