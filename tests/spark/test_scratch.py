"""The scratch folder of a limited key holds its caches and temporary tables, and no other limited key reaches it."""

from __future__ import annotations

import json

import pytest
from harness import wait
from pyspark.errors import PySparkException
from server import Server, session
from test_cache import digest, drawn

BOTH = ("--bucket", "open", "--bucket", "secret")


def key_and_folder(mesh: Server, name: str, *rights: str) -> tuple[str, str]:
    key = json.loads(mesh.run("key", "new", name, "--json", *rights))
    return key["token"], key["scratch_folder"]


def names(mesh: Server, folder: str) -> list[str]:
    return [word for word in mesh.attempt("ls", f"{folder}/").stdout.decode().split() if word.startswith(folder)]


@pytest.mark.parametrize("rights", [BOTH, (*BOTH, "--read-only")], ids=["writer", "reader"])
def test_no_key_with_the_same_rights_reaches_a_large_cache(mesh: Server, rights: tuple[str, ...]) -> None:
    key, folder = key_and_folder(mesh, f"scratch-{len(rights)}", *rights)
    twin = mesh.given(SHOAL_KEY=mesh.new_key(f"twin-{len(rights)}", *rights))
    with session(f"{mesh.remote}/;x-shoal={key}") as spark:
        cached = drawn(spark).cache()
        assert digest(cached) == digest(cached)
        file, _, _ = names(mesh, folder)
        for command in [("ls", f"{folder}/"), ("stat", file), ("rm", file), ("sql", f"FROM '{file}'")]:
            assert b"has no access" in twin.attempt(*command).stderr, command
    wait("the cleanup", lambda: not names(mesh, folder))


def test_a_read_only_key_stores_nothing_else_there(mesh: Server) -> None:
    key, folder = key_and_folder(mesh, "only-caches", *BOTH, "--read-only")
    reader = mesh.given(SHOAL_KEY=key)
    assert b"read-only" in reader.attempt("put", "-", f"{folder}/a.csv", stdin=b"a").stderr
    assert "read-only" in reader.error(f"CREATE TABLE '{folder}/t' AS SELECT 1 AS a")


def test_the_temporary_table_of_a_script_lies_there(mesh: Server) -> None:
    key, folder = key_and_folder(mesh, "scripting", *BOTH)
    script = "CREATE TEMP TABLE t AS SELECT 1 AS a; INSERT INTO t VALUES (2); CREATE TABLE secret.copied AS FROM t"
    mesh.given(SHOAL_KEY=key).run("sql", "--request-id", "keeps-its-rows", script)
    assert mesh.rows("SELECT sum(a) FROM secret.copied") == [(3,)]
    assert names(mesh, folder) and not names(mesh, "open/_shoal-frames")


@pytest.mark.slow
@pytest.mark.parametrize("rights", [("--bucket", "narrow"), ("--read-only",)], ids=["writer", "reader"])
def test_caches_count_against_a_quota(mesh: Server, rights: tuple[str, ...]) -> None:
    key, folder = key_and_folder(mesh, f"paying-{len(rights)}", *rights)
    payer = folder.split("/")[1]
    mesh.run("bucket", "set", payer, "--quota", "9MiB")
    with session(f"{mesh.remote}/;x-shoal={key}") as spark:
        # One peer writes the second: several at once can pass a quota.
        first, second = drawn(spark).cache(), drawn(spark).coalesce(1).cache()
        count = first.count()

        def refusal() -> str | None:
            try:
                second.count()
            except PySparkException as error:
                return str(error)
            # For a second, that peer may not know what the others have written.
            second.unpersist().cache()
            return None

        assert f"shoal bucket set {payer} --quota" in wait("the refusal", refusal)
        first.unpersist()
        wait("room", lambda: not names(mesh, folder))
        assert second.count() == count
