"""What peers of two releases do in the background: repair, garbage collection and connectors."""

from __future__ import annotations

import json
import os
import random
import struct
import subprocess
import time
from pathlib import Path

from harness.hook import web_hook
from load import Load
from mixed_mesh import NEW, OLD, MixedMesh, eventually

#: The time between two rounds of garbage collection. No option shortens it, so the peers' clocks are put ahead.
ROUND_SECONDS = 900


def test_each_release_restores_the_replicas_of_the_other(mesh: MixedMesh) -> None:
    mesh.form(OLD, NEW)
    objects = {f"files/{n}.bin": random.randbytes(100_000) for n in range(6)}
    for n, (name, content) in enumerate(objects.items()):
        mesh[n % 2].run("put", "-", name, stdin=content)
    for number, binary in enumerate([OLD, NEW]):
        mesh.stop(number)
        lost = mesh.chunks(number)
        assert len(lost) >= len(objects)
        for chunk in lost:
            chunk.unlink()
        mesh.start(number, binary)
        mesh.until_healthy(number)
        assert mesh.chunks(number) >= lost
    assert {name: mesh[0].output("cat", name) for name in objects} == objects


def test_both_releases_collect_garbage_and_nothing_else(mesh: MixedMesh) -> None:
    library, clock = mesh.owner.home / "clock.so", mesh.owner.home / "clock"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("clock.c"), "-ldl"], check=True)
    clock.write_bytes(bytes(8))
    mesh.owner = mesh.owner.given(LD_PRELOAD=str(library), CLOCK_AHEAD=str(clock))
    mesh.form(OLD, OLD, OLD)
    for n in range(2):
        mesh[0].run("put", "-", f"garbage/{n}.bin", stdin=random.randbytes(100_000))
    garbage = [chunk for number in mesh.peers for chunk in mesh.chunks(number)]
    assert len(garbage) >= 4

    load = Load(mesh)
    mesh.restart(1, NEW)
    with load.running():
        load.pass_every_peer()
    # Only `UNDROP` needs the files of a dropped table.
    mesh[1].sql("CREATE TABLE shop.dropped AS FROM range(10000); DROP TABLE shop.dropped")
    for n in range(2):
        mesh[n].run("rm", f"garbage/{n}.bin")

    with clock.open("r+b") as file:
        for rounds in range(1, 60):
            os.pwrite(file.fileno(), struct.pack("q", rounds * ROUND_SECONDS), 0)
            time.sleep(3)
            if not (garbage := [chunk for chunk in garbage if chunk.exists()]):
                break
    assert not garbage
    for number in (0, 1):
        mesh.until_healthy(number)
        load.check(mesh[number])
    mesh[1].sql("UNDROP TABLE shop.dropped")
    assert mesh[0].rows("SELECT sum(value) FROM shop.dropped") == [(sum(range(10000)),)]


def test_one_peer_runs_a_connector(mesh: MixedMesh) -> None:
    """Each release had a keeper of its own, and both sent every row."""
    with web_hook() as hook:
        # Longer than a keeper takes to see new rows.
        hook.delay_seconds = 2
        mesh.options += ["--allow-remote", hook.url]
        mesh.form(OLD, OLD, OLD)
        mesh[0].sql("CREATE SOURCE live.events (n BIGINT)")
        mesh[0].sql(f"CREATE SINK live.out FROM live.events WITH (connector = 'http', url = '{hook.url}/hook')")
        for number in range(3):
            mesh.restart(number, NEW)
            # Keepers agree within two seconds on who works. Until then a row may be sent twice.
            time.sleep(5)
            mesh[number].sql(f"INSERT INTO live.events VALUES ({number})")
            eventually("the delivery", lambda: mesh.json(0, "stat", "live/out")["behind_rows"] == 0)
        assert [row["n"] for _, _, body in hook.requests for row in json.loads(body)] == [0, 1, 2]
