"""Random statements change a table of Shoal as they change one of DuckDB."""

from __future__ import annotations

import random
from collections import Counter
from pathlib import Path

import duckdb
import pytest
from deltalake import DeltaTable

import shoal

STEPS = 25
COLUMNS = "id BIGINT, n BIGINT, s VARCHAR, part VARCHAR"
TEXTS = ["'a'", "'b c'", "'ü/%'", "NULL"]


class Statements:
    """Makes statements from a seed. Their values are few, so that they meet each other's rows."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)

    def draw(self) -> str:
        kinds = [self.insert, self._delete, self._update, self._merge]
        return self._random.choices(kinds, [3, 2, 3, 4])[0]()

    def insert(self) -> str:
        return f"INSERT INTO shop.t SELECT * FROM {self._source()}"

    def _delete(self) -> str:
        if self._random.random() < 0.3:
            return f"DELETE FROM shop.t AS t USING {self._source()} WHERE t.id = u.id AND {self._condition('u')}"
        return f"DELETE FROM shop.t AS t WHERE {self._condition('t')} AND {self._condition('t')}"

    def _update(self) -> str:
        if self._random.random() < 0.3:
            return f"UPDATE shop.t AS t SET n = t.n + u.n, part = u.part FROM {self._source()} WHERE t.id = u.id"
        change = self._random.choice(["n = n + 1", "n = id, id = n", "part = s, s = part", "s = NULL", "part = 'z'"])
        return f"UPDATE shop.t AS t SET {change} WHERE {self._condition('t')}"

    def _merge(self) -> str:
        choice = self._random.choice
        clauses = [
            f"WHEN MATCHED AND {self._condition(choice('tu'))} THEN {choice(['DELETE', 'UPDATE SET s = u.part'])}",
            f"WHEN MATCHED THEN {choice(['UPDATE SET *', 'UPDATE SET n = t.n - u.n, part = u.s', 'DELETE'])}",
            f"WHEN NOT MATCHED AND {self._condition('u')} THEN INSERT (s, id) VALUES (u.part, u.id)",
            "WHEN NOT MATCHED THEN INSERT *",
            f"WHEN NOT MATCHED BY SOURCE AND {self._condition('t')} THEN {choice(['DELETE', 'UPDATE SET n = 0'])}",
        ]
        chosen = [clauses[at] for at in sorted(self._random.sample(range(5), self._random.randint(1, 4)))]
        on = choice(["t.id = u.id", "t.id = u.id AND t.part = u.part", "t.id = u.id AND t.part = 'a'"])
        return f"MERGE INTO shop.t AS t USING {self._source()} ON {on} {' '.join(chosen)}"

    def _source(self) -> str:
        """Rows called `u`. No two have one id, so none of the table is matched twice."""
        choice = self._random.choice
        ids = self._random.sample(range(30), self._random.randint(1, 10))
        rows = [f"({key}, {choice([*range(9), 'NULL'])}, {choice(TEXTS)}, {choice(TEXTS)})" for key in ids]
        return f"(VALUES (NULL::BIGINT, 1, 'a', 'a'), {', '.join(rows)}) AS u (id, n, s, part)"

    def _condition(self, table: str) -> str:
        number, text = self._random.randrange(30), self._random.choice(TEXTS)
        conditions = [
            f"{table}.id < {number}",
            f"{table}.id BETWEEN {number} AND {number + 8}",
            f"{table}.n <> {number % 9}",
            f"{table}.n IS NULL",
            f"{table}.part = {text}",
            f"{table}.part IS DISTINCT FROM {text}",
            f"NOT ({table}.s > 'a' OR {table}.id = {number})",
        ]
        return f"({self._random.choice(conditions)})"


@pytest.mark.parametrize(
    ("seed", "place"), [(1, "folder"), (2, "folder"), pytest.param(3, "folder", marks=pytest.mark.slow), (4, "mesh")]
)
def test_a_table_changes_as_in_duckdb(seed: int, place: str, folder: Path, request: pytest.FixtureRequest) -> None:
    session = request.getfixturevalue("mesh") if place == "mesh" else shoal.Folder()
    model, statements = duckdb.connect(), Statements(seed)
    model.execute(f"CREATE SCHEMA shop; CREATE TABLE shop.t ({COLUMNS})")
    session.sql(f"CREATE TABLE shop.t ({COLUMNS}) {'' if seed % 2 else 'PARTITIONED BY (part)'}")
    versions = {}
    for step in range(STEPS):
        statement = statements.insert() if step < 3 else statements.draw()
        [(changed,)] = model.execute(statement).fetchall()
        [(_, version, *counts)] = session.sql(statement).rows()
        if step % 10 == 9:
            session.sql("OPTIMIZE shop.t")
        versions[version] = expected = Counter(model.execute("FROM shop.t").fetchall())
        assert Counter(session.sql("FROM shop.t").rows()) == expected, statement
        assert sum(counts) == changed, statement
    for version in list(versions)[::5]:
        assert Counter(session.sql(f"SELECT * FROM shop.t VERSION AS OF {version}").rows()) == versions[version]
    if place == "folder":
        assert (
            Counter(tuple(row.values()) for row in DeltaTable("shop/t").to_pyarrow_dataset().to_table().to_pylist())
            == expected
        )
