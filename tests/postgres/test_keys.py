"""Clients declare keys as they do in PostgreSQL, and get its errors."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest
import sqlalchemy
from servers import Server
from sqlalchemy import orm
from sqlalchemy.dialects.postgresql import insert


class Base(orm.DeclarativeBase):  # type: ignore[misc]
    pass


class Author(Base):
    __tablename__ = "authors"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    mail: orm.Mapped[str] = orm.mapped_column(sqlalchemy.String(80), unique=True, index=True)
    logins: orm.Mapped[int] = orm.mapped_column(default=0)


class Book(Base):
    __tablename__ = "books"
    id: orm.Mapped[int] = orm.mapped_column(sqlalchemy.Identity(), primary_key=True)
    author_id: orm.Mapped[int] = orm.mapped_column(sqlalchemy.ForeignKey("authors.id"), index=True)
    author: orm.Mapped[Author] = orm.relationship()


def test_sqlalchemy_creates_and_uses_its_models(mesh: Server) -> None:
    engine = sqlalchemy.create_engine(mesh.url.replace(":", "+psycopg:", 1))
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        books = [Book(author=Author(mail=mail)) for mail in "ab"]
        session.add_all(books)
        session.commit()
        assert [(book.id, book.author.id, book.author.mail) for book in books] == [(1, 1, "a"), (2, 2, "b")]
        upsert = insert(Author).values(mail="a")
        upsert = upsert.on_conflict_do_update(index_elements=["mail"], set_={"logins": Author.logins + 1})
        assert session.execute(upsert.returning(Author.id, Author.logins)).all() == [(1, 1)]
        session.add(Author(mail="b"))
        with pytest.raises(sqlalchemy.exc.IntegrityError):
            session.commit()
    keys = sqlalchemy.inspect(engine).get_foreign_keys("books")
    assert [(key["referred_table"], key["constrained_columns"]) for key in keys] == [("authors", ["author_id"])]
    Base.metadata.drop_all(engine)
    engine.dispose()


def test_violations_have_their_sqlstates(db: Any) -> None:
    db.execute("CREATE TABLE shelves (id int PRIMARY KEY); INSERT INTO shelves VALUES (1)")
    db.execute("CREATE TABLE boxes (shelf int REFERENCES shelves); INSERT INTO boxes VALUES (1)")
    states = {
        "INSERT INTO shelves VALUES (1)": "23505",
        "INSERT INTO shelves VALUES (NULL)": "23502",
        "INSERT INTO boxes VALUES (2)": "23503",
        "DELETE FROM shelves": "23503",
        "DROP TABLE shelves": "2BP01",
    }
    for statement, state in states.items():
        with pytest.raises(psycopg.Error) as raised:
            db.execute(statement)
        assert raised.value.sqlstate == state, statement


def test_read_committed_refuses_a_key_that_was_committed_meanwhile(mesh: Server, db: Any) -> None:
    db.execute("CREATE TABLE seats (id int PRIMARY KEY)")
    with mesh.connect() as late:
        late.execute("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM seats")
        db.execute("INSERT INTO seats VALUES (1)")
        with pytest.raises(psycopg.errors.UniqueViolation):
            late.execute("INSERT INTO seats VALUES (1)")
        late.execute("ROLLBACK; BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO seats VALUES (2)")
        db.execute("INSERT INTO seats VALUES (2)")
        with pytest.raises(psycopg.errors.UniqueViolation):
            late.execute("COMMIT")
    assert db.execute("SELECT id FROM seats ORDER BY id").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("each", [2, pytest.param(10, marks=pytest.mark.slow)])
def test_concurrent_upserts_of_different_keys_all_succeed(mesh: Server, db: Any, each: int) -> None:
    table = f"visits_{each}"
    db.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, n int)")
    upserts = [
        f"INSERT INTO {table} VALUES (%s, 1) ON CONFLICT (id) DO UPDATE SET n = excluded.n",
        f"INSERT INTO {table} VALUES (%s, 1) ON CONFLICT DO NOTHING",
        f"INSERT OR REPLACE INTO {table} VALUES (%s, 1)",
        f"INSERT OR IGNORE INTO {table} VALUES (%s, 1)",
    ]

    def upsert(client: int) -> None:
        with mesh.connect() as own:
            for at in range(each):
                own.execute(upserts[client % 4], [8 * at + client])

    with ThreadPoolExecutor(8) as clients:
        list(clients.map(upsert, range(8)))
    assert db.execute(f"SELECT count(DISTINCT id), sum(n) FROM {table}").fetchall() == [(8 * each, 8 * each)]


def test_concurrent_upserts_of_one_key_lose_no_update(mesh: Server, db: Any) -> None:
    db.execute("CREATE TABLE hits (id int PRIMARY KEY, n int)")

    def count(_: int) -> None:
        with mesh.connect() as own:
            own.execute("INSERT INTO hits VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = hits.n + 1")

    with ThreadPoolExecutor(4) as clients:
        list(clients.map(count, range(4)))
    assert db.execute("SELECT * FROM hits").fetchall() == [(1, 4)]


def test_an_upsert_conflicts_only_with_changes_of_what_it_has_read(mesh: Server, db: Any) -> None:
    db.execute("CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 0)")
    update = "ON CONFLICT (id) DO UPDATE SET n = excluded.n"
    for ours, theirs, conflicts in [
        (f"VALUES (1, 1), (2, 1) {update}", f"INSERT INTO stock VALUES (3, 1) {update}", False),
        (f"VALUES (4, 1) {update}", "UPDATE stock SET n = 2 WHERE id = 3", False),
        ("VALUES (1, 1), (5, 1) ON CONFLICT DO NOTHING", f"INSERT INTO stock VALUES (6, 1) {update}", False),
        (f"VALUES (7, 1) {update}", "INSERT INTO stock VALUES (7, 2)", True),
        (f"VALUES (6, 3) {update}", "UPDATE stock SET n = 2 WHERE id = 6", True),
        ("VALUES (7, 1), (8, 1) ON CONFLICT DO NOTHING", "DELETE FROM stock WHERE id = 7", True),
        (f"SELECT 9, max(n) FROM stock {update}", f"INSERT INTO stock VALUES (10, 5) {update}", True),
    ]:
        with mesh.connect() as late:
            late.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO stock {ours}")
            db.execute(theirs)
            try:
                late.execute("COMMIT")
            except psycopg.errors.SerializationFailure:
                assert conflicts, ours
            else:
                assert not conflicts, ours
