"""Message by message, a mesh replies as PostgreSQL does: bytes of values, types, tags, states and SQLSTATEs."""

from __future__ import annotations

from messages import SYNC, bind, compare, connected, execute, message, parse, run
from servers import Server

VALUES = {
    "boolean": ["true", "false"],
    "smallint": ["-32768"],
    "integer": ["2147483647"],
    "bigint": ["-9223372036854775808"],
    "real": ["0.1", "0.0001", "1e-5", "999999", "1e6", "NaN"],
    "double precision": ["-0", "0.0001", "1.5e-300", "123456789012345", "1e15", "-Infinity"],
    "numeric(30, 9)": ["0", "-0.000000001", "10000", "123456789012345678901.5"],
    "text": ["", "NULL", 'a "b",\t\\ {é}\n'],
    "date": ["0001-01-01", "1999-12-31", "9999-12-31"],
    "time": ["00:00:00", "23:59:59.1234"],
    "timestamp": ["1969-12-31 23:59:59.999999", "2026-01-31 12:00:00"],
    "timestamptz": ["2026-07-01 12:00:00.5+02:00"],
    "interval": ["0 days", "14 months 1 day", "-3 days 4 hours 0.5 seconds", "-100 hours"],
}


def test_values_have_the_same_bytes(mesh: Server, oracle: Server) -> None:
    requests: list[str | bytes] = []
    for name, texts in VALUES.items():
        values = ", ".join([f"'{text}'::{name}" for text in texts] + [f"NULL::{name}"])
        query = f"SELECT {values}, ARRAY[{values}]"
        requests += [query, run(query, binary=True) + SYNC]
    zoned = "SELECT '2026-07-01 12:00:00Z'::timestamptz, decode('00ff', 'hex')"
    compare(mesh, oracle, *requests, "SET TimeZone = 'America/St_Johns'", zoned, run(zoned, binary=True) + SYNC)


def test_tags_and_errors(mesh: Server, oracle: Server) -> None:
    script = """
        CREATE SCHEMA tags
        CREATE SCHEMA tags
        CREATE TABLE tags.t (a int NOT NULL CHECK (a > 0), b varchar(3))
        CREATE TABLE tags.t (a int)
        /* a /* nested */ comment */ INSERT INTO tags.t VALUES (1, ';'), (2, $$;$$);
        WITH n (a) AS (SELECT 3) INSERT INTO tags.t (a) SELECT a FROM n
        INSERT INTO tags.t (a) VALUES (NULL)
        INSERT INTO tags.t (a) VALUES ('x')
        INSERT INTO tags.t (a) VALUES (3000000000)
        INSERT INTO tags.t (a) VALUES (0)
        INSERT INTO tags.t VALUES (1, 'long')
        CREATE TEMP TABLE u AS SELECT a + 1 AS a FROM tags.t
        UPDATE tags.t SET b = 'y' WHERE a > 1
        MERGE INTO tags.t USING u ON t.a = u.a WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (a) VALUES (u.a)
        DELETE FROM tags.t WHERE a = 4
        SELECT a / 0 FROM tags.t
        SELECT a, count(*) FROM tags.t
        SELECT a FROM tags.t, u
        SELECT nothing FROM tags.t
        SELECT nothing(1)
        SELECT * FROM nothing
        SELECT 'x'::int
        SELECT 'x'::date
        SELECT 'x'::timestamp
        SELECT 'x'::interval
        SELECT 1::nothing
        SELECT lower(1, 2)
        SELECT sqrt(-1)
        SELECT 'a' ~ '('
        SELECT now() AT TIME ZONE 'nowhere'
        SELECT (SELECT a FROM u)
        SELECT 'open
        SELEC 1
        SHOW nothing
        SHOW transaction_isolation
        SET application_name = 'tags'
        CREATE OR REPLACE VIEW tags.v AS SELECT a FROM tags.t
        DROP VIEW tags.v
        ALTER TABLE tags.t ADD COLUMN c date
        COMMENT ON TABLE tags.t IS 'a table'
        TRUNCATE tags.t
        SELECT a, c FROM tags.t
        VACUUM tags.t
        DROP TABLE tags.t
        DISCARD ALL
        SELECT * FROM u
    """
    compare(mesh, oracle, *script.splitlines(), message("Q", b"SELECT '\xff'\0"), "; -- nothing")


