"""The new release restores the backups of the old one, and goes on with their folders."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from harness import Shoal
from load import content
from releases import NEW, Mesh, run_python

COUNT = """
class Counter:
    count = 0

    def add(self):
        self.count += 1
        return self.count

print(mesh.named_actor(Counter, "shop/counter").add().result())
"""


def fill(mesh: Mesh) -> None:
    mesh.form()
    mesh[0].run("bucket", "set", "kept", "--history", "1d")
    for n in (0, 1):
        mesh[0].run("put", "-", "kept/a.bin", stdin=content(n))
    mesh[0].sql("""
        CREATE TABLE shop.orders AS FROM range(1000);
        CREATE SOURCE live.events (price DECIMAL(9, 2));
        CREATE MATERIALIZED VIEW live.total AS SELECT sum(price * 1.5) AS gross FROM live.events;
        CREATE SINK live.archive FROM live.events WITH (connector = 'delta', table = 'shop/events');
        INSERT INTO live.events VALUES (1)
    """)
    mesh.until_rows(0, "FROM shop.events", 1)
    assert run_python(mesh[0], COUNT) == "1\n"


@contextmanager
def restored(original: Mesh, *options: str) -> Iterator[Shoal]:
    """Restores a backup into a new mesh, and checks that everything of `fill` goes on there."""
    home = original.home / "restored"
    home.mkdir()
    with ExitStack() as stack:
        mesh = Mesh(home, stack)
        mesh.form(1, NEW)
        mesh[0].run("restore", *options)
        versions = [version["etag"] for version in mesh.json(0, "ls", "--versions", "kept/")]
        assert [mesh[0].output("cat", "kept/a.bin", "--version", etag) for etag in versions] == [content(1), content(0)]
        assert mesh[0].rows("SELECT sum(value) FROM shop.orders") == [(sum(range(1000)),)]
        mesh[0].sql("INSERT INTO live.events VALUES (2)")
        assert mesh[0].rows("FROM live.total") == [(4.5,)]
        mesh.until_rows(0, "FROM shop.events", 2)
        assert mesh[0].rows("FROM shop.events ORDER BY price") == [(1,), (2,)]
        assert run_python(mesh[0], COUNT) == "2\n"
        yield mesh[0]


def test_a_backup_of_the_old_release_is_restored(mesh: Mesh) -> None:
    fill(mesh)
    backup = str(mesh.home / "backup")
    key = mesh.json(0, "key", "new", "reader", "--bucket", "kept", "--read-only")["token"]
    mesh[0].run("backup", backup, "--keys")
    mesh.stop(*mesh.peers)
    with restored(mesh, backup, "--keys") as shoal:
        assert shoal.given(SHOAL_KEY=key).output("cat", "kept/a.bin") == content(1)


def test_a_folder_of_the_old_release_takes_a_snapshot_and_a_pruning(mesh: Mesh) -> None:
    def chunks() -> set[bytes]:
        return {file.read_bytes() for file in mesh.home.glob("backup/chunks/*/*")}

    fill(mesh)
    backup = str(mesh.home / "backup")
    # Each of the three snapshots has a chunk of its own.
    for n in (3, 5):
        mesh[0].run("put", "-", "files/a.bin", stdin=content(n))
        mesh[0].run("backup", backup)

    mesh.upgrade()
    mesh[1].run("put", "-", "files/a.bin", stdin=content(7))
    mesh[1].run("backup", backup)
    assert len(mesh.json(1, "restore", backup, "--list")) == 3

    mesh[1].run("backup", backup, "--prune", "--keep", "2")
    mesh[1].run("backup", backup, "--check")
    assert [content(n) in chunks() for n in (3, 5, 7)] == [False, True, True]
    older = min(mesh.home.glob("backup/snapshots/*")).name
    mesh[1].run("restore", backup, "--snapshot", older, "--only", "files/a.bin", "--as", "files/older.bin")
    assert mesh[2].output("cat", "files/older.bin") == content(5)

    mesh[1].run("backup", backup, "--prune", "--keep", "1")
    assert [content(n) in chunks() for n in (3, 5, 7)] == [False, False, True]
    mesh.stop(*mesh.peers)
    with restored(mesh, backup) as shoal:
        assert shoal.output("cat", "files/a.bin") == content(7)
