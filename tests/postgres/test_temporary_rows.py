"""The temporary tables of a limited key."""

from __future__ import annotations

import json

from harness import wait
from servers import Server


def test_no_bucket_of_a_key_holds_its_temporary_rows(mesh: Server) -> None:
    key = json.loads(mesh.run("key", "new", "of-two", "--json", "--bucket", "lobby", "--bucket", "vault"))
    folder = f"{key['scratch_folder']}/"
    with mesh.connect(user="of-two", password=key["token"]) as db:
        db.execute("CREATE TEMP TABLE t AS SELECT 1 AS a")
        with db.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write("2\n")
        db.execute("BEGIN; UPDATE t SET a = a * 10; CREATE TEMP VIEW v AS SELECT sum(a) FROM t; COMMIT")
        assert db.execute("SELECT * FROM v").fetchall() == [(30,)]
        assert ".parquet" in mesh.run("ls", folder)
        assert b"_shoal" not in mesh.attempt("ls", "lobby/").stdout
    wait("the cleanup", lambda: b"_shoal" not in mesh.attempt("ls", folder).stdout)
