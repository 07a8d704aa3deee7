"""Clients declare keys as they do in PostgreSQL, and get its errors."""

from __future__ import annotations

from typing import Any

import psycopg
import pytest
import sqlalchemy
from servers import Server
from sqlalchemy import orm
from sqlalchemy.dialects.postgresql import insert


class Base(orm.DeclarativeBase):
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
