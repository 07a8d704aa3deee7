"""A mesh in three zones is upgraded under each placement rule, and then loses a zone."""

from __future__ import annotations

import signal

import pytest
from load import Load
from releases import NEW, Mesh, eventually

#: The number of objects. The two rules give different acceptors to most names.
NAMES = 48


@pytest.mark.parametrize("rule", ["legacy", "balanced"])
def test_nine_members_are_upgraded_and_then_lose_a_zone(mesh: Mesh, rule: str) -> None:
    mesh.zones = {number: "abc"[number // 3] for number in range(9)}
    mesh.form(9)
    mesh[0].run("placement", rule)
    texts = mesh.home / "texts"
    texts.mkdir()
    for n in range(NAMES):
        (texts / f"{n:02}.txt").write_text(f"{n}\n")
    mesh[0].run("put", f"{texts}/", "texts/")
    load = Load(mesh)
    with load.running():
        load.advance(2)

    def check(number: int) -> None:
        assert mesh[number].run("cat", "texts/*").split() == [str(n) for n in range(NAMES)]
        load.check(mesh[number])

    # The names of a legacy mesh move by themselves, under writes, while a member is killed.
    mesh[0].run("settings", "--repair-delay", "1h")
    mesh.stop(*range(9))
    for number in range(5):
        mesh.start(number, NEW)
    load.numbers = [0, 1, 2, 3]
    with load.running():
        for number in range(5, 9):
            mesh.start(number, NEW)
        mesh.stop(4, how=signal.SIGKILL)
        load.advance(2)
        mesh.start(4, NEW)
        eventually("the balanced rule", lambda: mesh.json(0, "placement")["in_force"])
    mesh.until_settled()
    assert mesh.json(0, "placement", "balanced")["zone_failures"] == 1
    check(4)

    with load.running():
        mesh.stop(6, 7, 8, how=signal.SIGKILL)
        load.advance(2)
    check(0)
