"""The manual's steps, under load."""

from __future__ import annotations

import pytest
from load import Load
from mixed_mesh import NEW, OLD, MixedMesh

UP = [(0, NEW), (1, NEW), (2, NEW)]
BACK = [(0, OLD), (1, OLD), (2, OLD)]


@pytest.mark.parametrize("steps", [UP, UP + BACK], ids=["upgrade", "and_back"])
def test_every_acknowledged_write_is_there_once(mesh: MixedMesh, steps: list[tuple[int, str]]) -> None:
    mesh.form(OLD, OLD, OLD)
    load = Load(mesh)
    with load.running():
        load.pass_every_peer()
        for number, binary in steps:
            mesh.restart(number, binary)
            load.pass_every_peer()
    print(f"acknowledged: {dict(load.done)}; repeated: {len(load.repeated)}", *load.repeated, sep="\n")
    # What a client does that has lost its answer. The first insert was made before the upgrade.
    load.insert(0)
    for number in mesh.peers:
        load.check(mesh[number])
    mesh.until_healthy(0)


def test_a_new_guest_writes_and_reads_beside_old_members(mesh: MixedMesh) -> None:
    mesh.form(OLD, OLD, OLD)
    load, layout = Load(mesh), mesh.json(0, "status")["layout"]
    mesh.start(3, NEW, "--guest")
    mesh.until_healthy(3)
    with load.running():
        load.pass_every_peer()
    load.check(mesh[3])
    assert not mesh.chunks(3)
    mesh.kill(3)
    load.check(mesh[0])
    mesh.until_healthy(0)
    assert mesh.json(0, "status")["layout"] == layout
