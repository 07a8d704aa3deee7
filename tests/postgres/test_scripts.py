"""What ordinary scripts for PostgreSQL have, beside PostgreSQL."""

from __future__ import annotations

import json
from typing import Any

import psycopg
import pytest
from servers import Server

NUMBERS = ["0", "0.004", "-0.004", "0.5", "-5", "12", "999.995", "1234.5", "-1234.567", "123456789"]
PATTERNS = [
    *("9", "0000", "999.99", "990.00", "9,999.99", "9G999D9", "FM9999.00", "FM999,999.99", "FM0000", "FM990.09"),
    *("S9999", "9999S", "9999MI", "MI9999", "SG9999", "9999PR", "FM$9,999.00", '9999" kg"', "990.0%"),
]

CHANGES = """
CREATE TABLE {0} (id int, v text DEFAULT 'new', n numeric(5, 2))
INSERT INTO {0} (id, n) VALUES (1, 1), (2, 2.5), (3, NULL) RETURNING *
UPDATE {0} AS t SET n = n * 2 WHERE id < 3 RETURNING t.id, n AS twice
UPDATE {0} SET n = 0 WHERE id = 9 RETURNING id
DELETE FROM {0} WHERE id = 1 RETURNING v, id
SELECT * INTO {0}_copy FROM {0} WHERE id = 2
SELECT * FROM {0}_copy
CREATE TABLE {0}_shape AS SELECT id, n FROM {0} WITH NO DATA
SELECT * FROM {0}_shape
DELETE FROM {0} RETURNING id
CREATE TABLE _{0} (begins time, lasts interval)
INSERT INTO _{0} VALUES ('08:30', '10 hours'), ('22:00:00.5', '2 hours'), (NULL, '1 day -0.5 seconds')
UPDATE _{0} SET lasts = lasts + interval '1 minute' WHERE begins > '12:00'
SELECT * FROM _{0} WHERE lasts > interval '3 hours'
SELECT max(begins), min(lasts) FROM _{0}
SELECT tablename FROM pg_tables WHERE tablename = '_{0}'
CREATE TABLE {0}_spans AS SELECT timestamp '2020-03-01 10:00' - timestamp '2020-01-01' AS d, N'Leith '::varchar AS city
SELECT d::text, extract(day FROM d)::int, city FROM {0}_spans
CREATE TABLE {0}_waits (id int, pause interval DEFAULT '90')
INSERT INTO {0}_waits (id) VALUES (1) RETURNING pause
"""

DOCUMENTS = [
    "json_build_object('id', id, 'name', name, 'tags', json_build_array(1, NULL, 'a\"b'), 'none', NULL)",
    "json_agg(json_build_object('id', id) ORDER BY id DESC)",
    "jsonb_agg(name ORDER BY id) FILTER (WHERE id > 0)",
    "json_agg(id) FILTER (WHERE false)",
    "json_object_agg(id, name)",
    "json_object_agg(name, id) FILTER (WHERE name IS NOT NULL)",
    "json_build_array(interval '90 minutes', timestamp '2020-03-01 10:00' - timestamp '2020-01-01', 'ab'::bytea)",
    "json_build_object('all', (SELECT json_agg(n ORDER BY n) FROM generate_series(1, 2) n), 'doc', '{\"a\": 1}'::json)",
]

SHOP = r"""
DROP DATABASE IF EXISTS records;
CREATE DATABASE records WITH ENCODING 'UTF8';
\c records;
CREATE TABLE artist (artist_id INT NOT NULL, name VARCHAR(120), CONSTRAINT artist_pkey PRIMARY KEY (artist_id));
CREATE TABLE album (id INT PRIMARY KEY, code TEXT UNIQUE, artist_id INT REFERENCES artist (artist_id));
ALTER TABLE album ADD CONSTRAINT album_fkey FOREIGN KEY (artist_id) REFERENCES artist (artist_id) ON DELETE NO ACTION;
ALTER TABLE album OWNER TO CURRENT_USER;
CREATE INDEX album_idx ON album (artist_id);
INSERT INTO artist (artist_id, name) VALUES (1, N'Tones');
"""


def answer(connection: Any, statement: str) -> Any:
    cursor = connection.execute(statement)
    return cursor.description and ([it.name for it in cursor.description], sorted(cursor.fetchall(), key=repr))


def test_numbers_are_written_by_their_patterns(db: Any, oracle: Server) -> None:
    numbers = ", ".join(f"({it}::numeric(12, 3))" for it in NUMBERS)
    patterns = ", ".join(f"('{it}')" for it in PATTERNS)
    query = f"SELECT n::text, p, to_char(n, p) FROM (VALUES {numbers}) a (n), (VALUES {patterns}) b (p)"
    with oracle.connect() as theirs:
        expected = set(theirs.execute(query))
    assert sorted(set(db.execute(query)) ^ expected) == []


def test_statements_give_what_they_give_there(db: Any, oracle: Server) -> None:
    with oracle.connect() as theirs:
        for statement in CHANGES.format("scripted").strip().splitlines():
            assert answer(db, statement) == answer(theirs, statement), statement
    with db.cursor() as cursor:
        cursor.executemany("INSERT INTO scripted (id) VALUES (%s) RETURNING id, v", [(7,), (8,)], returning=True)
        assert (cursor.fetchall(), cursor.nextset(), cursor.fetchall()) == ([(7, "new")], True, [(8, "new")])
    for returned in "id + 1", "1", "id, current_date", "id ISNULL":
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            db.execute(f"DELETE FROM scripted RETURNING {returned}")
    with pytest.raises(psycopg.errors.FeatureNotSupported):
        db.execute("DELETE FROM scripted USING scripted_copy RETURNING *")
    assert db.execute("SELECT count(*) FROM scripted").fetchall() == [(2,)]


