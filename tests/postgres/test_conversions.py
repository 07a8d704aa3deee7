"""Where PostgreSQL and DuckDB agree, Shoal gives their answer or refuses. A copy of a file answers as the file does."""

from __future__ import annotations

import collections
import datetime
import json
import random
from pathlib import Path
from typing import Any

import duckdb
import harness
import openpyxl
import pandas
import psycopg
import pytest
from conversion_cases import cases
from conversion_engines import DIALECTS, REFUSED, Oracles, Refusal, outcome, shoal_engine, store_sources
from conversion_exceptions import reason
from harness import Shoal
from pyspark.sql import SparkSession
from servers import Server


@pytest.fixture(scope="module")
def sources(mesh: Server) -> None:
    store_sources(mesh)


@pytest.mark.parametrize("dialect", DIALECTS)
@pytest.mark.parametrize("count", [150, pytest.param(20_000, marks=pytest.mark.slow)])
def test_two_types_meet_as_in_both_oracles(
    mesh: Server, oracle: Server, sources: None, dialect: str, count: int
) -> None:
    ask, wrong = shoal_engine(mesh, dialect), []
    counts: collections.Counter[str] = collections.Counter()
    with Oracles(oracle) as oracles:
        for case in random.Random(dialect).sample(list(cases()), count):
            if (wanted := oracles.agreed(case)) is None:
                continue
            got = ask(case.texts(case.source or "kinds"))
            if isinstance(got, Refusal) and not got.is_bug:
                counts["same" if wanted == REFUSED else "refused"] += 1
            elif got == wanted and not isinstance(got, Refusal):
                counts["same"] += 1
            elif not isinstance(got, Refusal) and reason(case, dialect, wanted == REFUSED):
                counts["excepted"] += 1
            else:
                wrong.append(f"{case.source}: {case.statements[-2:]}: {got}, not {wanted}")
    print(dict(counts))
    assert not wrong, "\n".join(wrong)
    assert counts["same"] > 5 * (counts["refused"] + counts["excepted"])


def spelled_columns(draw: random.Random) -> dict[str, tuple[list[Any], list[str], Any]]:
    """For each column its values, the same as texts, and a bound in their middle as an SQL literal."""
    start = datetime.datetime(2025, 12, 13, tzinfo=datetime.UTC)
    times = [start + datetime.timedelta(hours=hours) for hours in draw.sample(range(24, 2_000, 25), 40)]
    zones = [datetime.timezone(datetime.timedelta(hours=draw.randint(-11, 11))) for _ in times]
    numbers = draw.sample(range(-900, 90_000), 40)
    missing = [None if at % 7 == 3 else number for at, number in enumerate(numbers)]
    middle, german = sorted(times)[20], str.maketrans(",.", ".,")
    return {
        "us": (times, [f"{it:%m/%d/%Y}" for it in times], f"'{middle:%Y-%m-%d}'"),
        "sent": (times, [it.astimezone(zone).isoformat() for it, zone in zip(times, zones)], f"'{middle:%F %T}'"),
        "gaps": (missing, ["NA" if it is None else str(it) for it in missing], sorted(numbers)[20]),
        "euros": (numbers, [f"{it:,.2f}".translate(german) for it in numbers], sorted(numbers)[20]),
    }


def write_texts(path: Path, rows: list[tuple[Any, ...]]) -> None:
    if path.suffix == ".csv":
        path.write_text("".join(";".join(map(str, row)) + "\n" for row in rows))
    elif path.suffix == ".jsonl":
        path.write_text("".join(json.dumps(dict(zip(rows[0], row))) + "\n" for row in rows[1:]))
    else:
        book = openpyxl.Workbook()
        for row in rows:
            book.active.append(row)
        book.save(path)