def test_transactions(mesh: Server, oracle: Server) -> None:
    script = """
        CREATE TABLE blocks (a int)
        COMMIT; ROLLBACK; SAVEPOINT s
        INSERT INTO blocks VALUES (1); SELECT * FROM nothing
        INSERT INTO blocks VALUES (2); COMMIT; INSERT INTO blocks VALUES (3); SELECT * FROM nothing
        INSERT INTO blocks VALUES (4); BEGIN; BEGIN; SAVEPOINT s
        INSERT INTO blocks VALUES (5); SELECT * FROM nothing
        SELECT 1
        ROLLBACK TO t
        ROLLBACK TO s; RELEASE s; END
        START TRANSACTION; DELETE FROM blocks; SET application_name = 'x'; VACUUM blocks; SELECT 1
        COMMIT
        SET TRANSACTION READ ONLY; DELETE FROM blocks
        SELECT a FROM blocks ORDER BY a
    """
    compare(mesh, oracle, *script.splitlines())


def test_pipelines_are_transactions(mesh: Server, oracle: Server) -> None:
    insert, rows = "INSERT INTO piped VALUES ($1)", "SELECT a FROM piped ORDER BY a"
    compare(
        mesh,
        oracle,
        "CREATE TABLE piped (a int)",
        run(insert, "1") + run(insert, "2") + run(rows) + run(insert, "3") + SYNC,
        run(insert, "4") + run(insert, "x") + run(insert, "5") + SYNC,
        run(insert, "3000000000") + parse(insert, "later") + run(insert, "6") + SYNC,
        bind("7", statement="later") + SYNC,
        run("DELETE FROM piped") + message("H") + run("SELECT * FROM nothing") + run(rows) + SYNC,
        run(insert) + SYNC,
        run("SELECT 1; SELECT 2") + SYNC,
        run("") + run(rows) + SYNC,
        parse("SELECT * FROM piped", "all") + message("D", "Sall") + parse(rows, "all") + SYNC,
        "ALTER TABLE piped ADD COLUMN b int",
        bind(statement="all") + execute() + SYNC,
        'DEALLOCATE "all"; DEALLOCATE ALL; DEALLOCATE "all"',
    )


def test_portals_and_cursors(mesh: Server, oracle: Server) -> None:
    rows = "SELECT a::int FROM generate_series(1, 6) AS t (a) ORDER BY 1"
    compare(
        mesh,
        oracle,
        parse(rows) + bind(portal="p") + execute("p", 3) * 4 + SYNC,
        execute("p") + SYNC,
        f"DECLARE c CURSOR FOR {rows}",
        f'BEGIN; DECLARE C BINARY CURSOR FOR {rows}; DECLARE "H" NO SCROLL CURSOR WITH HOLD FOR {rows}',
        "FETCH c; MOVE 2 IN c",
        run("FETCH FORWARD 1 FROM c") + execute("c", 2**31 - 1) + SYNC,
        'COMMIT; FETCH ALL "H"; CLOSE "H"; FETCH c',
    )


def test_parameters_get_the_types_of_what_they_meet(mesh: Server, oracle: Server) -> None:
    script = """
        SELECT $1, $2::smallint, CAST($3 AS date[])
        SELECT * FROM met WHERE i = $1 AND $2 < n AND d BETWEEN $3 AND $4 AND s LIKE $5 LIMIT $6 OFFSET $7
        SELECT i FROM met WHERE i IN ($1, $2) OR d = ANY($3) OR s <> ALL($4) OR $5
        SELECT t + $1, coalesce(d, $2), lower($3), (i * $4)::int, CASE WHEN $5 THEN n ELSE $6 END FROM met
        SELECT count(*) FROM met WHERE i IN (SELECT i FROM met WHERE t > $1) HAVING count(*) > $2
        SELECT date_trunc($1, t), s || $2 FROM met
        SELECT i FROM met WHERE $1
        SELECT * FROM generate_series(3000000000, $1)
        SELECT i FROM met WHERE (i, d) > ($1, $2)
        INSERT INTO met VALUES ($1, $2, $3, $4, $5)
        INSERT INTO met (d, i) VALUES ($1, 1), ('2026-01-01', $2)
        INSERT INTO met (n, i) SELECT $1, i FROM met WHERE d = $2
        UPDATE met SET n = $1, i = i + $2 WHERE t < $3
        DELETE FROM met WHERE i = ANY($1)
        MERGE INTO met USING met o ON met.i = o.i WHEN MATCHED AND o.d = $1 THEN UPDATE SET t = $2
        EXPLAIN SELECT * FROM met WHERE i = $1
        SHOW TimeZone
    """
    described = [parse(sql) + message("D", "S") + SYNC for sql in script.splitlines()]
    compare(mesh, oracle, "CREATE TABLE met (i int, n numeric(8, 2), d date, t timestamp, s text)", *described)


