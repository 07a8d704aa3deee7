"""These tests run in a Python for Windows, against the Linux peers that SHOAL_PEER names: `.ci/platforms python`."""

import sys
from pathlib import Path

import pytest
import shoal


@pytest.fixture(scope="session")
def mesh() -> shoal.Mesh:
    found = shoal.connect()
    assert (sys.platform, found.submit(lambda: sys.platform).result()) == ("win32", "linux")
    return found


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
