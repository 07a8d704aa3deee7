"""Tables of a real PostgreSQL, read and written by their URLs."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

import harness
import pytest
from database_server import PASSWORD, Database, database_server
from harness import Shoal

KINDS = r"""
CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('sad', 'fine'); CREATE DOMAIN price AS numeric(9, 2);
CREATE TABLE kinds (id int, b bool, s int2, l int8, r real, f float8, p price, n numeric, t text COLLATE "und-x-icu",
    y bytea, d date, tm time, ts timestamp, tz timestamptz, a int[], ta varchar[], na numeric(5, 1)[],
    c char(4), ci citext, m mood, u uuid, j jsonb, i interval);
INSERT INTO kinds VALUES
    (1, true, -32768, 9223372036854775807, 0.1, '-0', -1234567.89, 99999999999999999999.000000000000000001,
     E'B''\\\té\n', '\x00ff5c', '1999-12-31', '23:59:59.999999', '1500-01-02 03:04:05.678901', '2026-01-01 00:00+05',
     '{1,NULL}', ARRAY['NULL', 'a"\,', '', NULL], '{-0.5}', 'ab', 'Ab', 'sad', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11',
     '{"a": [1]}', '-1 year 2 days -100:00:00.000001'),
    (2, false, 0, 0, '-inf', 1e300, 0, 10000, 'a', '', '2026-02-03', '00:00', '2026-02-03', '1969-01-01Z', '{}', '{}',
     '{}', '', 'ab', 'fine', NULL, 'null', '0');
INSERT INTO kinds (id) VALUES (3);
INSERT INTO kinds (id, f, d, ts, tz) VALUES (4, 'NaN', 'infinity', '-infinity', 'infinity');
"""

#: It has few rows on many pages. A scan of it waits while a test holds the advisory lock 1.
ACCOUNTS = """
CREATE TABLE accounts (id int PRIMARY KEY, balance int, pad char(500)) WITH (fillfactor = 10);
INSERT INTO accounts SELECT n, 0, '' FROM generate_series(1, 20000) n; ANALYZE accounts;
CREATE FUNCTION gate() RETURNS bool LANGUAGE sql SET lock_timeout = 0
    AS 'SELECT pg_advisory_xact_lock_shared(1); SELECT true';
