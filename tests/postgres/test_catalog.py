"""The dialect and the catalogue: queries, and the tools that send them, get what PostgreSQL gives."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

import adbc_driver_postgresql.dbapi
import asyncpg
import psycopg
import pytest
import sqlalchemy
from servers import Server

STATEMENTS = Path(__file__).with_name("statements")

MUSEUM = """
CREATE SCHEMA museum;
CREATE TABLE museum.works (
    ID integer NOT NULL, title text, room varchar(5), price numeric(10, 2), weight float, bought timestamp,
    is_shown boolean DEFAULT true, tags text[]
);
INSERT INTO museum.works VALUES
    (1, 'Dunes', 'A', 10.50, 2, '2026-01-02 03:04:05.5', true, ARRAY['oil', 'on wood']),
    (2, 'Tide', 'B', NULL, 0.26, '2026-02-01 00:00:00', false, '{}'::text[]),
    (3, NULL, NULL, 7, NULL, NULL, NULL, NULL);
CREATE VIEW museum.shown AS SELECT id, title, 1 AS One, price::float FROM museum.works WHERE is_shown;
COMMENT ON TABLE museum.works IS $$All that's owned$$;
COMMENT ON COLUMN museum.works.price IS 'In euros';
"""

Compare = Callable[[Callable[[Server], object]], None]


@pytest.fixture(scope="module")
def compare(mesh: Server, oracle: Server) -> Compare:
    def check(ask: Callable[[Server], object]) -> None:
        wanted = ask(oracle)
        assert ask(mesh) == wanted

    check(lambda server: server.psql(MUSEUM))
    return check


def queries(name: str) -> list[Any]:
    lines = enumerate((STATEMENTS / name).read_text().splitlines(), 1)
    return [pytest.param(line, id=f"{name}:{at}") for at, line in lines if line and not line.startswith("--")]


def answer(server: Server, query: str) -> list[list[bytes | None]]:
    """The names of the columns, and then the rows as they are sent."""
    with server.connect() as db:
        result = db.execute(query).pgresult
        columns = range(result.nfields)
        rows = [[result.get_value(row, at) for at in columns] for row in range(result.ntuples)]
        return [[result.fname(at) for at in columns], *rows]


@pytest.mark.parametrize("query", queries("dialect.sql"))
def test_a_query_means_the_same(compare: Compare, query: str) -> None:
    compare(lambda server: answer(server, query))


@pytest.mark.parametrize("query", queries("tools.sql"))
def test_tools_find_the_same_columns_and_the_same_museum(compare: Compare, query: str) -> None:
    def ask(server: Server) -> object:
        names, *rows = answer(server, query)
        ours = [repr(row) for row in rows if "museum" in query + repr(row)]
        return names, len(ours) if query.endswith("-- counted") else sorted(ours)

    compare(ask)


@pytest.mark.parametrize(
    "command", [r"\d", r"\dt", r"\dv", r"\di", r"\df", r"\dn mus*", r"\d works", r"\d+ works", r"\d shown", r"\l shoal"]
)
def test_psql_describes_the_same(compare: Compare, command: str) -> None:
    compare(lambda server: server.psql(f"SET search_path = museum;\n{command}"))


def test_texts_are_stored_as_the_bytes_and_arrays_that_they_spell(compare: Compare) -> None:
    script = r"""
        CREATE TEMP TABLE spelled (n int, b bytea, l int[], t text[], f boolean[]);
        INSERT INTO spelled VALUES (1, '\x00ff', '{1,NULL}', '{a,"b c"}', '{t,f}'), (2, 'a', '{}', NULL, NULL);
        UPDATE spelled SET b = '\x01', l = '{3}' WHERE n = 2;
        SELECT * FROM spelled ORDER BY n;
    """
    compare(lambda server: server.psql(script))


@pytest.mark.parametrize("zone", ["UTC", "Asia/Tokyo"])
def test_times_are_stored_and_printed_the_same(compare: Compare, zone: str) -> None:
    late = "2026-01-01 23:00:00-05"
    script = f"""
        SET TimeZone = '{zone}';
        CREATE TEMP TABLE timed (n numeric, d date, t timestamp, z timestamptz, s text) ON COMMIT PRESERVE ROWS;
        INSERT INTO timed VALUES (1.5, '{late}', '{late}', '{late}', NULL);
        INSERT INTO timed (n, s) SELECT 100, z FROM timed;
        UPDATE timed SET t = '{late}' WHERE n = 100;
        COPY timed FROM STDIN;\n0\t{late}\t{late}\t1/2/2026 3:04\tx\n\\.
        SELECT *, z::text, date_trunc('month', d), (t AT TIME ZONE 'America/Denver')::text FROM timed ORDER BY n;
    """
    compare(lambda server: server.psql(script))


def test_everyday_spellings_give_the_same(compare: Compare) -> None:
    script = """
        CREATE TABLE crew AS SELECT 1 AS id, 'ada' AS member;
        DELETE FROM ONLY crew WHERE id = 2;
        SELECT crew.member member, CREW.* FROM ONLY crew;
        SELECT count(*) FROM generate_series(timestamp '2026-01-01', '2026-01-05', '1 day');
        DROP TABLE crew;
    """
    compare(lambda server: server.psql(script))


def test_generated_times_are_read_the_same(compare: Compare) -> None:
    pick = random.Random(1).choice

    def time() -> str:
        day = pick(["{0}-{1}-{2}", "{0}/{1:02}/{2:02}", "{1}/{2}/{0}"])
        clock = f" {pick(range(1, 13))}:07{pick(['', ':08', ':08.25'])}{pick(['', ' am', ' PM'])}"
        zone = pick(["", " +2", " -0330", " +05:45", " UTC", " Asia/Tokyo"])
        return day.format(pick(range(1960, 2030)), pick(range(1, 13)), pick(range(1, 29))) + pick(["", clock + zone])

    def span() -> str:
        parts = [f"{pick(['', '-', '+ '])}{pick(range(60))}{unit}" for unit in [" years", " mons", "d"]]
        return " ".join(parts[pick(range(3)) :]) + pick(["", " 5", " -1:02", " 1:02:03.5", " 2h3m ago"])

    rows = ", ".join(f"('{time()}', '{time()}', '{span()}')" for _ in range(200))
    values = "a, b, c, a::date, a::timestamptz, age(a::timestamp, b::timestamp), c::interval"
    compare(lambda server: answer(server, f"SELECT {values} FROM (VALUES {rows}) t (a, b, c) ORDER BY 1, 2"))


def test_a_file_keeps_its_own_order_of_day_and_month(mesh: Server) -> None:
    (mesh.home / "days.csv").write_text("day\n01/02/2026\n15/02/2026\n")
    mesh.run("put", "days.csv", "calendar/")
    script = """
        CREATE TEMP TABLE days (day date);
        INSERT INTO days SELECT * FROM 'calendar/days.csv';
        SELECT min(day::date), (SELECT min(day) FROM days) FROM 'calendar/days.csv';
    """
    assert mesh.psql(script, "-Atq") == "2026-02-01|2026-02-01\n"


def test_what_has_less_effect_than_in_postgres_gives_a_warning(db: Any) -> None:
    warnings: list[str] = []
    db.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
    db.execute("CREATE TEMP TABLE tuned (a numeric); ALTER TABLE tuned ADD b numeric(5)")
    db.execute('CREATE INDEX IF NOT EXISTS "on" ON pg_temp.tuned USING btree (a); ANALYZE tuned')
    for words, warning in zip(["no index", "nothing to analyze"], warnings, strict=True):
        assert words in warning


def test_a_query_sees_other_commits_beside_its_own_changes(db: Any, mesh: Server) -> None:
    db.execute("CREATE TABLE followed (a int)")
    with db.transaction():
        db.execute("INSERT INTO followed VALUES (1)")
        mesh.run("sql", "INSERT INTO public.followed VALUES (2)")
        assert db.execute("SELECT count(*) FROM followed").fetchall() == [(2,)]


def test_declared_types_hold_the_same_values_after_copy_and_parameters(compare: Compare) -> None:
    key = "7F3C9A1E52BD4C6F9E0A1B2C3D4E5F60"

    def ask(server: Server) -> object:
        with server.connect() as db:
            db.execute("CREATE TEMP TABLE declared (id uuid, doc jsonb, seen timestamptz(1), rate numeric)")
            row = (key, '{"b":1,"a":[2]}', "2026-01-01 10:00:00.77+02", "0.25")
            with db.cursor().copy("COPY declared FROM STDIN") as copy:
                copy.write_row(row)
            db.execute("INSERT INTO declared VALUES (%s, %s, %s, %s)", row)
            query = "SELECT id::text, doc::text, seen, rate FROM declared WHERE id = %s AND id = ANY(%s)"
            return db.execute(query, [key, [key]]).fetchall()

    compare(ask)


def test_floats_fail_where_they_do_in_postgres(db: Any, oracle: Server) -> None:
    with oracle.connect() as theirs:
        for value in "x / 0", "ln(x - 1)", "log(1, 8)", "acos(x + 1)", "exp(x * 1000)", "x * 1e308 * 10", "(-x) ^ 0.5":
            for side in db, theirs:
                with pytest.raises(psycopg.DataError):
                    side.execute(f"SELECT {value} FROM (SELECT 1::float8 AS x) t")


def test_a_table_has_no_pages_for_duckdb_to_scan_by(compare: Compare, db: Any) -> None:
    assert db.execute("SELECT relpages FROM pg_class WHERE relname = 'works'").fetchall() == [(0,)]


def test_sqlalchemy_reflects_the_same(compare: Compare) -> None:
    def ask(server: Server) -> object:
        engine = sqlalchemy.create_engine(server.url.replace("://", "+psycopg://"), poolclass=sqlalchemy.NullPool)
        found = sqlalchemy.MetaData()
        found.reflect(engine, schema="museum", views=True)
        return [(str(sqlalchemy.schema.CreateTable(it).compile(engine)), it.comment) for it in found.sorted_tables]

    compare(ask)


def test_adbc_finds_the_same_objects(compare: Compare) -> None:
    def ask(server: Server) -> object:
        with adbc_driver_postgresql.dbapi.connect(server.url) as db:
            objects = db.adbc_get_objects(catalog_filter="shoal", db_schema_filter="museum", table_name_filter="works")
            [table] = objects.read_all().to_pylist()[0]["catalog_db_schemas"][0]["db_schema_tables"]
            columns = sorted(table["table_columns"], key=lambda it: it["ordinal_position"])
            return columns, db.adbc_get_table_schema("works", db_schema_filter="museum")

    compare(ask)


def test_asyncpg_learns_the_types_of_arrays(compare: Compare) -> None:
    async def ask(server: Server) -> object:
        db = await asyncpg.connect(server.url)
        row = await db.fetchrow("SELECT array_agg(price ORDER BY id) FROM museum.works WHERE id = ANY($1)", [1, 3])
        await db.close()
        return tuple(row)

    compare(lambda server: asyncio.run(ask(server)))


def test_the_statements_of_dbt_leave_the_same_rows(compare: Compare) -> None:
    def ask(server: Server) -> object:
        for connection in (STATEMENTS / "dbt.sql").read_text().split("\n\n")[1:]:
            with server.connect() as db:
                for message in connection.splitlines():
                    db.execute(message)
        with server.connect() as db:
            names = db.execute("SELECT table_name FROM information_schema.tables WHERE table_schema = 'rentals'")
            return {name: Counter(db.execute(f"SELECT * FROM rentals.{name}")) for (name,) in names}

    compare(ask)


def test_the_catalogue_shows_a_transaction_its_own_changes(mesh: Server, db: Any) -> None:
    query = "SELECT table_name || '.' || column_name FROM information_schema.columns WHERE table_name ~ '^draft'"
    db.execute("CREATE TABLE draft (a int)")
    assert db.execute(query).fetchall() == [("draft.a",)]
    with db.transaction():
        db.execute("ALTER TABLE draft ADD COLUMN b int; CREATE TEMP TABLE draft2 (c int)")
        assert sorted(db.execute(query)) == [("draft.a",), ("draft.b",), ("draft2.c",)]
        assert answer(mesh, query)[1:] == [[b"draft.a"]]
    assert sorted(answer(mesh, query)[1:]) == [[b"draft.a"], [b"draft.b"]]


def test_a_folder_of_files_is_a_table(mesh: Server) -> None:
    (mesh.home / "visits.csv").write_text("day,guests\n2026-01-01,3\n")
    mesh.run("put", "visits.csv", "door/visits/")
    assert mesh.psql(r"\d door.visits", "-At") == "day|date|||\nguests|bigint|||\n"


def test_a_folder_that_is_not_named_is_described_by_its_outermost_files(mesh: Server, db: Any) -> None:
    (mesh.home / "days").mkdir()
    for day in range(9):
        (mesh.home / f"days/{day}.csv").write_text({4: "n,middle\n1,2\n", 8: "n,last\n1,2\n"}.get(day, "n\n1\n"))
    mesh.run("put", "days/", "landing/days/")
    columns = "SELECT column_name FROM information_schema.columns WHERE table_schema = 'landing'"
    for condition, names in [("", "last n"), ("AND table_name = 'days'", "last middle n"), ("", "last middle n")]:
        assert [name for (name,) in db.execute(f"{columns} {condition} ORDER BY 1")] == names.split()


def test_a_view_keeps_its_dialect(mesh: Server, db: Any) -> None:
    db.execute("CREATE VIEW kept AS SELECT 0.1 + 0.2 AS Exact, count(*) FROM pg_views WHERE viewname = 'kept'")
    assert mesh.rows('SELECT "exact", count FROM public.kept') == [(Decimal("0.3"), 1)]
    assert "SELECT 0.1 + 0.2" in mesh.psql(r"\d+ kept")


@pytest.mark.parametrize(
    ("statement", "words"),
    [
        ("CREATE UNIQUE INDEX i ON t (a) WHERE a > 0", "with WHERE, is not supported"),
        ("ALTER TABLE t OWNER TO ada", "OWNER TO another role is not supported"),
        ("CREATE INDEX ON nothing (a)", "there is no table"),
        ("SELECT count(b.*) FROM pg_am a LEFT JOIN pg_am b ON false", "over an outer join"),
        ("SELECT 'tea'::jsonb || '{}'", "JSON"),
        ("GRANT SELECT ON t TO ada", "GRANT is not supported"),
        ("SELECT 'nothing'::regclass", "there is no table nothing"),
        ("SELECT * FROM pg_catalog.pg_nothing", "there is no table"),
        ("SELECT '{{1},{2}}'::int[]", "no array of one dimension"),
        ("""SELECT 'a' COLLATE "de_DE" """, "COLLATE is not supported"),
    ],
)
def test_what_is_missing_is_refused_by_name(db: Any, statement: str, words: str) -> None:
    with pytest.raises(psycopg.Error, match=words):
        db.execute(statement)
