"""Clients of the old release work at upgraded peers, or are told to upgrade."""

from __future__ import annotations

import re
import shlex
import sys
from subprocess import CompletedProcess

from releases import OLD, Mesh

#: Each command, and a part of what it prints if it works. None depends on an earlier one.
COMMANDS = {
    "status": "peer-1",
    "health": "",
    "doctor --json": "",
    "placement": "balanced",
    "settings": "",
    "put a.csv files/put.csv": "",
    "append a.csv files/appended.csv": "",
    "cp files/a.csv files/copy.csv": "",
    "mv files/moved.csv files/there.csv": "",
    "rm files/removed.csv": "",
    "cat files/a.csv": "1,a",
    "get files/a.csv -": "1,a",
    "ls files/": "files/a.csv",
    "ls --versions files/": "files/a.csv",
    "du": "files",
    "stat files/a.csv": "files/a.csv",
    "bucket ls": "files",
    "bucket set other --quota 1GiB": "",
    "run --input files/a.csv --map 'tr a-z A-Z'": "1,A",
    "sql 'SELECT n + 41 FROM \"files/a.csv\"'": "42",
    "sql 'BEGIN; INSERT INTO shop.t VALUES (41); UPDATE shop.t SET n = n + 1; COMMIT; FROM shop.t'": "42",
    "sql --detach 'SELECT 1'": "",
    "append a.csv live/events": "",
    "tail live/events": "first",
    "streams": "live/events",
    "job ls": "",
    "key new ada": "shoal_",
    "key ls": "reader",
    "actor ls": "",
    "gc": "",
}

#: Each command that must fail, and a part of its error.
MISTAKES = {
    "cat files/missing.csv": "files/missing.csv",
    "sql 'FROM shop.missing'": "missing",
    "put a.csv files/a.csv --if-absent": "files/a.csv",
    "run --input files/a.csv --retries 0 --map 'echo broken >&2; exit 7'": "broken",
}

#: Each script, and what it prints if it works.
SCRIPTS = {
    "print(list(mesh.sql('SELECT n + $1 FROM \"files/a.csv\"', params=[41])))": "[(42,)]",
    "print(list(mesh.sql('SELECT 42', detach=True).result()))": "[(42,)]",
    "mesh.put('a.csv', 'files/python.csv'); print(list(mesh.sql('FROM \"files/python.csv\"')))": "[(1, 'a')]",
    "mesh.append('live/events', {'n': 2, 'word': 'b'}); print(next(iter(mesh.tail('live/events')))['word'])": "first",
    "print(mesh.submit(abs, -42).result())": "42",
    "print(list(mesh.map(lambda batch: batch, 'files/a.csv')))": "[(1, 'a')]",
    "print(mesh.actor(Counter).add().result())": "1",
    "print(mesh.named_actor(Counter, 'shop/counter').add().result())": "1",
    "mesh.register(abs, 'shop.size', parameters=['INT'], returns='INT'); print(list(mesh.sql('SELECT shop.size(-1)')))": (
        "[(1,)]"
    ),
    "try: list(mesh.sql('FROM shop.missing'))\nexcept shoal.Error as error: print(error.kind if 'missing' in str(error) "
    "else sys.exit(f'{error} {error.hint}'))": "not_found",
}

PRELUDE = """
import sys, shoal

class Counter:
    count = 0

    def add(self):
        self.count += 1
        return self.count

mesh = shoal.connect()
"""


def fill_and_upgrade(mesh: Mesh) -> None:
    mesh.form(2)
    (mesh[0].home / "a.csv").write_text("n,word\n1,a\n")
    mesh[0].run("bucket", "set", "files", "--history", "1d")
    for name in ("a", "a", "moved", "removed"):
        mesh[0].run("put", "a.csv", f"files/{name}.csv")
    mesh[0].run("key", "new", "reader", "--read-only")
    mesh[0].sql("""CREATE TABLE shop.t (n BIGINT); CREATE SOURCE live.events (n BIGINT, word VARCHAR);
        INSERT INTO live.events VALUES (0, 'first')""")
    mesh.upgrade()


def is_told_to_upgrade(done: CompletedProcess[bytes]) -> bool:
    # The paths in a traceback have that word too.
    return done.returncode != 0 and re.search(rb"(?<![/\w])[Uu]pgrade(?![/\w])", done.stderr) is not None


def test_the_old_command_line_works_or_is_told_to_upgrade(mesh: Mesh) -> None:
    fill_and_upgrade(mesh)
    old = OLD.command_line(mesh[0])
    wrong = []
    for command, expected in COMMANDS.items():
        done = old.attempt(*shlex.split(command))
        if not (done.returncode == 0 and expected in done.stdout.decode() or is_told_to_upgrade(done)):
            wrong.append(done)
    for command, expected in MISTAKES.items():
        done = old.attempt(*shlex.split(command))
        if not (done.returncode == 1 and expected in done.stderr.decode() or is_told_to_upgrade(done)):
            wrong.append(done)
    assert not wrong, "\n".join(map(str, wrong))


def test_the_old_python_package_works_or_is_told_to_upgrade(mesh: Mesh) -> None:
    fill_and_upgrade(mesh)
    old = OLD.command_line(mesh[0])
    wrong = []
    for script, expected in SCRIPTS.items():
        done = old.attempt_program(sys.executable, "-c", PRELUDE + script)
        if not (done.returncode == 0 and done.stdout.decode().strip() == expected or is_told_to_upgrade(done)):
            wrong.append(f"{script}\n{done.stdout.decode()}{done.stderr.decode()}")
    assert not wrong, "\n".join(wrong)


def test_the_old_backup_and_restore_are_told_to_upgrade(mesh: Mesh) -> None:
    mesh.form(1)
    backup = str(mesh.home / "backup")
    mesh[0].run("put", "-", "files/a.txt", stdin=b"a\n")
    mesh[0].run("backup", backup)
    mesh[0].run("rm", "files/a.txt")
    mesh.upgrade()
    old = OLD.command_line(mesh[0])
    for command in ("restore", "backup"):
        done = old.attempt(command, backup)
        assert is_told_to_upgrade(done), done
    assert len(mesh.json(0, "restore", backup, "--list")) == 1
    assert mesh[0].attempt("cat", "files/a.txt").returncode == 1


def test_a_key_keeps_its_rights_and_can_be_revoked(mesh: Mesh) -> None:
    mesh.form(2)
    for bucket in ("open", "closed"):
        mesh[0].run("put", "-", f"{bucket}/a.txt", stdin=b"a\n")
    key = mesh.json(0, "key", "new", "reader", "--bucket", "open", "--read-only")["token"]
    mesh.upgrade()
    reader = mesh[1].given(SHOAL_KEY=key)
    assert reader.run("cat", "open/a.txt") == "a\n"
    assert reader.attempt("cat", "closed/a.txt").returncode == 1
    assert reader.attempt("rm", "open/a.txt").returncode == 1
    mesh[0].run("key", "rm", "reader")
    assert reader.attempt("cat", "open/a.txt").returncode == 1
