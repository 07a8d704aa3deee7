"""Clients of both releases, at peers of both."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from mixed_mesh import NEW, OLD, MixedMesh, release_of

EVERYDAY = """
status
health
put a.csv files/a.csv
append a.csv files/a.csv
cp files/a.csv files/b.csv
mv files/b.csv files/c.csv
ls files/
du
stat files/c.csv
get files/c.csv c.csv
bucket ls
ls --versions files/
run --input files/c.csv --map cat
sql 'CREATE TABLE shop.t AS FROM "files/c.csv"; UPDATE shop.t SET n = 2; OPTIMIZE shop.t; SHOW TABLES; DROP TABLE shop.t'
rm files/a.csv files/c.csv
streams
job ls
key ls
"""


def test_everyday_commands_work(mesh: MixedMesh) -> None:
    mesh.form(OLD, NEW)
    mesh[1].run("bucket", "set", "files", "--history", "1d")
    for client in mesh.clients():
        (client.home / "a.csv").write_text("n,word\n1,a\n")
        (client.home / "c.csv").unlink(missing_ok=True)
        mesh.until_healthy(0)
        for command in EVERYDAY.strip().splitlines():
            client.run(*shlex.split(command))
        assert (client.home / "c.csv").read_text() == "n,word\n1,a\n1,a\n"


def test_a_key_has_its_rights_and_its_end_at_every_peer(mesh: MixedMesh) -> None:
    mesh.form(OLD, NEW)
    for bucket in ("open", "closed"):
        mesh[0].run("put", "-", f"{bucket}/a.txt", stdin=b"a\n")
    for maker, remover in [(0, 1), (1, 0)]:
        key = mesh.json(maker, "key", "new", "reader", "--bucket", "open", "--read-only")["token"]
        readers = [client.given(SHOAL_KEY=key) for client in mesh.clients()]
        for reader in readers:
            assert reader.run("cat", "open/a.txt") == "a\n"
            assert reader.attempt("cat", "closed/a.txt").returncode == 1
            assert reader.attempt("rm", "open/a.txt").returncode == 1
        replace(mesh[remover], binary=mesh[maker].binary).run("key", "rm", "reader")
        assert [reader.attempt("cat", "open/a.txt").returncode for reader in readers] == [1] * len(readers)


def test_what_needs_the_new_release_is_refused_until_all_run_it(mesh: MixedMesh) -> None:
    mesh.form(OLD, NEW)
    mesh[0].run("put", "-", "files/a.txt", stdin=b"a\n")
    # Each command, with the release that all peers need for it. A source needs them to run the same one.
    commands = [
        (["gc"], (0, 4, 0)),
        (["settings", "--repair-delay", "1h"], (0, 4, 0)),
        (["bucket", "set", "files", "--quota", "1GiB"], (0, 4, 0)),
        (["placement", "balanced"], (0, 6, 0)),
        (["sql", "CREATE SOURCE live.events (n BIGINT)"], release_of(NEW)),
    ]
    for command, needed in commands:
        for number in mesh.peers:
            done = replace(mesh[number], binary=NEW).attempt(*command)
            if needed <= release_of(OLD):
                assert done.returncode == 0, done
            else:
                assert done.returncode == 1 and re.search(b"hint: .*(upgrade|update)", done.stderr), done
    mesh.restart(0, NEW)
    for command, _ in commands:
        mesh[0].run(*command)
