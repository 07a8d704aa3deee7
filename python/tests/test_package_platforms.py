"""Wheels are chosen for the platforms of the peers."""

from __future__ import annotations

import json
import platform
from pathlib import Path

import pytest

import shoal
from shoal._calls.pinning import PinningError, pin

from .test_packages import index, run  # noqa: F401, the fixture
from .wheels import write_project, write_wheel

HERE = {"os": "linux", "arch": platform.machine(), "glibc": platform.libc_ver()[1]}
OTHER = {"os": "linux", "arch": "s390x", "glibc": "2.28"}
HERE_TAG = f"manylinux_2_17_{platform.machine()}"
OTHER_TAG = "manylinux2014_s390x"
INDEX = Path("index")


def pinned(wanted: str, *peers: dict[str, str]) -> list[str]:
    return sorted(Path(file).stem.replace("-py3-none", "") for file in pin([wanted], peers=peers)[1][:-1])


def test_each_peer_reports_its_platform(workers: shoal.Mesh) -> None:
    assert workers._peer_platforms() == [HERE] * 3


def test_a_mixed_mesh_gets_one_version_and_each_peer_installs_its_own_wheels() -> None:
    for version, tag in [("1", HERE_TAG), ("1", OTHER_TAG), ("2", OTHER_TAG)]:
        write_wheel(INDEX, "native", version, requires="krill; platform_machine == 's390x'", platform=tag)
    cache, files = pin(["native"], peers=[OTHER, HERE])
    wheels = json.loads((cache / files[-1]).read_bytes())["wheels"]
    assert {wheel["file"]: wheel["platforms"] for wheel in wheels} == {
        "krill-3.0-py3-none-any.whl": ["linux-s390x"],
        f"native-1-py3-none-{OTHER_TAG}.whl": ["linux-s390x"],
        f"native-1-py3-none-{HERE_TAG}.whl": [f"linux-{HERE['arch']}"],
    }
    assert run(str(cache / files[-1]), "native; ! command -v krill") == "native 1"


@pytest.mark.slow
def test_a_platform_without_wheels_is_left_out_and_its_peers_say_so(capsys: pytest.CaptureFixture[str]) -> None:
    write_wheel(INDEX, "native", "1", platform=OTHER_TAG)
    cache, files = pin(["native"], peers=[OTHER, HERE])
    assert f"{HERE['arch']} get no tasks" in capsys.readouterr().err
    assert "not pinned for" in run(str(cache / files[-1]), "native", code=1)
    with pytest.raises(PinningError, match="for manylinux_2_28_riscv64"):
        pinned("native", {**OTHER, "arch": "riscv64"})


@pytest.mark.slow
def test_wheels_suit_the_oldest_glibc() -> None:
    newer = f"manylinux_2_24_{HERE['arch']}"
    for tag in (HERE_TAG, newer):
        write_wheel(INDEX, "native", "1", platform=tag)
    assert pinned("native", HERE) == [f"native-1-{newer}"]
    assert pinned("native", HERE, {**HERE, "glibc": "2.17"}) == [f"native-1-{HERE_TAG}"]


@pytest.mark.slow
def test_a_project_in_pure_python_is_built_here_for_another_platform(folder: Path) -> None:
    write_project(folder / "krill", "0.1")
    assert pinned("./krill", OTHER) == ["krill-0.1-any"]
