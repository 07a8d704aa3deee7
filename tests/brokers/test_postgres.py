"""A source equals its table in PostgreSQL, whatever happens to rows, table, slot and server."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
from harness import Peer, Shoal, peers, wait
from postgres.database_server import PASSWORD
from postgres_server import Postgres, postgres_server
from streams import Streams, eventually

COLUMNS = "id BIGINT PRIMARY KEY, v VARCHAR"
TABLE = f"CREATE TABLE t ({COLUMNS}); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL)"
PARTITIONED = f"""
CREATE TABLE t ({COLUMNS}) PARTITION BY RANGE (id); CREATE TABLE a PARTITION OF t FOR VALUES FROM (0) TO (10);
CREATE TABLE b PARTITION OF t DEFAULT; INSERT INTO t VALUES (1, 'a'), (10, 'b')
"""
LEFTOVERS = "SELECT slot_name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication"


@dataclass
class Mirror:
    """The table `t`, and its source."""

    db: Postgres
    mesh: Streams
    query: str = "SELECT id, v FROM {} ORDER BY id"

    def create(self, table: str = TABLE, columns: str = COLUMNS, options: str = "") -> None:
        self.db.run(table)
        self.mesh.create("SOURCE", "@/t", f"({columns}) WITH ({self.db.options('t')}{options})")
        self.agrees()

    def agrees(self) -> None:
        self.mesh.shows(self.query.format("'@/t'"), self.db.rows(self.query.format("t")))

    def follows(self, *transactions: str) -> None:
        for statements in transactions:
            self.db.run(statements)
            self.agrees()

    def refusal(self, columns: str = COLUMNS, options: str = "") -> str:
        return self.mesh.error(f"CREATE SOURCE '@/t' ({columns}) WITH ({self.db.options('t')}{options})")

    def losses(self) -> list[str]:
        return [reason for (reason,) in self.mesh.rows("SELECT reason FROM '@/t.errors' ORDER BY _append")]

    @contextmanager
    def locked_out(self) -> Iterator[None]:
        self.db.admin.execute("ALTER USER app NOLOGIN")
        sessions = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'"
        eventually(lambda: self.db.rows(sessions), [])
        try:
            yield
        finally:
            self.db.admin.execute("ALTER USER app LOGIN")


@pytest.fixture(scope="module")
def db(one_peer: Peer) -> Iterator[Postgres]:
    with postgres_server() as server:
        server.admit(Streams(one_peer, ""))
        yield server


@pytest.fixture
def mirror(db: Postgres, mesh: Streams) -> Iterator[Mirror]:
    db.admin.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public AUTHORIZATION app")
    yield Mirror(db, mesh)
    mesh.drop_all()
    assert db.rows(LEFTOVERS) == []


def test_rows_are_copied_and_then_followed(mirror: Mirror) -> None:
    mirror.create()
    mirror.follows("INSERT INTO t VALUES (4, 'd'); UPDATE t SET v = 'c' WHERE id = 3; DELETE FROM t WHERE id = 1")
    assert [mirror.mesh.state("@/t")[it] for it in ("appends", "rows")] == [2, 6]
    mirror.follows(
        "UPDATE t SET id = 9 WHERE id = 2; UPDATE t SET id = 2 WHERE id = 3",
        "INSERT INTO t VALUES (7, 'gone'); TRUNCATE t; INSERT INTO t VALUES (2, 'new'), (8, 'new')",
        "TRUNCATE t",
    )
    assert mirror.losses() == []


def test_the_log_that_a_slot_keeps_is_shown(mirror: Mirror, db: Postgres) -> None:
    mirror.create()
    # Another table's log is kept until the server has noted a later point to restart from.
    db.run("CREATE TABLE other AS SELECT n FROM generate_series(1, 50000) n")
    db.run("UPDATE t SET v = v")
    wait("a kept log", lambda: mirror.mesh.state("@/t")["retained_bytes"] > 1 << 20)


@pytest.mark.slow
def test_the_log_is_measured_while_its_source_fails(mirror: Mirror, db: Postgres) -> None:
    mirror.create()
    db.run("ALTER TABLE t RENAME v TO w")
    mirror.mesh.fails_with("@/t", "has no column v")
    db.run("CREATE TABLE other AS SELECT n FROM generate_series(1, 200000) n")
    wait(
        "a kept log",
        lambda: (mirror.mesh.state("@/t").get("retained_bytes") or 0) > 8 << 20,
    )


@pytest.mark.slow
def test_a_failing_source_does_not_hold_a_slot_that_is_too_new_for_it(mirror: Mirror, db: Postgres) -> None:
    mirror.create(f"{TABLE}; CREATE TABLE u ({COLUMNS}); INSERT INTO u VALUES (1, 'a')")
    mirror.mesh.create("SOURCE", "@/u", f"({COLUMNS}) WITH ({db.options('u')})")
    mirror.mesh.shows("SELECT id FROM '@/u'", [(1,)])
    db.run("ALTER TABLE u RENAME TO away")
    mirror.mesh.fails_with("@/u", "has no table")
    with mirror.locked_out():
        db.admin.execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
    mirror.follows(
        "DELETE FROM t WHERE id = 1",
        "INSERT INTO t SELECT n, 'x' FROM generate_series(10, 30000) n",
    )
    eventually(
        lambda: db.rows("SELECT pg_current_wal_lsn() - confirmed_flush_lsn < 1e6 FROM pg_replication_slots"),
        [(True,)],
    )


@pytest.mark.slow
def test_rows_that_did_not_fit_come_back_when_the_source_is_widened(mirror: Mirror, db: Postgres) -> None:
    columns = "id INT PRIMARY KEY, v INT"
    mirror.create(f"CREATE TABLE t ({columns}); INSERT INTO t VALUES (1, 1), (2, 2)", columns)
    db.run("ALTER TABLE t ALTER v TYPE bigint; UPDATE t SET v = 5000000000 WHERE id = 2")
    mirror.mesh.shows("SELECT id FROM '@/t'", [(1,)])
    mirror.mesh.run("sql", "ALTER SOURCE '@/t' ALTER COLUMN v TYPE BIGINT")
    mirror.agrees()


def test_values_are_those_of_a_query(mirror: Mirror) -> None:
    types = [
        ("boolean", "BOOLEAN", "true"),
        ("int8", "BIGINT", "-9223372036854775808"),
        ("real", "FLOAT", "3.4028235e+38"),
        ("float8", "DOUBLE", "0.30000000000000004"),
        ("float8", "DOUBLE", "-Infinity"),
        ("numeric(38, 9)", "DECIMAL(38, 9)", "12345678901234567890123456789.123456789"),
        ("text", "VARCHAR", ' "é\\\n🐟 '),
        ("text", "VARCHAR", ""),
        ("char(5)", "VARCHAR", "ab"),
        ("bytea", "BYTEA", "\\x00ff5c"),
        ("bytea[]", "BYTEA[]", '{"\\\\x00ff",""}'),
        ("date", "DATE", "0001-02-03"),
        ("time", "TIME", "23:59:59.999999"),
        ("timestamp", "TIMESTAMP", "9999-12-31 23:59:59.999999"),
        ("timestamptz", "TIMESTAMPTZ", "1890-01-02 03:04:05.6+07"),
        ("interval", "INTERVAL", "-1 year 2 mons 3 days -04:05:06.7"),
        ("uuid", "VARCHAR", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
        ("jsonb", "VARCHAR", '{"a": [1, null]}'),
        ("mood", "VARCHAR", "glad"),
        ("age", "INTEGER", "7"),
        ("text[]", "VARCHAR[]", '{a,"b,\\"c}",NULL,"NULL",""}'),
        ("int[]", "INTEGER[]", "[0:1]={1,2}"),
    ]
    stored, declared = (", ".join(f'"C {n}" {it[side]}' for n, it in enumerate(types)) for side in (0, 1))
    values = ", ".join(f"'{it[2]}'" for it in types)
    mirror.query = "SELECT id FROM {} ORDER BY id"
    mirror.db.run("CREATE TYPE mood AS ENUM ('glad'); CREATE DOMAIN age AS int")
    table = f"CREATE TABLE t (id int PRIMARY KEY, {stored}); INSERT INTO t VALUES (1, {values})"
    mirror.create(table, f"id INT PRIMARY KEY, {declared}")
    mirror.follows(f"INSERT INTO t VALUES (2, {values}); INSERT INTO t VALUES (3)")
    assert mirror.mesh.rows("FROM '@/t' ORDER BY id") == mirror.mesh.rows(f"FROM '{mirror.db.url}?table=t' ORDER BY id")


def test_a_row_that_does_not_fit_is_set_aside_and_leaves_no_stale_one(
    mirror: Mirror,
) -> None:
    table = "CREATE TABLE t (id int PRIMARY KEY, v numeric); INSERT INTO t VALUES (1, 1), (2, 2)"
    mirror.create(table, "id INT PRIMARY KEY, v DECIMAL(9, 2) NOT NULL")
    mirror.db.run("UPDATE t SET v = 'NaN' WHERE id = 1")
    mirror.mesh.shows("SELECT id FROM '@/t'", [(2,)])
    assert ["NaN" in it for it in mirror.losses()] == [True]
    mirror.follows("UPDATE t SET v = 5")


def test_infinity_json_null_and_further_dimensions(mirror: Mirror, db: Postgres) -> None:
    db.run("CREATE TABLE t (id int PRIMARY KEY, d date, z timestamptz, j jsonb, a text[])")
    db.run("INSERT INTO t VALUES (1, 'infinity', '-infinity', 'null', '{}'), (2, '-infinity', 'infinity', NULL, NULL)")
    db.run("INSERT INTO t (id, a) VALUES (3, '{{a},{b}}')")
    columns, url = (
        "id INT PRIMARY KEY, d DATE, z TIMESTAMPTZ, j STRUCT(n INT), a VARCHAR[]",
        db.url + "?infinity=clamp",
    )
    mirror.mesh.create("SOURCE", "@/t", f"({columns}) WITH ({db.options('t').replace(db.url, url)})")
    expected = mirror.mesh.rows(f"SELECT id, d, z, true FROM '{url}&table=t' WHERE id < 3 ORDER BY id")
    mirror.mesh.shows("SELECT id, d, z, j IS NULL FROM '@/t' ORDER BY id", expected)
    assert ["{{a},{b}}" in it for it in mirror.losses()] == [True]


@pytest.mark.parametrize("identity", ["DEFAULT", "FULL"])
def test_toast_survives_an_update(identity: str, mirror: Mirror) -> None:
    mirror.query = "SELECT id, k, n, md5(v) FROM {} ORDER BY id"
    columns = "id BIGINT, k VARCHAR, n INT, v VARCHAR, PRIMARY KEY (k, id)"
    mirror.db.run(
        f"CREATE TABLE t ({columns}); ALTER TABLE t ALTER v SET STORAGE EXTERNAL, REPLICA IDENTITY {identity}"
    )
    mirror.create(
        "INSERT INTO t SELECT n, 'o''\\', 0, repeat(n::text, 9000) FROM generate_series(1, 4) n",
        columns,
    )
    mirror.follows(
        "UPDATE t SET n = 1",
        "UPDATE t SET n = 2; UPDATE t SET id = id + 10; DELETE FROM t WHERE id = 12",
    )


@pytest.mark.slow
def test_toast_is_not_read_before_its_commit_is_visible(mirror: Mirror) -> None:
    mirror.create(TABLE + "; ALTER TABLE t ALTER v SET STORAGE EXTERNAL")
    statements = "SET synchronous_commit = on; UPDATE t SET v = repeat('x', 9000); UPDATE t SET id = id"
    with mirror.db.connect() as other:
        threading.Thread(target=other.execute, args=(statements,), daemon=True).start()
        try:
            mirror.mesh.fails_with("@/t", "synchronous standby")
        finally:
            other.cancel()
    mirror.agrees()


@pytest.mark.slow
def test_a_table_may_change(mirror: Mirror) -> None:
    mirror.create()
    mirror.follows(
        "ALTER TABLE t ADD n int DEFAULT 5; INSERT INTO t VALUES (4, 'd')",
        "ALTER TABLE t ALTER v TYPE text USING upper(v); INSERT INTO t VALUES (5, 'e')",
        "ALTER TABLE t RENAME v TO w; UPDATE t SET w = 'hidden' WHERE id = 1; ALTER TABLE t RENAME w TO v",
    )
    mirror.mesh.run("sql", "ALTER SOURCE '@/t' ADD COLUMN n INT")
    mirror.mesh.shows("SELECT sum(n) FROM '@/t'", [(25,)])
    assert mirror.losses() == []
    mirror.db.run("ALTER TABLE t DROP v; DELETE FROM t WHERE id = 2")
    mirror.mesh.fails_with("@/t", "has no column v")
    mirror.follows("ALTER TABLE t ADD v text DEFAULT 'back'")


@pytest.mark.slow
def test_a_table_may_lose_its_key_or_be_replaced(mirror: Mirror) -> None:
    mirror.create()
    mirror.db.run("ALTER TABLE t DROP CONSTRAINT t_pkey")
    mirror.mesh.fails_with("@/t", "has no primary key")
    mirror.follows("DELETE FROM t WHERE id = 1; ALTER TABLE t ADD PRIMARY KEY (id)")
    mirror.db.run("DROP TABLE t")
    mirror.mesh.fails_with("@/t", "has no table t")
    mirror.follows(TABLE, "UPDATE t SET v = 'z'", "ALTER TABLE t ALTER id TYPE int USING id + 10")


def test_partitions_come_and_go(mirror: Mirror) -> None:
    mirror.db.run(f"CREATE TABLE t ({COLUMNS}) PARTITION BY RANGE (id)")
    mirror.create("CREATE TABLE a PARTITION OF t FOR VALUES FROM (0) TO (10); INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    mirror.db.run("CREATE TABLE b (v varchar, id bigint NOT NULL); INSERT INTO b VALUES ('old', 15)")
    mirror.follows("ALTER TABLE t ATTACH PARTITION b FOR VALUES FROM (10) TO (20); UPDATE t SET id = 11 WHERE id = 1")
    mirror.follows("UPDATE t SET v = v || '!'")
    assert mirror.losses() == []
    mirror.follows("TRUNCATE a", "INSERT INTO t VALUES (3, 'c')", "DROP TABLE b")


def test_no_row_is_missing_while_a_source_starts_anew(mirror: Mirror) -> None:
    mirror.query = "SELECT count(*), min(id) FROM {}"
    mirror.create(PARTITIONED + "; INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(11, 9000) n")
    first = mirror.mesh.state("@/t")["appends"]
    mirror.follows("DROP TABLE a; UPDATE t SET v = upper(v)")
    appends = range(first, mirror.mesh.state("@/t")["appends"])
    deleted = " UNION ALL ".join(f"SELECT id FROM changes('@/t', {n}, {n + 1}) WHERE _deleted" for n in appends)
    assert len(appends) > 1 and mirror.mesh.rows(deleted) == [(1,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stored", "value", "change"),
    [
        (
            "timestamp",
            "2020-01-01",
            "SET TimeZone = UTC; ALTER TABLE t ALTER v TYPE timestamptz",
        ),
        ("pair", "(1,glad)", "ALTER TYPE pair DROP ATTRIBUTE n"),
        ("pair[]", '{"(1,glad)"}', "ALTER TYPE mood RENAME VALUE 'glad' TO 'sad'"),
    ],
)
def test_values_may_change_without_a_rewrite(stored: str, value: str, change: str, mirror: Mirror) -> None:
    mirror.query = "SELECT id, v::text FROM {}"
    mirror.db.run("CREATE TYPE mood AS ENUM ('glad'); CREATE TYPE pair AS (n int, m mood)")
    mirror.create(f"CREATE TABLE t (id int PRIMARY KEY, v {stored}); INSERT INTO t VALUES (1, '{value}')")
    mirror.follows(change)


def test_a_key_may_have_had_two_rows(mirror: Mirror) -> None:
    mirror.create(TABLE + "; ALTER TABLE t REPLICA IDENTITY FULL")
    mirror.follows(
        "ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (1, 'x'), (4, 'd'); DELETE FROM t WHERE v = 'x';"
        "ALTER TABLE t ADD PRIMARY KEY (id)"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("listed", "hide", "show"),
    [
        ("TABLE t", "TABLE a SET UNLOGGED", "TABLE a SET LOGGED"),
        ("TABLE a, b", "PUBLICATION p DROP TABLE a", "PUBLICATION p ADD TABLE a"),
        (
            "TABLES IN SCHEMA public",
            "PUBLICATION p SET TABLE b",
            "PUBLICATION p SET TABLES IN SCHEMA public",
        ),
    ],
)
def test_a_change_that_the_slot_lacks_is_noticed(listed: str, hide: str, show: str, mirror: Mirror) -> None:
    mirror.create(
        f"{PARTITIONED}; RESET ROLE; CREATE PUBLICATION p FOR {listed}",
        options=", publication = 'p'",
    )
    mirror.follows("CLUSTER a USING a_pkey; ALTER TABLE t ALTER v TYPE text; UPDATE t SET v = 'c'")
    assert mirror.losses() == []
    mirror.follows(f"RESET ROLE; ALTER {hide}; DELETE FROM t WHERE id = 1; ALTER {show}")
    mirror.db.admin.execute("DROP PUBLICATION p")


@pytest.mark.slow
def test_a_source_stops_without_its_credential(mirror: Mirror) -> None:
    mirror.create()
    mirror.mesh.run("credentials", "rm", "shop")
    try:
        mirror.mesh.fails_with("@/t", "there is no credential")
    finally:
        mirror.db.admit(mirror.mesh)
    mirror.follows("DELETE FROM t WHERE id = 1")


@pytest.mark.slow
def test_a_source_says_that_its_server_sends_nothing(mirror: Mirror) -> None:
    mirror.create()
    mirror.follows("DELETE FROM t WHERE id = 1")
    [(sender,)] = mirror.db.rows("SELECT active_pid FROM pg_replication_slots")
    os.kill(sender, signal.SIGSTOP)
    try:
        mirror.mesh.fails_with("@/t", "sends nothing")
    finally:
        os.kill(sender, signal.SIGCONT)
    mirror.follows("DELETE FROM t WHERE id = 2")
    mirror.mesh.recovers("@/t")


@pytest.mark.parametrize(
    ("table", "columns", "remedy"),
    [
        ("SELECT 1", COLUMNS, "has no table t"),
        ("CREATE TABLE t (id bigint, v text)", COLUMNS, "ADD PRIMARY KEY"),
        (
            "CREATE TABLE t (id bigint PRIMARY KEY DEFERRABLE, v text)",
            COLUMNS,
            "deferrable",
        ),
        ("CREATE VIEW t AS SELECT 1 id, 'a' v", COLUMNS, "neither a view"),
        (
            TABLE + "; ALTER TABLE t REPLICA IDENTITY NOTHING",
            COLUMNS,
            "REPLICA IDENTITY FULL",
        ),
        (TABLE + "; CREATE TABLE heir () INHERITS (t)", COLUMNS, "inherit"),
        (
            TABLE + "; ALTER TABLE t ADD g int GENERATED ALWAYS AS (id) STORED",
            COLUMNS + ", g INT",
            "in a view",
        ),
        (
            TABLE + "; ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
            COLUMNS,
            "BYPASSRLS",
        ),
        ("RESET ROLE; " + TABLE, COLUMNS, "GRANT SELECT ON public.t"),
        (TABLE, "id BIGINT, v VARCHAR", "declare PRIMARY KEY (id)"),
        (TABLE, "id BIGINT, v VARCHAR PRIMARY KEY", "declare PRIMARY KEY (id)"),
        (TABLE, "id DOUBLE PRIMARY KEY", "cannot be in a primary key"),
        (TABLE, "id BIGINT PRIMARY KEY, v DATE", "or as VARCHAR"),
    ],
)
def test_what_cannot_be_followed_is_refused_at_once(table: str, columns: str, remedy: str, mirror: Mirror) -> None:
    mirror.db.run(table)
    assert remedy in mirror.refusal(columns)


def test_the_remedies_for_rights_and_identity_work(mirror: Mirror) -> None:
    admin = mirror.db.admin.execute
    admin("CREATE TABLE t (n serial PRIMARY KEY, id bigint NOT NULL UNIQUE, v text); GRANT ALL ON t TO app")
    assert "REPLICA IDENTITY FULL" in mirror.refusal()
    admin("ALTER TABLE t REPLICA IDENTITY FULL")
    assert "CREATE PUBLICATION" in mirror.refusal()
    option = ", publication = 'Our''s'"
    admin("""CREATE PUBLICATION "Our's" FOR ALL TABLES WITH (publish = 'insert')""")
    assert "with all changes" in mirror.refusal(options=option)
    admin("""DROP PUBLICATION "Our's"; CREATE PUBLICATION "Our's" FOR ALL TABLES; ALTER USER app NOREPLICATION""")
    refusal = mirror.refusal(options=option)
    admin("ALTER USER app REPLICATION")
    assert "ALTER ROLE … REPLICATION" in refusal
    mirror.create("INSERT INTO t VALUES (1, 1, 'a')", options=option)
    mirror.follows("CREATE TABLE other AS SELECT 7 id; UPDATE t SET id = 2; TRUNCATE other")
    mirror.mesh.drop_all()
    admin("""DROP PUBLICATION "Our's" """)


def test_the_guard_and_the_options_are_checked(mirror: Mirror, tmp_path: Path) -> None:
    assert "has no option 'format'" in mirror.refusal(options=", format = 'csv'")
    create = f"CREATE SOURCE live.t ({COLUMNS}) WITH ({mirror.db.options('t')})"
    refusal = mirror.mesh.error(create.replace("//", "//app:sesame@"))
    assert "credentials add" in refusal and "sesame" not in refusal
    with peers(Shoal(tmp_path, {}), 1, "--allow-remote", mirror.db.url + "2") as (guarded,):
        assert "--allow-remote" in guarded.shoal.error(create)


@pytest.mark.parametrize(
    "loss",
    [
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots",
        "SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots",
        (
            "ALTER SYSTEM SET max_slot_wal_keep_size = 0; SELECT pg_reload_conf(); SELECT pg_switch_wal(); CHECKPOINT;"
            "SELECT pg_switch_wal(); CHECKPOINT; ALTER SYSTEM RESET ALL; SELECT pg_reload_conf()"
        ),
    ],
    ids=["dropped", "moved", "invalidated"],
)
def test_a_lost_slot_is_told(loss: str, mirror: Mirror) -> None:
    mirror.create()
    with mirror.locked_out():
        for statement in ["DELETE FROM t WHERE id = 1", *loss.split(";")]:
            mirror.db.admin.execute(statement)
    mirror.agrees()
    mirror.follows("UPDATE t SET v = 'z'")
    assert ["replication slot" in it for it in mirror.losses()] == [True]


@pytest.mark.slow
def test_the_server_restarts_and_is_restored(mirror: Mirror, db: Postgres) -> None:
    db.stop()
    db.start("wal_level=replica")
    refusal = mirror.refusal()
    db.stop()
    db.start()
    assert "ALTER SYSTEM SET wal_level = logical" in refusal
    mirror.create()
    db.stop()
    db.program("cp -a data backup")
    db.start()
    mirror.follows("CREATE TABLE other AS SELECT generate_series(1, 50000); UPDATE t SET id = id + 10")
    assert mirror.losses() == []
    db.stop()
    db.program("rm -r data && mv backup data")
    db.start()
    mirror.agrees()
    mirror.follows("DELETE FROM t WHERE id = 1")
    assert ["restored" in it for it in mirror.losses()] == [True]


@pytest.mark.slow
def test_the_slot_moves_on_while_only_other_tables_change(mirror: Mirror, db: Postgres) -> None:
    mirror.create()
    db.run("CREATE TABLE other AS SELECT generate_series(1, 1000)")
    [(lsn,)] = db.rows("SELECT pg_current_wal_lsn()::text")
    eventually(
        lambda: db.rows(f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots"),
        [(True,)],
    )


@pytest.mark.slow
def test_a_snapshot_says_that_it_waits(mirror: Mirror, db: Postgres) -> None:
    db.run(TABLE)
    with db.connect() as other, other.transaction():
        other.execute("INSERT INTO t VALUES (4, 'open')")
        for name in "@/t", "@/dropped":
            mirror.mesh.create("SOURCE", name, f"({COLUMNS}) WITH ({db.options('t')})")
            mirror.mesh.fails_with(name, "open transactions")
        mirror.mesh.run("rm", mirror.mesh.created.pop()[1])
    mirror.agrees()
    mirror.mesh.recovers("@/t")


def test_a_drop_says_what_is_left(mirror: Mirror) -> None:
    mirror.create()
    with mirror.locked_out():
        told = mirror.mesh.error("DROP {} '{}'".format(*mirror.mesh.created.pop()))
        assert "is dropped, but" in told and len(mirror.db.rows(LEFTOVERS)) == 2
        mirror.db.admin.execute(told.split("run there:")[1])


@pytest.mark.slow
def test_a_copy_shows_how_far_it_is_behind(mirror: Mirror) -> None:
    mirror.db.run(f"CREATE TABLE t ({COLUMNS}); INSERT INTO t SELECT generate_series(1, 1000000); ANALYZE t")
    mirror.mesh.create("SOURCE", "@/t", f"({COLUMNS}) WITH ({mirror.db.options('t')})")
    state = wait("the first rows", lambda: (it := mirror.mesh.state("@/t"))["rows"] and it)
    assert state["rows"] + state["behind_rows"] == 1_000_000


def test_a_long_value_in_another_column_stops_nothing(mirror: Mirror) -> None:
    mirror.create(f"CREATE TABLE t ({COLUMNS}, body BYTEA); INSERT INTO t VALUES (1, 'a', '')")
    long = "convert_to(repeat('x', 17000000), 'UTF8')"
    mirror.follows(f"INSERT INTO t VALUES (2, repeat('b', 9000), {long}), (3, 'c', '')")
    assert mirror.losses() == []


@pytest.mark.parametrize("count", [3, pytest.param(12, marks=pytest.mark.slow)])
def test_the_tables_of_a_database_share_one_slot(count: int, mirror: Mirror, db: Postgres) -> None:
    mesh, names = mirror.mesh, [f"t{number}" for number in range(count)]
    db.run(";".join(f"CREATE TABLE {name} ({COLUMNS}); INSERT INTO {name} VALUES (1, '{name}')" for name in names))
    with ThreadPoolExecutor(count) as pool:
        list(
            pool.map(
                lambda name: mesh.create("SOURCE", f"@/{name}", f"({COLUMNS}) WITH ({db.options(name)})"),
                names,
            )
        )
    mesh.created.sort()

    def all_agree() -> None:
        query = " UNION ALL ".join("SELECT id, v FROM {0}" + name + "{1}" for name in names) + " ORDER BY 1, 2"
        mesh.shows(query.format("'@/", "'"), db.rows(query.format("", "")))

    all_agree()
    db.run(";".join(f"INSERT INTO {name} VALUES (2, '{name}')" for name in names))
    all_agree()
    assert len(db.rows(LEFTOVERS)) == 2

    # A source that fails holds no other up, and later gets what it has missed.
    db.run("ALTER TABLE t1 RENAME v TO w")
    mesh.fails_with("@/t1", "has no column v")
    appends = mesh.state("@/t2")["appends"]
    db.run("DELETE FROM t1 WHERE id = 1; DELETE FROM t2 WHERE id = 1")
    mesh.shows("SELECT id FROM '@/t2'", [(2,)])
    db.run("ALTER TABLE t1 RENAME w TO v")
    all_agree()
    assert mesh.state("@/t2")["appends"] == appends + 1 and mesh.rows("FROM '@/t1.errors'") == []

    db.run(f"ALTER TABLE {names.pop(0)} RENAME TO archive")
    mesh.run("sql", "DROP {} '{}'".format(*mesh.created.pop(0)))
    db.run(";".join(f"UPDATE {name} SET v = v || '!'" for name in names))
    all_agree()
    assert db.rows("SELECT count(*) FROM pg_publication_tables") == [(count - 1,)]


def test_a_new_copy_passes_on_only_the_differences(mirror: Mirror) -> None:
    mirror.create(PARTITIONED + "; INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(11, 9000) n")
    before = mirror.mesh.state("@/t")["appends"]
    mirror.follows("DROP TABLE a; UPDATE t SET v = NULL WHERE id = 8999")
    changes = mirror.mesh.rows(f"SELECT id, _deleted FROM changes('@/t', {before}) ORDER BY id")
    assert changes == [(1, True), (8999, False)]


def test_a_source_follows_a_column_that_is_dropped_renamed_or_widened(mirror: Mirror, db: Postgres) -> None:
    mesh, columns = mirror.mesh, "gone INT, id INT PRIMARY KEY, v VARCHAR, n INT"
    mirror.create(
        f"CREATE TABLE t ({columns}); INSERT INTO t VALUES (0, 1, 'a', 5), (0, 2, 'b', 7)",
        columns,
    )
    mesh.create("MATERIALIZED VIEW", "@/total", "AS SELECT sum(n) AS total FROM '@/t'")
    assert "reads the column n" in mesh.error("ALTER SOURCE '@/t' DROP COLUMN n")
    assert "cannot become" in mesh.error("ALTER SOURCE '@/t' ALTER id TYPE SMALLINT")
    db.run("ALTER TABLE t DROP gone; ALTER TABLE t RENAME v TO w; ALTER TABLE t ALTER id TYPE bigint")
    mesh.fails_with("@/t", "DROP COLUMN gone")
    for change in (
        "DROP COLUMN gone",
        "RENAME COLUMN v TO w",
        "ALTER COLUMN id TYPE BIGINT",
    ):
        mesh.run("sql", f"ALTER SOURCE '@/t' {change}")
    mirror.query = "SELECT * FROM {} ORDER BY id"
    mirror.follows("UPDATE t SET n = 6 WHERE id = 1; INSERT INTO t VALUES (5000000000, 'c', 100)")
    mesh.shows("FROM '@/total'", [(113,)])
    assert "has had another column" in mesh.error("ALTER SOURCE '@/t' ADD COLUMN v VARCHAR")


@pytest.mark.slow
def test_a_change_that_the_server_cannot_send_is_passed(mirror: Mirror, db: Postgres) -> None:
    db.admin.execute("CREATE DATABASE latin OWNER app ENCODING SQL_ASCII TEMPLATE template0")
    url, mesh = db.url.removesuffix("postgres") + "latin", mirror.mesh
    mesh.run("credentials", "add", "latin", url, "user=app", f"password={PASSWORD}")
    with psycopg.connect(db.address, dbname="latin", autocommit=True) as latin:
        latin.execute(f"SET ROLE app; {TABLE}")
        mesh.create(
            "SOURCE",
            "@/t",
            f"({COLUMNS}) WITH (connector = 'postgres', url = '{url}', table = 't')",
        )
        mesh.shows("SELECT count(*) FROM '@/t'", [(3,)])
        latin.execute(r"INSERT INTO t VALUES (4, E'\xe9'); UPDATE t SET v = 'e' WHERE id = 4")
    mesh.shows("SELECT v FROM '@/t' WHERE id = 4", [("e",)])
    assert ["cannot send" in it for it in mirror.losses()] == [True]


def test_a_new_partition_needs_no_grant(mirror: Mirror) -> None:
    mirror.create(PARTITIONED)
    partition = "RESET ROLE; CREATE TABLE c PARTITION OF t FOR VALUES FROM (20) TO (30)"
    mirror.follows(
        f"{partition}; INSERT INTO t VALUES (20, 'c'), (21, 'c')",
        "DELETE FROM t WHERE id = 20",
    )
