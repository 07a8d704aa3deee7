"""Transactions, settings and temporary tables of a connection."""

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import shoal
from shoal._session import Session

from .conftest import run_python


@pytest.fixture(params=["mesh", "folder"])
def db(request: pytest.FixtureRequest, folder: Path) -> Iterator[Session]:
    found = request.getfixturevalue("mesh") if request.param == "mesh" else shoal.Folder()
    found.sql("CREATE OR REPLACE TABLE shop.t AS SELECT 1 AS n")
    yield found
    found.sql("DISCARD TEMP")


def numbers(db: Session) -> list[int]:
    return sorted(n for (n,) in db.sql("FROM shop.t"))


def in_thread(function: Callable[..., Any], *args: Any) -> Any:
    with ThreadPoolExecutor() as pool:
        return pool.submit(function, *args).result()


def test_a_block_commits_all_of_its_writes_and_an_exception_undoes_its_block(db: Session) -> None:
    with db.transaction() as inside:
        db.put(pa.table({"n": [2]}), table="shop.t", mode="append")
        db.sql("SELECT max(n) + 1 AS n FROM shop.t").save("shop.t", mode="append")
        in_thread(inside.sql, "INSERT INTO shop.t VALUES (4)")
        with pytest.raises(KeyError), db.transaction():
            db.sql("DELETE FROM shop.t")
            raise KeyError
        assert in_thread(numbers, db) == [1]
    with pytest.raises(shoal.Error, match="nothing"), db.transaction():
        db.sql("DELETE FROM shop.t")
        db.sql("SELECT nothing")
    with pytest.raises(shoal.Error, match="has ended"):
        inside.sql("DELETE FROM shop.t")
    assert numbers(db) == [1, 2, 3, 4]


def test_a_conflict_ends_the_transaction(db: Session) -> None:
    db.sql("BEGIN")
    db.sql("UPDATE shop.t SET n = n + 1")
    in_thread(db.sql, "UPDATE shop.t SET n = n + 10")
    with pytest.raises(shoal.Error) as caught:
        db.sql("commit;")
    assert (caught.value.kind, numbers(db)) == ("conflict", [11])


def test_an_answer_keeps_the_rows_of_its_transaction_and_not_its_session(db: Session) -> None:
    db.sql("BEGIN")
    assert not db.sql("FROM shop.t").arrow().schema.metadata
    db.sql("UPDATE shop.t SET n = 2")
    saved, streamed = db.sql("FROM shop.t"), db.sql("FROM shop.t")
    db.sql("ROLLBACK")
    saved.save("shop.t", mode="append")
    assert (numbers(db), [n for (n,) in streamed]) == ([1, 2], [2])
    with pytest.raises(shoal.Error, match="has ended"):
        streamed.rows()


def test_threads_share_settings_and_temporary_tables(db: Session) -> None:
    frame = pa.table({"n": [5]})
    with db.transaction():
        db.sql("CREATE TEMP TABLE mine AS FROM frame")
        in_thread(db.sql, "USE shop")
        in_thread(db.sql, "CREATE TEMP TABLE theirs AS SELECT 6 AS n")
    db.sql("INSERT INTO t FROM frame UNION ALL FROM mine UNION ALL FROM theirs")
    db.put(frame, table="t", mode="append")
    assert numbers(db) == [1, 5, 5, 5, 6]


def test_another_asyncio_task_stays_outside(db: Session) -> None:
    async def delete() -> None:
        with db.transaction():
            db.sql("DELETE FROM shop.t")
            await asyncio.sleep(0)

    async def look() -> None:
        deleting = asyncio.create_task(delete())
        await asyncio.sleep(0)
        assert numbers(db) == [1]
        await deleting

    asyncio.run(look())
    assert numbers(db) == []


def test_what_cannot_take_part_is_refused(mesh: shoal.Mesh) -> None:
    with mesh.transaction():
        calls: tuple[Callable[[], object], ...] = (
            lambda: mesh.append("live.bids", {"n": 1}),
            lambda: mesh.sql("SELECT 1", detach=True),
            lambda: mesh.sql("DELETE FROM shop.t", request_id="once"),
            lambda: mesh.map(len, "shop.t").rows(),
        )
        for call in calls:
            with pytest.raises(shoal.Error, match="transaction"):
                call()


def test_a_detached_script_begins_with_the_settings_and_frames_of_its_connection(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SCHEMA scripts")
    mesh.sql("USE scripts")
    script = "BEGIN; CREATE TABLE t AS FROM frame; UPDATE t SET n = n + 1; COMMIT; FROM scripts.t"
    frame = pa.table({"n": [5]})  # noqa: F841
    for _ in range(2):
        assert mesh.sql(script, detach=True, request_id="script").result().rows() == [(6,)]


def test_temporary_tables_end_with_their_program(folder: Path) -> None:
    program = "import shoal; shoal.sql('CREATE TEMP TABLE t AS SELECT 1'); print(shoal.sql('FROM t').rows())"
    assert run_python(program).communicate() == ("[(1,)]\n", "")
    assert not list(folder.iterdir())
