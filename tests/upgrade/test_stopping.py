"""Nothing is lost, however the peers stop and whenever they return."""

from __future__ import annotations

import hashlib
import signal

import pytest
from load import Load, content
from releases import NEW, Mesh


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_every_acknowledged_write_is_there_once(mesh: Mesh, how: signal.Signals) -> None:
    mesh.form()
    # Only `UNDROP` needs the files of a dropped table.
    mesh[0].sql("CREATE TABLE shop.dropped AS FROM range(10000); DROP TABLE shop.dropped")
    large = content(1) * 400
    mesh[0].run("put", "-", "large/a.bin", stdin=large)
    assert mesh.json(0, "stat", "large/a.bin")["chunks"] > 1
    load = Load(mesh)
    with load.running():
        load.advance(4)
        mesh.upgrade(how)
        load.advance(4)

    mesh[0].run("gc")
    for number in mesh.peers:
        load.check(mesh[number])
    assert hashlib.md5(mesh[2].output("cat", "large/a.bin")).digest() == hashlib.md5(large).digest()
    mesh[1].sql("UNDROP TABLE shop.dropped")
    assert mesh[0].rows("SELECT sum(value) FROM shop.dropped") == [(sum(range(10000)),)]


def test_a_member_returns_after_the_others_have_run_the_new_release(mesh: Mesh) -> None:
    mesh.form()
    for name in ("kept", "replaced", "removed"):
        mesh[2].run("put", "-", f"late/{name}.bin", stdin=content(1))
    load = Load(mesh)
    with load.running():
        load.advance(3)

    mesh.stop(0, 1, 2)
    for number in (0, 1):
        mesh.start(number, NEW)
    load.numbers = [0, 1]
    with load.running():
        load.advance(4)
    mesh[0].run("put", "-", "late/replaced.bin", stdin=content(3))
    mesh[0].run("rm", "late/removed.bin")

    mesh.start(2, NEW)
    mesh.until_settled()
    mesh[2].run("gc")
    # Every quorum now includes the late member.
    mesh.stop(0)
    load.check(mesh[2])
    assert mesh[2].run("ls", "late/").split() == ["late/kept.bin", "late/replaced.bin"]
    assert [mesh[2].output("cat", f"late/{name}.bin") for name in ("kept", "replaced")] == [content(1), content(3)]