@pytest.mark.parametrize(
    "format", ["csv", *(pytest.param(format, marks=pytest.mark.slow) for format in ("jsonl", "xlsx"))]
)
def test_what_is_made_of_a_file_filters_and_sorts_as_its_values_do(
    mesh: Server, db: Any, tmp_path: Path, format: str
) -> None:
    columns, file, name = spelled_columns(random.Random(format)), f"spelled/a.{format}", f"spelled_{format}"
    path = tmp_path / f"a.{format}"
    write_texts(path, [("id", *columns), *zip(range(40), *(texts for _, texts, _ in columns.values()))])
    mesh.run("put", str(path), file)
    reader = {"csv": "read_csv", "jsonl": "read_json", "xlsx": "read_xlsx"}[format]
    mesh.sql(f"CREATE TABLE public.{name} AS FROM '{file}'")
    mesh.sql(f"CREATE TABLE public.{name}_typed AS FROM {reader}('{file}', real_types => true)")
    mesh.sql(f"COPY (FROM public.{name}) TO 'shoal://{file}.parquet'")
    mesh.run("sql", f"FROM '{file}'", "-o", str(tmp_path / "saved.parquet"))
    mesh.run("put", str(tmp_path / "saved.parquet"), f"{file}.saved.parquet")

    def ids(query: str) -> list[int]:
        return [row[0] for row in db.execute(query)]

    for table in f"'{file}'", name, f"{name}_typed", f"'{file}.parquet'", f"'{file}.saved.parquet'":
        for column, (values, _, bound) in columns.items():
            order = sorted((at for at, value in enumerate(values) if value is not None), key=values.__getitem__)
            least = bound if isinstance(bound, int) else sorted(values)[20]
            later = [at for at in order if values[at] >= least]
            assert ids(f"SELECT id FROM {table} WHERE {column} >= {bound} ORDER BY {column}") == later, (table, column)
            assert ids(f"SELECT id FROM {table} WHERE {column} = (SELECT max({column}) FROM {table})") == order[-1:]


def test_a_file_has_its_types_in_a_view_in_python_in_spark_and_in_another_engine(tmp_path: Path) -> None:
    columns = spelled_columns(random.Random("interfaces"))
    write_texts(tmp_path / "a.csv", [("id", *columns), *zip(range(40), *(texts for _, texts, _ in columns.values()))])
    here = Shoal(tmp_path, {})
    copies = "CREATE TABLE s.t AS FROM 'a.csv'; CREATE VIEW s.v AS FROM 'a.csv'; COPY (FROM 'a.csv') TO 'a.parquet'"
    here.run("sql", "--local", copies)
    here.run("sql", "--local", "FROM s.v", "-o", "a.arrow")
    with harness.serving_command(here, "spark", "--listen", "127.0.0.1:0") as told:
        spark = SparkSession.builder.remote(told["SPARK_REMOTE"]).create()
        try:
            frames = {name: spark.table(name).toPandas() for name in ("s.t", "s.v")}
        finally:
            spark.stop()
    frames["arrow"] = pandas.read_feather(tmp_path / "a.arrow")
    frames["duckdb"] = duckdb.sql(f"FROM '{tmp_path}/a.parquet'").df()
    for name, frame in frames.items():
        for column, (values, _, _) in columns.items():
            order = sorted((at for at, value in enumerate(values) if value is not None), key=values.__getitem__)
            assert list(frame.dropna(subset=column).sort_values(column).id) == order, (name, column)


def test_dates_of_two_spellings_are_one_type_in_a_table(mesh: Server, db: Any, tmp_path: Path) -> None:
    for name, days in ("us", "1,01/20/2026"), ("eu", "7,03/04/2026\n8,25/04/2026"):
        (tmp_path / "days.csv").write_text(f"id,day\n{days}\n")
        mesh.run("put", str(tmp_path / "days.csv"), f"spelled/{name}.csv")
    db.execute("CREATE TABLE us_days AS FROM 'spelled/us.csv'")
    db.execute("INSERT INTO us_days FROM 'spelled/eu.csv'")
    assert db.execute("SELECT id FROM us_days WHERE day = '2026-04-03'").fetchall() == [(7,)]


