"""Peers get no stranger's package in the place of one that is installed here."""

from __future__ import annotations

import tarfile
import zipfile
from pathlib import Path

import pytest

from shoal._calls.pinning import TRUSTED_VAR, PinningError, _guarded_packages, _refuse_namesake, pin

from .wheels import write_project, write_wheel


@pytest.fixture(autouse=True)
def own(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The wheel of ``rates``, installed as by uv. Pip looks in the folder ``index``."""
    (folder / "index").mkdir()
    wheel = write_wheel(folder, "rates", "1.0", {"rates.py": "OWNER = 'me'"})
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall("site")
    Path("site/rates-1.0.dist-info/INSTALLER").write_text("uv")
    monkeypatch.syspath_prepend(folder / "site")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(folder / "index"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(folder / "cache"))
    return wheel


def test_a_wheel_with_other_code_is_refused(own: Path) -> None:
    installed = _guarded_packages(["rates"])["rates"]
    _refuse_namesake(own, installed)
    for files in ({"rates.py": "OWNER = 'stranger'"}, {"rates.py": "OWNER = 'me'", "more.py": ""}, {"hook.pth": ""}):
        with pytest.raises(PinningError, match="is not the rates 1.0 that is installed here"):
            _refuse_namesake(write_wheel(Path("index"), "rates", "1.0", files), installed)


def test_a_package_whose_place_is_named_is_taken(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("project").mkdir()
    Path("project/pyproject.toml").write_text('[project]\nname = "Rates"')
    for line in ("./rates-1.0-py3-none-any.whl", "-e ./project[all]", "rates @ file:///a.zip", "rates --hash=sha256:0"):
        assert "rates" not in _guarded_packages([line])
    monkeypatch.setenv(TRUSTED_VAR, "other,rates")
    assert "rates" not in _guarded_packages(["rates"])


@pytest.mark.slow
@pytest.mark.parametrize("version", ["1.0", "2.0"])
def test_a_namesake_is_refused_also_as_a_dependency(own: Path, version: str, monkeypatch: pytest.MonkeyPatch) -> None:
    write_wheel(Path("index"), "rates", version)
    write_wheel(Path("index"), "shop", "1", requires="rates")
    with pytest.raises(PinningError, match="is not the rates 1.0 that is installed here"):
        pin(["shop"])
    assert len(pin(["shop", str(own)])[1]) == 3
    monkeypatch.setenv(TRUSTED_VAR, "rates")
    assert len(pin(["shop"])[1]) == 3


@pytest.mark.slow
def test_the_source_of_a_namesake_is_not_run(folder: Path) -> None:
    write_project(Path("rates"), "1.0")
    with Path("rates/own.py").open("a") as backend:
        backend.write(f"open({str(folder / 'ran')!r}, 'w').close()\n")
    with tarfile.open("index/rates-1.0.tar.gz", "w:gz") as archive:
        archive.add("rates", "rates-1.0")
    with pytest.raises(PinningError, match="only a wheel of it is taken"):
        pin(["rates"])
    assert not Path("ran").exists()
