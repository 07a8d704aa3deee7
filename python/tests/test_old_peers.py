"""A peer that is too old for this package is refused with one error."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

import shoal
from shoal._transport import release as _release

from .test_frozen_peers import serving


def status_with(mesh: shoal.Mesh, **member: str) -> bytes:
    status = mesh.status().details
    status["members"][-1].update(name="attic", **member)
    return json.dumps(status).encode()


def test_the_error_names_both_releases_and_the_step(mesh: shoal.Mesh) -> None:
    status = status_with(mesh, version="0.5.0")
    with serving(lambda _: status) as address, pytest.raises(shoal.Error) as caught:
        shoal.connect(address)
    assert f"attic runs Shoal 0.5.0, and this package ({_release.RELEASE})" in caught.value.message
    assert caught.value.hint.startswith("upgrade the peer")


@pytest.mark.parametrize(
    ("version", "state"), [("0.6.0", "alive"), ("0.10.0-rc.1", "alive"), ("", "alive"), ("0.5.0", "dead")]
)
def test_other_peers_are_accepted(mesh: shoal.Mesh, version: str, state: str) -> None:
    status = status_with(mesh, version=version, state=state)
    with serving(lambda _: status) as address:
        assert address in repr(shoal.connect(address))


def test_an_old_command_is_refused_too(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_release, "PEER_RELEASE_MIN", "99.0.0")
    with pytest.raises(shoal.Error, match="upgrade the command"):
        shoal.sql("SELECT 1")


def test_the_package_knows_its_release() -> None:
    manifest = (Path(__file__).parents[2] / "Cargo.toml").read_text()
    assert re.findall(r'^version = "(.+)"', manifest, re.MULTILINE)[0] == _release.RELEASE
