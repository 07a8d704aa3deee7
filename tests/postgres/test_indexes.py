"""Tools find the keys of a table, most of them through `pg_index`, as they do in PostgreSQL."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import asyncpg
import pytest
import sqlalchemy
from servers import Server

LIBRARY = """
CREATE SCHEMA library;
CREATE TABLE library.readers (id serial PRIMARY KEY, mail text UNIQUE, "Card" int);
CREATE UNIQUE INDEX by_card ON library.readers ("Card", mail);
CREATE TABLE library.loans (day date, reader int REFERENCES library.readers, PRIMARY KEY (reader, day));
"""

Compare = Callable[[Callable[[Server], object]], None]


@pytest.fixture(scope="module")
def compare(mesh: Server, oracle: Server) -> Compare:
    def check(ask: Callable[[Server], object]) -> None:
        wanted = ask(oracle)
        assert ask(mesh) == wanted

    check(lambda server: server.psql(LIBRARY))
    return check


@pytest.mark.parametrize(
    "command",
    [
        r"\d readers",
        r"\d loans",
        r"\di",
        "SELECT * FROM pg_indexes WHERE schemaname = 'library' ORDER BY indexname",
        "SELECT relname FROM pg_class WHERE relkind = 'i' AND relname = 'by_card'",
        "SELECT table_name, column_name FROM information_schema.columns JOIN pg_indexes ON indexname = table_name",
        "SELECT conname, conindid::regclass FROM pg_constraint WHERE conrelid = 'readers'::regclass ORDER BY 1",
        "SELECT pg_get_indexdef('by_card'::regclass), pg_get_indexdef('by_card'::regclass, 1, true)",
        """SELECT indkey, indkey::text AS t, indkey[0] AS a, i.indkey[1] AS b, generate_subscripts(indkey, 1) AS n
           FROM pg_index i WHERE indrelid = 'loans'::regclass ORDER BY n""",
        """SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY(indkey)
           WHERE indrelid = 'loans'::regclass AND indisprimary ORDER BY 1""",
    ],
)
def test_psql_shows_the_same_keys(compare: Compare, command: str) -> None:
    compare(lambda server: server.psql(f"SET search_path = library;\n{command}"))


def test_sqlalchemy_reflects_the_same_keys(compare: Compare) -> None:
    def ask(server: Server) -> object:
        engine = sqlalchemy.create_engine(server.url.replace("://", "+psycopg://"), poolclass=sqlalchemy.NullPool)
        found = sqlalchemy.inspect(engine)
        questions: list[Any] = [found.get_pk_constraint, found.get_unique_constraints, found.get_indexes]
        answers = [question(table, "library") for question in questions for table in ("readers", "loans")]
        readers = sqlalchemy.Table("readers", sqlalchemy.MetaData(), schema="library", autoload_with=engine)
        return answers, readers.primary_key.columns.keys(), readers.c.id.autoincrement

    compare(ask)


def test_asyncpg_reads_vectors(compare: Compare) -> None:
    async def ask(server: Server) -> object:
        db = await asyncpg.connect(server.url)
        row = await db.fetchrow("SELECT indkey, indoption FROM pg_index WHERE indrelid = 'library.loans'::regclass")
        await db.close()
        return tuple(row)

    compare(lambda server: asyncio.run(ask(server)))