MONEY = """
    CREATE TEMP TABLE cents AS SELECT i AS net, i % 7 + 1 AS pieces FROM generate_series(1, 300) g (i);
    CREATE TEMP TABLE euros AS SELECT net::numeric(12, 2) / 100 AS net, pieces, 0.2 AS rate FROM cents;
    INSERT INTO euros VALUES (0.123456, 3, 0.195);
    CREATE TEMP TABLE thirds AS SELECT net, net / 3.0 AS third FROM cents;
    CREATE TEMP TABLE wide (a numeric, b numeric(38, 18), doc jsonb);
    CREATE TEMP TABLE printed (v varchar);
    INSERT INTO printed SELECT time '23:59:59.5';
    INSERT INTO printed SELECT interval '1 day 90 minutes';
    INSERT INTO wide VALUES (20.5, 19.99, '{"b": 1, "a": [1, 2]}'), (0.1, 30, '{"a":[1,2.0],"b":1}')
"""

QUERIES = [
    "SELECT v FROM printed",
    "SELECT count(*) FROM cents WHERE net / 100.0 + 20 / 100.0 <> (net + 20) / 100.0",
    "SELECT count(*) FROM cents WHERE floor(net::numeric / 100 * 100) <> net",
    "SELECT count(*) FROM (SELECT 0.1 AS x FROM cents) t WHERE x = (SELECT avg(0.1) FROM cents)",
    "SELECT sum(net * rate), round(avg(net / pieces), 4), sqrt(max(net / pieces)), power(min(net / 2), 2) FROM euros",
    "SELECT pieces / 4.0, (sum(net::numeric) / 8)::numeric(12, 3) FROM cents GROUP BY pieces / 4.0",
    "SELECT count(*) FROM thirds t JOIN cents c USING (net) WHERE t.third = c.net / 3.0",
    "SELECT b / 3 * 2.5::real, b / 3 < 'Infinity', coalesce(b / nullif(a, a), 'NaN')::text FROM wide",
    "SELECT ((doc - 'a') || '{\"c\": 1}')::text FROM wide",
    "SELECT ('{}'::jsonb || '{\"a\": 1}' || '{\"b\": [2]}')::text",
    "SELECT a * a * a * a, b * b, (a / 8)::float8::text FROM wide",
    "SELECT (doc || '{\"b\": 2}')::text, (doc - 'a')::text, doc ? 'b', doc @> '{\"a\": [2]}' FROM wide",
    'SELECT count(*) FROM wide WHERE doc = \'{"a": [1, 2], "b": 1}\'',
    "SELECT (d || '{\"b\": 2}')::text FROM (SELECT '{\"a\": 1}'::jsonb AS d) t",
    "SELECT (item || '{\"b\": 2}')::text FROM jsonb_array_elements('[{\"a\": 1}]') item",
    "SELECT count(*), count(DISTINCT doc) FROM wide GROUP BY doc",
    "SELECT 1 = ANY(a), 2 = ANY(a), 2 = ANY(b) FROM (SELECT ARRAY[1, NULL] AS a, ARRAY[1] AS b) t",
    "SELECT key, value::text FROM wide, jsonb_each_text(doc - 'a')",
    "SELECT sum(item::numeric) FROM wide, jsonb_array_elements_text(doc -> 'a') item",
]


def test_money_and_documents_are_those_of_postgresql(db: Any, oracle: Server) -> None:
    with oracle.connect() as theirs:
        for connection in db, theirs:
            for statement in MONEY.split(";"):
                connection.execute(statement)
        for query in QUERIES:
            assert outcome(db.execute(query)) == outcome(theirs.execute(query)), query


def test_a_quotient_is_numeric_whatever_the_session_sets(db: Any) -> None:
    query = "SELECT 1.0 / 8, avg(x) FROM (VALUES (0.1), (0.2)) v (x)"
    assert [type(it).__name__ for it in db.execute(query).fetchone()] == ["Decimal", "Decimal"]
    with pytest.raises(psycopg.Error, match="always on"):
        db.execute("SET exact_quotients = off")
    db.execute("SET exact_quotients = on")
    assert [str(it.normalize()) for it in db.execute(query).fetchone()] == ["0.125", "0.15"]
