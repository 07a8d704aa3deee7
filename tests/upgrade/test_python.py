"""Python code that the old package has stored runs without a client, and can be replaced."""

from __future__ import annotations

from releases import Mesh, eventually, run_python

#: The code of the actors, in an edition.
ACTORS = """
import os

EDITION = {edition}

class Ledger:
    def __init__(self):
        # Too large for a register, so garbage collection sees it.
        self.entries, self.ballast = [], os.urandom(200_000)

    def post(self, entry):
        if entry == "too early" and EDITION == 1:
            raise ValueError("the books are closed")
        self.entries.append((entry, EDITION))
        shoal.this_actor().sql("INSERT INTO shop.entries VALUES ($1)", params=[entry])

    def read(self):
        return sorted(self.entries), len(self.ballast)

class Timer:
    def __init__(self, ledger, entry):
        self.ledger, self.entry = ledger, entry

    def ring_once(self):
        self.gate = None
        shoal.this_actor().set_alarm(0)

    def ring_until(self, gate):
        self.gate = gate
        shoal.this_actor().repeat_alarm(1)

    def alarm(self):
        if self.gate is None or os.path.exists(self.gate):
            shoal.this_actor().cancel_alarm()
            self.ledger.post(self.entry)

    def post(self, entry):
        self.ledger.post(entry)
        return EDITION
"""


def test_actors_ring_and_use_their_stored_handles_and_take_new_code(mesh: Mesh) -> None:
    mesh.form()
    gate = mesh.home / "open"
    mesh[0].sql("CREATE TABLE shop.entries (entry VARCHAR)")
    mesh[0].run("actor", "pause", "shop/paused/")
    before = f"""
ledger = mesh.named_actor(Ledger, "shop/ledger")
ledger.post("first").result()
paused = mesh.named_actor(Timer, "shop/paused/timer", args=[ledger, "single alarm"])
paused.ring_once().result()
paused.post("unsent").result()
repeating = mesh.named_actor(Timer, "shop/timer", args=[ledger, "repeating alarm"])
repeating.ring_until({str(gate)!r}).result()
repeating.post("too early").result()
"""
    run_python(mesh[0], ACTORS.format(edition=1) + before)
    eventually("the dead letter", lambda: mesh.actor("shop/ledger")["dead_letters"] == 1)
    mesh.until_rows(0, "FROM shop.entries", 1)

    mesh.upgrade()
    mesh[0].run("gc")
    gate.touch()
    mesh.until_rows(0, "FROM shop.entries", 2)
    mesh[1].run("actor", "resume", "shop/paused/")
    mesh.until_rows(0, "FROM shop.entries", 4)

    # The new package opens the actors with the same code, and then with edited code.
    unchanged = """
print(mesh.named_actor(Timer, "shop/timer").post("old code").result())
while len(mesh.named_actor(Ledger, "shop/ledger").read().result()[0]) < 5:
    pass
"""
    edited = """
mesh.replace_actor_code(Ledger, "shop/")
print(mesh.named_actor(Timer, "shop/timer").post("new code").result())
mesh.retry_dead_letters("shop/ledger")
"""
    assert run_python(mesh[2], ACTORS.format(edition=1) + unchanged).split() == ["1"]
    assert run_python(mesh[2], ACTORS.format(edition=2) + edited).split() == ["2"]
    mesh.until_rows(0, "FROM shop.entries", 7)

    editions = dict.fromkeys(["first", "repeating alarm", "single alarm", "unsent", "old code"], 1)
    editions |= {"new code": 2, "too early": 2}
    read = 'print(mesh.named_actor(Ledger, "shop/ledger").read().result())'
    assert run_python(mesh[0], ACTORS.format(edition=2) + read).strip() == str((sorted(editions.items()), 200_000))
    assert mesh[0].rows("FROM shop.entries ORDER BY entry") == [(entry,) for entry in sorted(editions)]
    assert [mesh.actor(name)["dead_letters"] for name in ("shop/ledger", "shop/timer", "shop/paused/timer")] == [0] * 3


def test_stored_functions_answer_and_take_new_code(mesh: Mesh) -> None:
    def store(step: int) -> None:
        mesh[0].sql(f"""CREATE OR REPLACE FUNCTION shop.written(n BIGINT) RETURNS BIGINT LANGUAGE python
            AS $$ return n + {step} $$""")
        script = f"""
class Adder:
    def __init__(self, step):
        self.step = step

    def __call__(self, numbers):
        return [n + self.step for n in numbers.to_pylist()]

types = dict(parameters=["BIGINT"], returns="BIGINT", replace=True)
mesh.register(lambda n: n + {step}, "shop.pickled", **types)
mesh.register(Adder, "shop.batched", args=[{step}], style="arrow", **types)
"""
        run_python(mesh[0], script)

    mesh.form()
    store(1)
    mesh[0].sql("CREATE VIEW shop.sums AS SELECT shop.written(10) a, shop.pickled(20) b, shop.batched(30) c")
    mesh.upgrade()
    assert mesh[1].rows("FROM shop.sums") == [(11, 21, 31)]
    store(2)
    assert mesh[1].rows("FROM shop.sums") == [(12, 22, 32)]
