"""A wrong clock misleads neither the commands on its machine nor the clients of the mesh's certificate authority."""

from __future__ import annotations

import json
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

import shoal

from .conftest import wait
from .secure_mesh import attempt, run, start_peer

SKEW_DAYS = 400


def skewed(folder: Path, days: int) -> dict[str, str]:
    """The environment of a process whose clock is so many days ahead."""
    source = Path(__file__).parents[2] / "tests/skewed_clock.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "libclock.so", source], check=True)
    (folder / "skew").symlink_to(str(days))
    return {"LD_PRELOAD": str(folder / "libclock.so"), "SKEW_LINK": str(folder / "skew")}


@pytest.mark.parametrize("days", [SKEW_DAYS, -SKEW_DAYS])
def test_commands_go_by_the_mesh_time(tmp_path: Path, days: int) -> None:
    now = datetime.now(UTC)
    with start_peer(tmp_path / "peer", "--new", "--https", "127.0.0.1:0") as peer:
        wrong = {**skewed(tmp_path, days), "SHOAL_PEER": peer.gateway}
        peer.run("put", "-", "logs/fresh", stdin="a line")
        assert run("find", "logs/", "--older", "30d", **wrong) == ""
        assert run("find", "logs/", "--newer", "30d", **wrong) == "logs/fresh"

        last_day = f"{now + timedelta(days=10):%Y-%m-%d}"
        run("key", "new", "guest", "--expires", f"{last_day} 12:00", **wrong)
        assert last_day in run("key", "ls", **wrong)

        snapshot = json.loads(run("backup", str(tmp_path / "backup"), "--json", **wrong))["snapshot"]
        assert snapshot[:10] in {f"{moment:%Y-%m-%d}" for moment in (now, datetime.now(UTC))}


def test_an_authority_made_under_a_wrong_clock_is_trusted(tmp_path: Path) -> None:
    options = ["--https", "127.0.0.1:0"]
    with start_peer(tmp_path / "ahead", "--new", *options, **skewed(tmp_path, SKEW_DAYS)) as ahead:
        key = ahead.new_key("ada")
        pin = ahead.run("cert", "--pin")
        with start_peer(tmp_path / "right", "--join", ahead.listen, *options) as right:
            wait("the authority", lambda: attempt("cert", "--pin", SHOAL_PEER=right.gateway).stdout.strip() == pin)
            assert isinstance(shoal.connect(right.https, key=key, pin=pin), shoal.Mesh)
