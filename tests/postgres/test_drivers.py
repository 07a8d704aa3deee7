"""Real drivers write rows and read them back."""

from __future__ import annotations

import asyncio
import json
import os
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

import adbc_driver_postgresql.dbapi as adbc
import asyncpg
import pandas
import psycopg
import pyarrow
import pytest
import sqlalchemy
from servers import Server

SAMPLES = {
    "int": 1,
    "boolean": True,
    "bigint": -(2**63),
    "real": 0.5,
    "double precision": 0.1 + 0.2,
    "numeric(30, 9)": Decimal("-123456789012345678901.000000001"),
    "text": "007'); -- $1 \\ é",
    "bytea": b"\0\xff",
    "date": date(1900, 2, 28),
    "timestamp": datetime.fromisoformat("9999-12-31 23:59:59.999998"),
    "timestamptz": datetime(2026, 7, 1, tzinfo=timezone(timedelta(hours=2))),
    "int[]": [1, None],
    "text[]": ["a,b", ""],
}
COLUMNS = ", ".join(f"c{at} {name}" for at, name in enumerate(SAMPLES))
ROWS = [tuple(SAMPLES.values()), (2, *[None] * (len(SAMPLES) - 3), [], []), (None,) * len(SAMPLES)]


@pytest.mark.parametrize("form", ["t", "b"])
def test_psycopg(db: Any, form: str) -> None:
    table, cursor = f"psycopg_{form}", db.cursor(binary=form == "b")
    cursor.execute(f"CREATE TABLE {table} ({COLUMNS})")
    cursor.executemany(f"INSERT INTO {table} VALUES ({', '.join([f'%{form}'] * len(SAMPLES))})", ROWS)
    assert cursor.execute(f"SELECT * FROM {table} ORDER BY 1").fetchall() == ROWS
    clocks = (time(1, 2, 3, 4), timedelta(days=-1, microseconds=5))
    assert cursor.execute(f"SELECT %{form}, %{form}", clocks).fetchone() == clocks

    options = "BINARY" if form == "b" else ""
    with cursor.copy(f"COPY {table} TO STDOUT {options}") as copy:
        data = b"".join(copy)
    with db.transaction(), db.cursor("named") as named:
        cursor.execute(f"TRUNCATE {table}")
        with cursor.copy(f"COPY {table} FROM STDIN {options}") as copy:
            copy.write(data)
        assert list(named.execute(f"SELECT * FROM {table} ORDER BY 1 LIMIT %s", [9])) == ROWS


def test_executemany_makes_one_file_or_none(db: Any, mesh: Server) -> None:
    db.execute("CREATE TABLE many (a bigint NOT NULL, b text, c numeric(25, 1))")
    rows = [(n**7, f"{n:03}", 2**60 + n if n % 2 else 0.5) for n in range(200)]
    with pytest.raises(psycopg.errors.NotNullViolation):
        db.cursor().executemany("INSERT INTO many VALUES (%s, %s, %s)", [*rows, (None, "", 1)])
    db.cursor().executemany("INSERT INTO many VALUES (%s, %s, %s)", rows)
    assert db.execute("SELECT * FROM many ORDER BY a").fetchall() == rows
    assert mesh.run("ls", "public/many/").count(".parquet") == 1


def test_types_that_postgresql_lacks(db: Any) -> None:
    query = "SELECT {'a': [1, NULL]}, [[1], []], MAP {1: 'x'}, 18446744073709551615::UBIGINT, 1::TINYINT, NULL"
    for binary in [False, True]:
        assert db.execute(query, binary=binary).fetchone() == (
            {"a": [1, None]},
            [[1], []],
            {"1": "x"},
            2**64 - 1,
            1,
            None,
        )