CREATE POLICY gate ON accounts USING ((SELECT gate()));
ALTER TABLE accounts ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE FUNCTION hold_answer() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN SET LOCAL synchronous_commit = on; RETURN NULL; END';
"""


@pytest.fixture(scope="module")
def pg() -> Iterator[Database]:
    with database_server() as started:
        started.run(KINDS + ACCOUNTS)
        yield started


@contextmanager
def peers_for(pg: Database, home: Path, count: int) -> Iterator[list[harness.Peer]]:
    with harness.peers(Shoal(home, {}), count, "--allow-remote", pg.url) as peers:
        peers[0].shoal.run("credentials", "add", "db", pg.url, "user=app", f"password={PASSWORD}")
        yield peers
        assert not any(PASSWORD in peer.log() for peer in peers)


@pytest.fixture(scope="module")
def client(pg: Database, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shoal]:
    with peers_for(pg, tmp_path_factory.mktemp("peer"), 1) as peers:
        yield peers[0].shoal


@contextmanager
def scan_under_way(pg: Database, client: Shoal) -> Iterator[str]:
    """Yields a job whose first tasks have begun, after another session has changed rows of every range."""
    pg.admin.execute("UPDATE accounts SET balance = 0 WHERE balance <> 0; SELECT pg_advisory_lock(1)")
    try:
        job = client.run("sql", "--detach", f"SELECT count(*) n, sum(balance) s FROM {pg.table('accounts')}").strip()
        harness.wait("a scan", lambda: pg.sessions("wait_event = 'advisory'"))
        pg.admin.execute("UPDATE accounts SET balance = 1 WHERE id % 100 = 0")
        yield job
    finally:
        pg.admin.execute("SELECT pg_advisory_unlock(1)")


def answer_of(client: Shoal, job: str) -> str:
    return client.run("job", "result", job, "--format", "csv").splitlines()[1]


def start_unanswered_write(pg: Database, client: Shoal, name: str) -> tuple[str, int]:
    """Returns a job and the session that has committed its rows, and has not said so."""
    pg.run(f"CREATE TABLE {name} (n int); CREATE TRIGGER t AFTER INSERT ON {name} EXECUTE FUNCTION hold_answer()")
    job = client.run("sql", "--detach", f"COPY (SELECT 1 AS n) TO {pg.table(name)}").strip()
    return job, harness.wait("a commit", lambda: pg.sessions("wait_event = 'SyncRep'"))[0]


def test_values_are_read_as_the_server_has_them(pg: Database, client: Shoal) -> None:
    query = "SELECT b, s, l, r::float8, f, p, n, t, y, d, tm, ts, tz, a, ta, na, c::text, ci, m, u::text, j::text "
    query += "FROM {} WHERE id < 4 ORDER BY id"
    assert client.rows(query.format(pg.table("kinds"))) == pg.rows(query.format("kinds"))
    assert client.rows(f"SELECT d, ts FROM {pg.table('kinds&infinity=clamp')} WHERE id = 4") == [
        (date.max, datetime.fromisoformat("0001-01-01"))
    ]


def test_values_are_written_back_unchanged(pg: Database, client: Shoal) -> None:
    pg.run("CREATE TABLE same (LIKE kinds)")
    client.sql(f"COPY (FROM {pg.table('kinds')} WHERE id < 4) TO {pg.table('created')}")
    client.sql(f"COPY {pg.table('created')} TO {pg.table('same')}")
    assert pg.rows("SELECT id FROM (TABLE kinds EXCEPT TABLE same) rest") == [(4,)]
    client.sql(f"COPY (SELECT {{'a': 1}} AS s, [[1], [2, 3]] AS l, NULL AS n) TO {pg.table('nested')}")
    assert pg.rows("TABLE nested") == [({"a": 1}, [[1], [2, 3]], None)]


def test_an_infinite_time_fails_unless_it_is_filtered_out(pg: Database, client: Shoal) -> None:
    for name in "d", "ts", "tz":
        assert "&infinity=clamp" in client.error(f"SELECT {name} FROM {pg.table('kinds')}")
    assert client.rows(f"SELECT max(d) FROM {pg.table('kinds')} WHERE d <= '9999-12-31'") == [(date(2026, 2, 3),)]


def test_an_address_is_spelled_as_the_server_shows_it(pg: Database, client: Shoal) -> None:
    pg.run("CREATE TABLE hosts AS SELECT inet '10.0.0.1' AS one, '{::1,10.0.0.1/8}'::inet[] AS many")
    assert client.rows(f"FROM {pg.table('hosts')} WHERE one = '10.0.0.1'") == [("10.0.0.1", ["::1", "10.0.0.1/8"])]


@pytest.mark.parametrize("zone", ["'Europe/Berlin'", "-8"])
def test_a_write_converts_as_the_servers_insert_does(pg: Database, client: Shoal, zone: str) -> None:
    values = "SELECT TIMESTAMPTZ '2024-07-01' AS ts, TIMESTAMP '2024-07-01' AS tz, TIMESTAMPTZ '2024-07-01' AS d, "
    values += "'2024-07-01' AS spelled, 200::float8 AS n"
    pg.run(f"""DROP TABLE IF EXISTS mixed; SET LOCAL TIME ZONE {zone};
        CREATE TABLE mixed (ts timestamp, tz timestamptz, d date, spelled timestamptz, n int, j jsonb, t text);
        INSERT INTO mixed {values}, '[]', '2024-07-01T00:00:00'""")
    values += ", []::INT[] AS j, TIMESTAMP '2024-07-01' AS t"
    client.sql(f"SET TIME ZONE {zone}; COPY ({values}) TO {pg.table('mixed')}")
    inserted, copied = pg.rows("TABLE mixed")
    assert copied == inserted


def test_a_value_that_does_not_fit_is_an_error_whose_remedy_works(pg: Database, client: Shoal) -> None:
    pg.run("CREATE VIEW odd AS SELECT 1 / 3.0 third, 'NaN'::numeric nan, 1e20 big, '{{1}}'::int[] grid")
    for name in "third", "nan", "big", "grid":
        assert f"&text={name}" in client.error(f"SELECT {name} FROM {pg.table('odd')}")
    assert client.rows(f"SELECT third FROM {pg.table('odd&numeric=20')}") == pg.rows("SELECT third FROM odd")
    assert client.rows(f"SELECT big, grid FROM {pg.table('odd&numeric=double&text=grid')}") == [(1e20, "{{1}}")]
    assert "64 MiB" in client.error(f"FROM '{pg.url}?query=SELECT repeat(md5(''''), 2200000)'")


@pytest.mark.parametrize(
    ("condition", "ids", "is_pushed"),
    [
        ("t < 'a'", [1], True),
        ("t = 'B''\\\té\n'", [1], True),
        ("t LIKE 'B%é_'", [1], True),
        ("ci = 'ab'", [2], True),
        ("c = 'ab '", [], True),
        ("c NOT IN ('ab', 'x', 'y', 'z')", [2], True),
        ("m > 'fine' OR m = 'unknown'", [1], True),
        ("u IN ('A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', 'none')", [], True),
        ("f > 1e301 OR f = 0", [1, 4], True),
        ("p BETWEEN -1234567.89 AND -1", [1], True),
        ("NOT b OR a IS NULL", [2, 3, 4], True),
        ("b IS NOT TRUE", [2, 3, 4], True),
        ("d > '2000-01-01' AND ts >= '2026-02-03'", [2], True),
        ("tz = '2025-12-31 19:00:00Z'", [1], True),
        ("d = '9999-12-31'", [4], False),
        ("t = chr(0) OR upper(t) = 'A'", [2], False),
    ],
)
def test_a_filter_keeps_its_meaning_on_the_server(
    pg: Database, client: Shoal, condition: str, ids: list[int], is_pushed: bool
) -> None:
    query = f"SELECT id FROM {pg.table('kinds&infinity=clamp')} WHERE {condition}"
    assert [it for (it,) in client.rows(query)] == ids
    assert ("FilterExec" not in client.sql(f"EXPLAIN {query}")) == is_pushed


def test_a_large_table_is_split_unless_little_of_it_is_wanted(pg: Database, client: Shoal) -> None:
    query = f"SELECT id FROM {pg.table('accounts&connections=3')}"
    assert "3 tasks" in client.sql(f"EXPLAIN {query}")
    assert client.rows(query) == pg.rows("SELECT id FROM accounts ORDER BY ctid")
    assert "ranges=1," in client.sql(f"EXPLAIN {query} WHERE id = 7")
    assert "LIMIT 3" in client.sql(f"EXPLAIN {query} LIMIT 2 OFFSET 1")
    assert client.rows(f"{query} WHERE id > 5 LIMIT 2 OFFSET 1") == [(7,), (8,)]


def test_a_view_of_a_partitioned_table_has_its_present_rows(pg: Database, client: Shoal) -> None:
    pg.run("""CREATE SCHEMA sales; CREATE TABLE sales."A b" (id int, pad char(500)) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF sales."A b" FOR VALUES FROM (0) TO (1000) WITH (fillfactor = 10);
        CREATE TABLE high PARTITION OF sales."A b" DEFAULT WITH (fillfactor = 10)""")
    client.sql("CREATE VIEW lake.sales AS FROM " + pg.table('sales."A b"').replace("postgres:", "postgresql:"))
    query = f"SELECT count(*), count(DISTINCT id) FROM lake.sales JOIN {pg.table('accounts')} USING (id)"
    assert client.rows(query) == [(0, 0)]
    pg.run("""INSERT INTO sales."A b" SELECT generate_series(1, 5000), ''""")
    assert client.rows(query) == [(5000, 5000)]
    assert "3 tasks" in client.sql("EXPLAIN FROM lake.sales")
    assert "cannot follow" in client.error("CREATE MATERIALIZED VIEW lake.kept AS FROM lake.sales")


def test_a_query_that_runs_in_one_task_reads_and_writes(pg: Database, client: Shoal) -> None:
    steps = f"SELECT 1 AS n UNION ALL SELECT r.n + 1 FROM r JOIN {pg.table('kinds')} ON id = r.n"
    client.sql(f"COPY (WITH RECURSIVE r AS ({steps}) FROM r) TO {pg.table('steps')}")
    assert pg.rows("SELECT sum(n) FROM steps") == [(15,)]


def test_a_write_is_whole_or_absent(pg: Database, client: Shoal) -> None:
    pg.run("CREATE TABLE stock (id serial PRIMARY KEY, n int CHECK (n < 10))")
    stock = pg.table("stock")
    client.sql(f'COPY (SELECT 1 AS n) TO {stock}; COPY (SELECT 2 AS "N") TO {stock}')
    client.sql(f"COPY (SELECT id, n * 2 AS n FROM {stock}) TO {stock} (OVERWRITE)")
    assert "stock_n_check" in client.error(f"COPY (FROM range(50000) t(n)) TO {stock} (OVERWRITE)")
    assert "no column other" in client.error(f"COPY (SELECT 1 AS other) TO {stock}")
    assert "inside a transaction" in client.error(f"BEGIN; COPY (SELECT 1 AS n) TO {stock}; COMMIT")
    pg.run("CREATE TABLE parts (id int REFERENCES stock ON DELETE CASCADE)")
    assert "would change parts" in client.error(f"COPY (SELECT 1 AS n) TO {stock} (OVERWRITE)")
    assert pg.rows("TABLE stock ORDER BY id") == [(1, 2), (2, 4)]


def test_a_write_whose_answer_is_lost_is_found(pg: Database, client: Shoal) -> None:
    job, session = start_unanswered_write(pg, client, "unanswered")
    pg.rows(f"SELECT pg_terminate_backend({session})")
    assert answer_of(client, job).endswith(",1")
    assert pg.rows("TABLE unanswered") == [(1,)]


def test_what_cannot_be_done_is_refused_without_the_password(pg: Database, client: Shoal) -> None:
    kinds = pg.table("kinds")
    for statement, message in [
        (f"INSERT INTO {kinds} VALUES (1)", "written by COPY"),
        (f"DROP TABLE {kinds}", "written by COPY"),
        (f"FROM {kinds} VERSION AS OF 1", "neither files nor versions"),
        (f"COPY (SELECT 1) TO {kinds} (FORMAT csv)", "no option FORMAT"),
        (f"SELECT nothing FROM {kinds}", "no column nothing"),
        (f"FROM {pg.table('missing')}", "there is no table"),
        (f"FROM {pg.table('kinds&user=admin')}", "cannot log in"),
        (f"FROM '{pg.url}?query=DELETE FROM kinds RETURNING id'", "syntax error"),
        (f"FROM '{pg.url}2?table=kinds'", "--allow-remote"),
        ("FROM " + kinds.replace("//", f"//app:{PASSWORD}@"), "holds a password"),
        ("CREATE MACRO lake.m() AS TABLE FROM " + pg.table(f"kinds&password={PASSWORD}"), "holds a password"),
        ("COPY (SELECT 1) TO " + pg.table(f"kinds&password={PASSWORD}"), "holds a password"),
    ]:
        error = client.error(statement)
        assert message in error and PASSWORD not in error
    assert PASSWORD not in client.run("job", "ls", "--json")
    harness.wait("the end of all sessions", lambda: not pg.sessions())


def test_a_key_has_only_its_own_rights(pg: Database, client: Shoal) -> None:
    def with_key(*options: str) -> Shoal:
        return client.given(SHOAL_KEY=json.loads(client.run("key", "new", "--json", *options))["token"])

    narrow, reader = with_key("narrow", "--bucket", "lake"), with_key("reader", "--read-only")
    client.sql(f"CREATE VIEW lake.kinds AS FROM {pg.table('kinds')}")
    assert reader.rows("SELECT count(*) FROM lake.kinds") == [(4,)]
    for statement in f"COPY (SELECT 1) TO {pg.table('denied')}", f"FROM '{pg.url}?query=SELECT 1'":
        assert b"read-only" in reader.attempt("sql", statement).stderr
    assert b"no access to databases" in narrow.attempt("sql", "FROM lake.kinds").stderr


def test_the_stricter_sslmode_holds(pg: Database, tmp_path: Path) -> None:
    def query(mode: str, url: str = pg.url) -> str:
        return f"FROM '{url}?sslmode={mode}&query=SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'"

    def log_in(url: str, *settings: str) -> None:
        local.run("credentials", "add", "db", url, "--replace", "user=app", f"password={PASSWORD}", *settings)

    local, root = Shoal(tmp_path, {}), f"sslrootcert=@{pg.folder}/server.crt"
    log_in(pg.url)
    assert [local.rows(query(mode)) for mode in ("disable", "require")] == [[(False,)], [(True,)]]
    assert "certificate" in local.error(query("verify-ca"))
    log_in(pg.url, root, "sslmode=verify-ca")
    assert local.rows(query("disable")) == [(True,)]
    assert "not valid for name" in local.error(query("verify-full"))
    log_in(by_name := pg.url.replace("127.0.0.1", "localhost"), root)
    assert local.rows(query("verify-full", by_name)) == [(True,)]


def test_a_cancelled_job_leaves_no_session(pg: Database, client: Shoal) -> None:
    with scan_under_way(pg, client) as job:
        client.run("job", "cancel", job)
        harness.wait("the end of all sessions", lambda: not pg.sessions())


def test_a_table_that_is_reloaded_while_a_query_waits_does_not_seem_empty(pg: Database, client: Shoal) -> None:
    pg.run("CREATE TABLE reloaded AS SELECT 1 AS n")
    with pg.admin.transaction():
        pg.admin.execute("TRUNCATE reloaded; INSERT INTO reloaded VALUES (2)")
        job = client.run("sql", "--detach", f"FROM {pg.table('reloaded')}").strip()
        harness.wait("a wait for the lock", lambda: pg.rows("SELECT 1 FROM pg_locks WHERE NOT granted"))
    assert answer_of(client, job) == "2"


@pytest.mark.slow
def test_a_query_gives_way_to_an_alter_table_that_blocks_its_tasks(pg: Database, client: Shoal) -> None:
    with scan_under_way(pg, client) as job:
        pg.admin.execute("SELECT pg_advisory_unlock(1); ALTER TABLE accounts ADD note text")
    assert answer_of(client, job) in ("20000,0", "20000,200")


def test_a_job_keeps_its_snapshot_when_a_worker_dies(pg: Database, tmp_path: Path) -> None:
    with peers_for(pg, tmp_path, 3) as peers:
        with scan_under_way(pg, peers[0].shoal) as job:
            harness.wait("scans on all peers", lambda: len(pg.sessions("wait_event = 'advisory'")) >= 6)
            peers[1].process.kill()
        assert answer_of(peers[0].shoal, job) == "20000,0"
        harness.wait("the end of all sessions", lambda: not pg.sessions())


def test_a_takeover_reads_a_new_snapshot_and_repeats_no_write(pg: Database, tmp_path: Path) -> None:
    with peers_for(pg, tmp_path, 3) as peers:
        write, session = start_unanswered_write(pg, peers[0].shoal, "once")
        with scan_under_way(pg, peers[0].shoal) as read:
            peers[0].process.kill()
            peers[0].process.wait()
        pg.rows(f"SELECT pg_terminate_backend({session})")
        assert answer_of(peers[1].shoal, read) == "20000,200"
        assert answer_of(peers[1].shoal, write).endswith(",1")
        assert pg.rows("TABLE once") == [(1,)]


def test_spark_reads_and_writes_by_jdbc(pg: Database, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    from pyspark.errors import PySparkException
    from pyspark.sql import SparkSession

    url, login = pg.url.replace("postgres:", "jdbc:postgresql:"), {"user": "app", "password": PASSWORD}
    with harness.serving_command(Shoal(tmp_path, {}), "spark", "--listen", "127.0.0.1:0") as told:
        spark = SparkSession.builder.remote(told["SPARK_REMOTE"]).create()
        try:
            first = spark.read.jdbc(url, "kinds", properties=login).filter("id = 1 AND m = 'sad'")
            assert [(row.p, row.a) for row in first.collect()] == [(Decimal("-1234567.89"), [1, None])]
            first.explain(True)
            plan = capsys.readouterr().out
            assert '"id" = 1' in plan and PASSWORD not in plan
            first.write.jdbc(url, "frame", properties=login)
            with pytest.raises(PySparkException, match="already exists"):
                first.write.jdbc(url, "frame", properties=login)
            seven = spark.read.format("jdbc").options(url=url, query="SELECT 7 AS k", **login).load()
            for mode in "overwrite", "append", "ignore":
                seven.write.jdbc(url, "frame", mode, login)
            total = spark.read.jdbc(url, "(SELECT sum(k) AS k FROM frame) AS s", properties=login)
            total.write.option("truncate", True).jdbc(url, "frame", "overwrite", login)
            assert pg.rows("TABLE frame") == [(14,)]
        finally:
            spark.stop()


def test_the_password_of_a_spark_program_is_not_stored(pg: Database, tmp_path: Path) -> None:
    from pyspark.sql import SparkSession

    url, login = pg.url.replace("postgres:", "jdbc:postgresql:"), {"user": "app", "password": PASSWORD}
    address = f"127.0.0.1:{harness.free_port()}"
    with harness.peers(Shoal(tmp_path, {}), 1, "--allow-remote", pg.url, "--spark", address) as (peer,):
        spark = SparkSession.builder.remote(f"sc://{address}").create()
        try:
            thirds = spark.read.jdbc(f"{url}?password={PASSWORD}&user=app", "(SELECT 2 / 3.0 AS n) AS s")
            thirds.createTempView("thirds")
            peer.shoal.run("secret", "rotate")
            spark.table("thirds").write.jdbc(url, "rounded_thirds", properties=login)
        finally:
            spark.stop()
    assert pg.rows("TABLE rounded_thirds") == [(Decimal("0.666666666666666667"),)]
    files = (it.read_bytes() for it in peer.folder.rglob("*") if it.is_file())
    has_record, has_password = zip(*((b"rounded_thirds" in it, PASSWORD.encode() in it) for it in files))
    assert any(has_record) and not any(has_password)
