"""What the new release makes outlasts a time under the old one."""

from __future__ import annotations

import os
import sys
from dataclasses import replace
from pathlib import Path
from subprocess import CompletedProcess

from harness import Shoal
from mixed_mesh import NEW, OLD, MixedMesh

PYTHON = {
    "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    "PYTHONPATH": str(Path(__file__).parents[2] / "python/src"),
}

COUNT = """
import os, shoal

class Counter:
    def __init__(self):
        # Too large for a register, so garbage collection sees it.
        self.count, self.ballast = 0, os.urandom(200_000)

    def add(self):
        self.count += 1
        return self.count

print(shoal.connect().named_actor(Counter, "shop/counter").add().result())
"""


def count(at: Shoal) -> CompletedProcess[bytes]:
    return at.given(**PYTHON).attempt_program(sys.executable, "-c", COUNT)


def test_a_named_actor_outlasts_the_old_release(mesh: MixedMesh) -> None:
    mesh.owner = mesh.owner.given(**PYTHON)
    mesh.form(NEW, NEW, NEW)
    assert count(mesh[0]).stdout == b"1\n"
    mesh.restart(0, OLD)
    assert count(mesh[1]).stdout == b"2\n"
    assert count(mesh[0]).stdout == b"3\n"
    for number in (1, 2):
        mesh.restart(number, OLD)
    mesh[0].run("gc")
    mesh.restart(0, NEW)
    assert count(mesh[0]).stdout == b"4\n"


def test_tables_and_sources_of_the_new_release_are_read_by_the_old_one(mesh: MixedMesh) -> None:
    mesh.form(NEW, NEW)
    mesh[1].sql("""
        CREATE TABLE shop.hours AS SELECT TIME '10:00' AS opens;
        CREATE TABLE shop.stock AS SELECT 1 AS n;
        BEGIN; UPDATE shop.hours SET opens = '09:00'; UPDATE shop.stock SET n = 2; COMMIT;
        CREATE SOURCE live.events (a INT); INSERT INTO live.events VALUES (1);
        ALTER SOURCE live.events RENAME COLUMN a TO b
    """)
    mesh.restart(0, OLD)
    mesh[0].sql("INSERT INTO shop.hours VALUES ('11:00'); UPDATE shop.stock SET n = n + 1")
    joined = "SELECT opens::VARCHAR, n FROM shop.hours, shop.stock ORDER BY 1"
    assert mesh[0].rows(joined) == [("09:00:00", 3), ("11:00:00", 3)]
    assert mesh[1].rows(joined) == [("09:00:00", 3), ("11:00:00", 3)]
    assert mesh[0].rows("SELECT b FROM live.events") == [(1,)]
    assert mesh[1].rows("SELECT b FROM live.events") == [(1,)]


def test_a_new_peer_saves_a_mixed_mesh(mesh: MixedMesh) -> None:
    mesh.form(OLD, NEW)
    mesh[0].sql("CREATE TABLE shop.orders AS FROM range(100000)")
    backup = str(mesh.owner.home / "backup")
    replace(mesh[0], binary=NEW).run("backup", backup)
    mesh[1].run("backup", backup)
    mesh[1].run("restore", backup, "--only", "shop/orders", "--as", "shop/then")
    assert mesh[0].rows('SELECT sum(value) FROM shop."then"') == [(sum(range(100000)),)]