def test_asyncpg(mesh: Server) -> None:
    async def use() -> None:
        async with asyncpg.create_pool(mesh.url, min_size=1) as pool, pool.acquire() as db:
            await db.execute(f"CREATE TABLE apg ({COLUMNS})")
            await db.executemany(
                f"INSERT INTO apg VALUES ({', '.join(f'${n + 1}' for n in range(len(SAMPLES)))})", ROWS[:2]
            )
            await db.copy_records_to_table("apg", records=ROWS[2:])
            async with db.transaction():
                assert [tuple(row) async for row in db.cursor("SELECT * FROM apg ORDER BY 1", prefetch=2)] == ROWS
            for wanted in [[], [1, 2]]:
                assert await db.fetchval("SELECT count(*) FROM apg WHERE c0 = ANY($1)", wanted) == len(wanted)
            assert await db.execute("UPDATE apg SET c3 = $1 WHERE c0 = $2", 0.1, 2) == "UPDATE 1"
            assert await db.fetchval("SELECT c0 + $1 FROM apg WHERE c3 = $2", 5, 0.1) == 7
            before = await db.fetchrow("SELECT * FROM apg")
            await db.execute("ALTER TABLE apg ADD COLUMN more int")
            assert len(await db.fetchrow("SELECT * FROM apg")) == len(before) + 1

    asyncio.run(use())


@pytest.mark.parametrize(("rows", "method"), [(50, None), pytest.param(8_000, "multi", marks=pytest.mark.slow)])
def test_pandas_through_sqlalchemy(mesh: Server, rows: int, method: str | None) -> None:
    engine = sqlalchemy.create_engine(mesh.url.replace(":", "+psycopg:", 1))
    frame = pandas.DataFrame({"id": range(rows), "At": pandas.date_range("2026-01-01", periods=rows, unit="us")})
    frame = frame.assign(share=frame.id / 7, word=frame.id.astype(str))
    frame.head(1).to_sql(f"frame{rows}", engine)
    frame.to_sql(f"frame{rows}", engine, index=False, if_exists="replace", method=method)
    pandas.testing.assert_frame_equal(pandas.read_sql(f"SELECT * FROM frame{rows} ORDER BY id", engine), frame)
    engine.dispose()


def test_adbc(mesh: Server) -> None:
    count = 30_000
    table = pyarrow.table({"id": range(count), "word": [f"{n:040}" if n % 3 else None for n in range(count)]})
    with adbc.connect(mesh.url) as db, db.cursor() as cursor:
        assert cursor.adbc_ingest("ingested", table) == count
        db.commit()
        cursor.execute("SELECT * FROM ingested ORDER BY id")
        assert cursor.fetch_arrow_table() == table
        cursor.execute("SELECT count(*) FROM ingested WHERE id < $1", [5])
        assert cursor.fetchall() == [(5,)]


def test_psql(mesh: Server, oracle: Server) -> None:
    script = r"""
        CREATE TABLE listed AS SELECT 1 AS a, 'x,y' AS b;
        \copy listed TO 'listed.csv' CSV HEADER
        \copy listed FROM 'listed.csv' CSV HEADER
        \set FETCH_COUNT 1
        SELECT a, a, b FROM listed;
    """
    assert mesh.psql(script) == oracle.psql(script)
    assert "Stage 0: 1 task" in mesh.psql("EXPLAIN SELECT * FROM listed")


def test_the_jdbc_example(mesh: Server, oracle: Server) -> None:
    example = Path(__file__).parents[2] / "examples/jdbc/Orders.java"
    command = ["java", "-XX:TieredStopAtLevel=1", "-Duser.timezone=Asia/Tokyo", "-cp", os.environ["SHOAL_TEST_JDBC"]]
    assert mesh.run_program(*command, example).decode() == oracle.run_program(*command, example).decode()


@pytest.mark.slow
def test_the_benchmark_times_both_servers(oracle: Server) -> None:
    options = ["--peers", "1", "--runs", "5", "--copy-rows", "1000", "--postgres", oracle.url, "--json"]
    rows = json.loads(oracle.run("bench", "latency", *options))["postgres"]
    assert [row["query"] for row in rows if row["ratio"]] == ["repeated", "new constant", "no table", "binary COPY"]
