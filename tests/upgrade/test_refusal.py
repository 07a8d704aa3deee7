"""A peer of the new release is refused while the others run the old one, and names the step."""

from __future__ import annotations

import pytest
from harness import Shoal, free_port
from load import Load
from releases import NEW, Mesh, eventually

STEP = "stop all peers"


def until_refused(mesh: Mesh, number: int) -> None:
    def status() -> str:
        done = mesh[number].attempt("status")
        return (done.stdout + done.stderr).decode()

    eventually("the step in the log", lambda: STEP in mesh.peers[number].log())
    eventually("the step in the status", lambda: STEP in status())
    assert mesh[number].attempt("put", "-", "refused/a.txt", stdin=b"a\n").returncode != 0


def members(mesh: Mesh, number: int) -> object:
    layout = mesh.json(number, "status")["layout"]
    return layout and layout["members"]


def test_a_member_that_is_upgraded_alone_waits_for_the_others(mesh: Mesh) -> None:
    mesh.form()
    load, before = Load(mesh), members(mesh, 0)
    with load.running():
        load.advance(3)

    # The founder is the member most likely to go on alone.
    mesh.stop(0)
    mesh.start(0, NEW)
    load.numbers = [1, 2]
    until_refused(mesh, 0)
    with load.running():
        load.advance(3)
    assert members(mesh, 0) == before

    # The refused member keeps running.
    mesh.stop(1, 2)
    for number in (1, 2):
        mesh.start(number, NEW)
    mesh.until_settled()
    for number in mesh.peers:
        load.check(mesh[number])


@pytest.mark.parametrize("option", ["--join", "--invite"])
def test_an_added_peer_founds_no_mesh_and_joins_after_the_upgrade(mesh: Mesh, option: str) -> None:
    mesh.form()
    load, before = Load(mesh), members(mesh, 0)
    invite = mesh.home / "invite"
    invite.write_text(mesh.invite())
    mesh.start(3, NEW, option, mesh.addresses[0] if option == "--join" else str(invite))
    until_refused(mesh, 3)
    with load.running():
        load.advance(3)
    assert members(mesh, 3) is None
    assert members(mesh, 0) == before

    mesh.stop(0, 1, 2)
    for number in (0, 1, 2):
        mesh.start(number, NEW)
    mesh.until_settled()
    for number in (0, 3):
        load.check(mesh[number])


def test_a_start_in_the_background_with_an_invite_fails_and_names_the_step(mesh: Mesh) -> None:
    mesh.form(1)
    added = NEW.command_line(Shoal(mesh.home, {"SHOAL_DIR": str(mesh.home / "added")}))
    ports = ("--listen", "127.0.0.1:0", "--gateway", f"127.0.0.1:{free_port()}")
    try:
        done = added.attempt("up", "-d", "--no-mdns", *ports, "--invite", "-", stdin=mesh.invite().encode())
    finally:
        added.attempt("down")
    assert done.returncode != 0 and STEP in done.stderr.decode(), done