def test_documents_are_built_as_there(db: Any, oracle: Server) -> None:
    with oracle.connect() as theirs:
        for document in DOCUMENTS:
            query = f"SELECT ({document})::text FROM (VALUES (1, 'ada'), (2, NULL)) t (id, name)"
            ours, expected = ([it and json.loads(it) for (it,) in side.execute(query)] for side in (db, theirs))
            assert ours == expected, document
    with pytest.raises(psycopg.Error, match="may be JSON or a text"):
        db.execute("SELECT json_agg(it) FROM (SELECT json_build_object('a', 1) AS it) t")
    with pytest.raises(psycopg.Error, match="key of a JSON object is NULL"):
        db.execute("SELECT json_object_agg(name, id) FROM (VALUES (1, 'ada'), (2, NULL)) t (id, name)")


def test_a_temporary_table_may_end_with_its_transaction(db: Any) -> None:
    for _ in range(2):
        with db.transaction():
            db.execute("CREATE TEMP TABLE passing ON COMMIT DROP AS SELECT 1 AS a")
            assert db.execute("SELECT * FROM passing").fetchall() == [(1,)]
    with pytest.raises(psycopg.errors.UndefinedTable):
        db.execute("SELECT * FROM passing")
    db.execute("CREATE TEMP TABLE staying AS SELECT 1 AS a")
    with db.transaction():
        db.execute("CREATE TEMP TABLE IF NOT EXISTS staying (a int) ON COMMIT DROP")
    assert db.execute("SELECT * FROM staying").fetchall() == [(1,)]


def test_files_become_a_table_only_if_it_keeps_all_that_they_have(db: Any, mesh: Server) -> None:
    mesh.run("sql", 'SELECT 1::BIGINT AS id, 1.5::DOUBLE AS "Amount"', "-o", str(mesh.home / "a.parquet"))
    mesh.run("put", str(mesh.home / "a.parquet"), "plain/paid/")
    db.execute("CREATE TABLE 'plain/outer/inner' AS SELECT 1::BIGINT AS id")
    for table, refusal in [
        ("paid (id bigint, Amount float8)", "would lose or change"),
        ('paid (id bigint, "Amount" int)', "would lose or change"),
        ("paid (id bigint)", "would lose or change"),
        ('paid (id bigint, "Amount" float8, note text)', "has the column note"),
        ("payed (id bigint)", "no files"),
        ('"outer" (id bigint)', "files of the Delta table"),
    ]:
        with pytest.raises(psycopg.Error, match=refusal):
            db.execute(f"CREATE TABLE plain.{table} FROM FILES")
    for _ in range(2):
        db.execute('CREATE TABLE IF NOT EXISTS plain.paid (id bigint, "Amount" float8) FROM FILES')
    assert db.execute("SELECT * FROM plain.paid").fetchall() == [(1, 1.5)]


def test_a_script_with_a_database_and_keys_loads_twice(mesh: Server) -> None:
    for _ in range(2):
        done = mesh.attempt_program("psql", "-X", "-v", "ON_ERROR_STOP=1", stdin=SHOP.encode())
        assert done.returncode == 0, done.stderr
    with mesh.connect(dbname="records") as db:
        assert db.execute("SELECT name FROM artist").fetchall() == [("Tones",)]
        with pytest.raises(psycopg.errors.NotNullViolation):
            db.execute("INSERT INTO album (code) VALUES ('a')")
        with pytest.raises(psycopg.errors.ForeignKeyViolation):
            db.execute("INSERT INTO album VALUES (1, 'a', 2)")
    with pytest.raises(psycopg.OperationalError, match="does not exist"):
        mesh.connect(dbname="none")


def test_a_drop_names_the_views_that_it_breaks(db: Any, mesh: Server) -> None:
    told: list[str] = []
    db.add_notice_handler(lambda notice: told.append(notice.message_primary))
    db.execute("CREATE TABLE needed (a int); CREATE VIEW needing AS SELECT a FROM needed")
    db.execute("DROP TABLE needed")
    assert len(told) == 1 and "public.needing" in told[0]
    db.execute("CREATE TABLE needed (a int)")
    assert b"public.needing" in mesh.attempt("sql", "DROP TABLE public.needed").stderr


def test_one_setting_frees_the_old_versions_that_the_doctor_finds(mesh: Server) -> None:
    retention = "TBLPROPERTIES ('delta.deletedFileRetentionDuration' = 'interval 0 hours')"
    rebuild = f"CREATE OR REPLACE TABLE nightly.t {retention} AS SELECT md5(i::TEXT) AS a FROM range(60000) r (i)"

    def files() -> int:
        return mesh.run("ls", "nightly/t/").count(".parquet")

    for _ in range(3):
        mesh.run("sql", rebuild)
    findings = [it for it in json.loads(mesh.attempt("doctor", "--json").stdout) if "nightly/t" in it["what"]]
    assert ["--auto-vacuum on" in it["remedy"] for it in findings] == [True]
    before = files()
    mesh.run("settings", "--auto-vacuum", "on")
    try:
        mesh.run("sql", rebuild)
    finally:
        mesh.run("settings", "--auto-vacuum", "off")
    assert files() == before // 3 * 2