def test_parameters_as_text(mesh: Server, oracle: Server) -> None:
    values = [(name, text) for name, texts in VALUES.items() for text in texts[-1:]]
    values += [("boolean", "on"), ("numeric(9, 3)", "-1.5E+2"), ("bytea", "\\x00fF"), ("bytea", "a\\000\\\\")]
    values += [("interval", "1 year 2 mons 1 day -02:03:04.5"), ("timestamp", "2026-01-31 12:00:00-05")]
    values += [("int[]", "{}"), ("text[]", '{ a b ,"\\"",null,"NULL"}'), ("int[]", "{1,"), ("text", "'; --\\")]
    compare(mesh, oracle, *(run(f"SELECT $1::{name}", text) + SYNC for name, text in values))


def test_copy(mesh: Server, oracle: Server) -> None:
    def copy(options: str, data: bytes, end: bytes = message("c")) -> bytes:
        pieces = [message("d", data[at : at + 7]) for at in range(0, len(data), 7)]
        return message("Q", f"COPY copied {options}") + b"".join(pieces) + end

    formats = ["", "CSV HEADER", "(FORMAT binary)", "(FORMAT csv, DELIMITER ';', NULL '-', FORCE_QUOTE *)"]
    compare(
        mesh,
        oracle,
        "CREATE TABLE copied (a int, s text, b bytea, l int[], f boolean)",
        copy("FROM STDIN", b""),
        "COPY copied TO STDOUT BINARY",
        copy("FROM STDIN", b"1\ta\\tb\\101\\\\N\t\\\\x00\t{1,NULL}\tt\n2\t\\N\t\\N\t\\N\t\\N\n\\.\n"),
        copy("(s, a) FROM STDIN WITH (FORMAT csv, HEADER)", b's,a\r\n"",3\r\n,4\r\n"x""\n,y",5'),
        copy("(a) FROM STDIN", b"6\nx\n7\n8\n9\n"),
        copy("(a) FROM STDIN", b"6\n3000000000\n"),
        copy("(a) FROM STDIN", b"6\n7\t8\n"),
        copy("(s) FROM STDIN CSV", b'"open\n'),
        copy("(a) FROM STDIN", b"6\n", message("f", "the client gives up")),
        "BEGIN",
        copy("(a) FROM STDIN", b"6\n"),
        "ROLLBACK",
        *(f"COPY (SELECT * FROM copied ORDER BY a) TO STDOUT {options}" for options in formats),
    )


def test_times_without_an_offset_are_in_the_zone_of_the_session(mesh: Server, oracle: Server) -> None:
    compare(
        mesh,
        oracle,
        "SET TimeZone = 'Asia/Tokyo'; CREATE TABLE zoned (z timestamptz)",
        message("Q", "COPY zoned FROM STDIN") + message("d", b"2026-01-01 00:00:00\n") + message("c"),
        run("INSERT INTO zoned VALUES ($1)", "2026-01-02 00:00:00") + SYNC,
        run("SELECT z FROM zoned WHERE z >= $1 ORDER BY z", "2026-01-01 00:00:00") + SYNC,
    )


def test_a_bad_message_ends_only_its_connection(mesh: Server) -> None:
    for request, state in [(b"Q\x7f\xff\xff\xff", "54000"), (b"Q\0\0\0\0", "08P01"), (message("B", b"\0"), "08P01")]:
        with connected(mesh) as client:
            assert client.ask(request) == [("E", state)]
