"""A shipped Rust actor waits for a rebuilt program, since peers do not run the executables of another release."""

from __future__ import annotations

import time

from releases import Mesh, eventually

#: How long the peers get to do harm: longer than several of their attempts at an alarm and at a delivery.
OBSERVED_SECONDS = 20


def test_an_actor_keeps_its_state_alarm_and_messages_until_a_rebuilt_program_calls_it(mesh: Mesh) -> None:
    def pending_work() -> list[list[object]]:
        actors = [mesh.actor(name) for name in ("shop/sender", "shop/receiver")]
        return [[actor[key] for key in ("state_bytes", "alarm_ms", "unsent", "dead_letters")] for actor in actors]

    mesh.form()
    old = mesh[0].run("--version").split()[1]
    # The pause keeps the alarm due and the messages unsent.
    mesh[0].run("actor", "pause", "shop/sender")
    mesh.run_program(
        "add shop/sender first",
        "add shop/receiver first",
        "forward shop/sender shop/receiver one",
        "forward shop/sender shop/receiver two",
        "alarm shop/sender 0",
    )
    before = pending_work()
    assert mesh.actor("shop/sender")["unsent"] == 2 and mesh.actor("shop/sender")["alarm_ms"]

    mesh.upgrade()
    new = mesh[0].run("--version").split()[1]
    mesh[0].run("actor", "resume", "shop/sender")
    mesh[0].run("gc")
    time.sleep(OBSERVED_SECONDS)
    assert pending_work() == before

    answers = mesh.run_program("add shop/receiver second", "add shop/sender second")
    assert [answer.split()[0] for answer in answers] == [f"first@{old}"] * 2
    eventually("the alarm and the delivery", lambda: pending_work()[0][1:3] == [None, 0])
    sender, receiver = (answer.split() for answer in mesh.run_program("read shop/sender", "read shop/receiver"))
    assert sorted(sender) == [f"alarm@{new}", f"first@{old}", f"second@{new}"]
    assert [entry for entry in receiver if entry != f"second@{new}"] == [f"first@{old}", f"one@{new}", f"two@{new}"]
    assert len(receiver) == 4
    assert [work[3] for work in pending_work()] == [0, 0]
