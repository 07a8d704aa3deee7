"""Frames, files and answers become tables, in a folder and in a mesh."""

from __future__ import annotations

import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pandas
import pyarrow as pa
import pytest

import shoal


@pytest.fixture(params=["folder", "mesh"])
def session(request: pytest.FixtureRequest, folder: Path) -> Any:
    return request.getfixturevalue("mesh") if request.param == "mesh" else shoal.Folder(sys.executable)


@pytest.fixture
def table() -> str:
    """A name that no other test uses in the mesh."""
    return f"shop.t{uuid.uuid4().hex[:8]}"


def rows(session: Any, table: str) -> Any:
    return session.sql(f"SELECT * FROM {table} ORDER BY ALL").rows()


def test_a_frame_creates_extends_and_replaces_a_table(session: Any, table: str) -> None:
    frame = pandas.DataFrame({"id": [1, 2], "city": ["Oslo", None]})
    written = session.put(frame, table=table, partition_by="city")
    assert written.columns == ["table", "version", "inserted", "updated", "deleted"]
    assert written.rows() == [(table, 0, 2, 0, 0)]
    with pytest.raises(shoal.Error, match="already"):
        session.put(frame, table=table)
    session.put({"city": ["Rome"], "id": [3]}, table=table, mode="append")
    assert rows(session, table) == [(1, "Oslo"), (2, None), (3, "Rome")]
    assert any("/city=Oslo/" in found.name for found in session.ls(table.replace(".", "/")))
    session.put([{"other": True}], table=table, mode="replace")
    assert rows(session, table) == [(True,)]
    assert len(rows(session, f"{table} VERSION AS OF 1")) == 3
    assert session.ls("shoal-frames/") == []


def test_a_replaced_table_keeps_its_keys(session: Any, table: str) -> None:
    session.sql(f"CREATE TABLE {table} (id INT PRIMARY KEY, n INT)")
    session.put({"city": ["Oslo"], "id": [1]}, table=table, mode="replace", partition_by="city")
    with pytest.raises(shoal.Error, match="duplicate key"):
        session.put({"id": [2, 2]}, table=table, mode="replace")
    with pytest.raises(shoal.Error, match="lack the column id"):
        session.put({"other": [2]}, table=table, mode="replace")
    assert rows(session, table) == [("Oslo", 1)]


def test_a_file_of_this_machine_becomes_a_table(session: Any, table: str, folder: Path) -> None:
    file = folder / "it's [1].v2.csv"
    file.write_text("id;fare\n1;2,5\n")
    session.put(file, table=table)
    assert rows(session, table) == [(1, 2.5)]
    file.write_text("id;fare\nnone;1\n")
    with pytest.raises(shoal.Error, match="none"):
        session.put(file, table=table, mode="append")
    assert file.exists() and session.ls("shoal-frames/") == []


def test_an_answer_is_saved_with_its_values_and_frames(session: Any, table: str) -> None:
    numbers = pa.table({"n": range(10)})
    query = "-- the large ones\nWITH kept AS (FROM numbers) SELECT n FROM kept WHERE n > $least; -- done"
    answer = session.sql(query, params={"least": 7}, tables={"numbers": numbers})
    assert answer.save(table).rows() == [(table, 0, 2, 0, 0)]
    answer.save(table, mode="append")
    assert rows(session, table) == [(8,), (8,), (9,), (9,)]
    assert sorted(answer.rows()) == [(8,), (9,)]
    assert session.ls("shoal-frames/") == []


def test_the_rows_that_an_answer_holds_are_those_that_are_saved(session: Any, table: str) -> None:
    answer = session.sql("SELECT random() AS r")
    seen = answer.rows()
    answer.save(table)
    assert rows(session, table) == seen
    session.sql("DESCRIBE SELECT 1 AS one").save(table, mode="replace")
    assert rows(session, table)[0][0] == "one"


def test_the_rows_of_a_function_are_saved_as_a_table(folder: Path) -> None:
    session = shoal.Folder(sys.executable)
    session.map(lambda batch: {"n": [batch.num_rows]}, {"x": [1, 2, 3]}).save(table="shop.counts")
    assert rows(session, "shop.counts") == [(3,)]


def test_a_statement_that_writes_runs_at_once_and_only_once(session: Any, table: str) -> None:
    session.sql(f"CREATE TABLE {table} (n BIGINT)")
    session.sql(f"INSERT INTO {table} VALUES (1)")
    answer = session.sql(f"INSERT INTO {table} VALUES ($n)", params={"n": 2})
    assert list(answer) == list(answer) == answer.rows() == [(table, 2, 1, 0, 0)]
    assert len(list(answer.batches())) == 1 and table in repr(answer)
    answer.save(f"{table}_log")
    assert rows(session, table) == [(1,), (2,)]


def test_appends_at_once_create_the_table_once(session: Any, table: str) -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda n: session.put({"n": [n]}, table=table, mode="append"), range(4)))
    assert rows(session, table) == [(0,), (1,), (2,), (3,)]


def test_names_are_never_read_as_sql(folder: Path) -> None:
    session, column = shoal.Folder(), 'the "day") AS SELECT'
    session.put({column: ["a"], "n": [1]}, table="lake/it's", partition_by=[column])
    assert session.sql("FROM 'lake/it''s'").columns == [column, "n"]
    session.put({"n": [1]}, table="select.order")
    assert rows(session, '"select"."order"') == [(1,)]
    session.put({"n": [2]}, table="Shop.Orders")
    assert rows(session, "Shop.Orders") == [(2,)]
    session.put({"n": [3]}, table=folder / "by path")
    assert rows(session, "'by path'") == [(3,)]


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ({}, "say where"),
        ({"name": "a/b.csv", "table": "a.b"}, "not both"),
        ({"name": "a/b.csv", "mode": "append"}, "only to a table"),
        ({"table": "a.b", "mode": "overwrite"}, "create, append, replace"),
        ({"table": "bare"}, "schema"),
        ({"table": "a.b", "partition_by": "nothing"}, "nothing"),
    ],
)
def test_a_wrong_target_is_refused_and_nothing_is_written(folder: Path, arguments: dict[str, Any], said: str) -> None:
    with pytest.raises(shoal.Error, match=said):
        shoal.Folder().put({"n": [1]}, **arguments)
    assert shoal.Folder().ls() == []


def test_a_plain_file_takes_no_place_of_a_table(session: Any, table: str, folder: Path) -> None:
    frame, place = pa.table({"n": [1]}), table.replace(".", "/")
    session.put(frame, table=table)
    (folder / "a.csv").write_text("n\n2\n")
    for source, name in [("a.csv", place), ("a.csv", f"{place}/"), (frame, f"{place}/day=1/more.parquet")]:
        with pytest.raises(shoal.Error, match="table"):
            session.put(source, name)
    assert not [found for found in session.ls(place) if found.name.endswith((place, ".csv", "more.parquet"))]
    assert session.put("a.csv", f"{place}/lost.csv").name == f"{place}/lost.csv"
