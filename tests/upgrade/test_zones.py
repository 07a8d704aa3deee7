"""A mesh in three zones switches to balanced placement, and back."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from harness import is_settled
from load import Load
from mixed_mesh import NEW, OLD, MixedMesh, eventually

FILES = 24
ROWS = 600_000


def notices(mesh: MixedMesh, number: int) -> str:
    return "\n".join(mesh.json(number, "status")["notices"])


def test_nine_members_are_upgraded_and_switched_and_then_lose_a_zone(mesh: MixedMesh) -> None:
    home = mesh.owner.home
    mesh.zones = {number: "abc"[number // 3] for number in range(9)}
    mesh.form(*[OLD] * 9)
    words: Counter[str] = Counter()
    for file in range(FILES):
        text = [f"w{(n * n + file) % 97}" for n in range(20_000)]
        words.update(text)
        mesh[0].run("put", "-", f"texts/{file}.txt", stdin="".join(f"{word}\n" for word in text).encode())
    rows = "word\n" + "".join(f"w{n // 2:060}\n" for n in range(ROWS))
    mesh[0].run("put", "-", "large/words.csv", stdin=rows.encode())
    load = Load(mesh)

    with load.running(), ThreadPoolExecutor() as pool:
        for number in range(9):
            load.advance(1)
            mesh.restart(number, NEW)
        assert b"shoal placement balanced" in mesh[0].attempt("doctor").stdout
        assert mesh.json(0, "placement", "balanced")["zone_failures"] == 1
        load.advance(2)

        # The mappers fill all slots until the gate opens, so both jobs are unfinished when the zone fails.
        mapper = f"mktemp {home}/began-XXXXXX >&2; until [ -e {home}/open ]; do sleep 1; done; cat"
        counts = pool.submit(mesh[0].run, "run", "--input", "texts/", "--map", mapper, "--reduce", "uniq -c")
        eventually("the start of the mappers", lambda: counts.done() or len(list(home.glob("began-*"))) >= 18)
        query = "SELECT count(DISTINCT word) AS n FROM 'large/words.csv'"
        job = mesh[8].run("sql", "--detach", "--priority", "low", query).strip()
        assert mesh.json(0, "job", "show", job)["state"] != "done"
        for number in (6, 7, 8):
            mesh.kill(number)
        (home / "open").touch()

        assert {word: int(count) for count, word in map(str.split, counts.result().splitlines())} == words
        assert mesh[1].run("job", "result", job, "--format", "csv") == f"n\n{ROWS // 2}\n"
        load.advance(3)
    print(f"acknowledged: {dict(load.done)}; repeated: {len(load.repeated)}", *load.repeated, sep="\n")
    load.check(mesh[0])
    eventually("a layout without the zone", lambda: is_settled(mesh.peers[0], 6))
    mesh.until_healthy(0)
    load.check(mesh[5])


def test_the_old_release_is_refused_only_while_the_rules_differ(mesh: MixedMesh) -> None:
    mesh.zones = dict(enumerate("aabbccca"))
    mesh.form(NEW, NEW, NEW, NEW, NEW, OLD)
    mesh[5].run("put", "-", "files/a.txt", stdin=b"a\n")
    mesh.start(6, NEW)
    eventually("the seventh member", lambda: is_settled(mesh.peers[0], 7))
    assert "does not know balanced placement" in notices(mesh, 0)
    mesh.restart(5, NEW)
    eventually("the balanced rule", lambda: mesh.json(0, "placement")["in_force"])

    mesh.start(7, OLD)
    eventually("the refusal", lambda: "speaks protocol" in notices(mesh, 7) and "before 0.6.0" in notices(mesh, 0))
    assert mesh.json(7, "status")["layout"] is None

    mesh[0].run("placement", "legacy")
    eventually("the old peer's admission", lambda: all(is_settled(it, 8) for it in mesh.peers.values()))
    mesh.restart(1, OLD)
    assert [mesh[number].run("cat", "files/a.txt") for number in (1, 7)] == ["a\n"] * 2
