"""Frames of the program as tables, by their names."""

from __future__ import annotations

import datetime
import decimal
import gc
import weakref
from pathlib import Path

import pandas
import polars
import pyarrow as pa
import pytest

import shoal

EVERYWHERE = pandas.DataFrame({"n": [1, 2, 3]})


def test_a_frame_of_each_library_is_a_table(folder: Path) -> None:
    panda = pandas.DataFrame({"n": [1, 2], "s": ["a", None]})
    polar = polars.DataFrame({"n": [1, 2]})
    lazy = polar.lazy()
    arrow = pa.table({"n": [1, 2]})
    answer = shoal.sql("SELECT 2 AS n")
    query = (
        """SELECT s FROM panda JOIN polar USING (n) JOIN lazy USING (n) JOIN arrow USING (n) JOIN answer USING (n)"""
    )
    assert shoal.sql(query).rows() == [(None,)]
    assert panda is not None and lazy is not None and arrow is not None and answer is not None


def test_a_frame_joins_a_file(folder: Path) -> None:
    (folder / "trips.csv").write_text("city,fare\nOslo,12.5\nRome,7\n")
    countries = pandas.DataFrame({"city": ["Oslo", "Rome"], "country": ["NO", "IT"]})
    found = shoal.sql("SELECT country, fare FROM countries JOIN 'trips.csv' USING (city) ORDER BY country")
    assert found.rows() == [("IT", 7.0), ("NO", 12.5)]
    assert len(countries) == 2


def test_frames_that_a_function_deletes_are_gone(folder: Path) -> None:
    days = pandas.DataFrame({"n": [1]})
    is_there = weakref.ref(days)
    assert shoal.sql("SELECT n FROM days").rows() == [(1,)]
    del days
    gc.collect()
    assert is_there() is None


def test_only_tables_are_taken_for_frames(folder: Path) -> None:
    n = pandas.DataFrame({"x": [1]})
    query = "WITH EVERYWHERE AS (SELECT 5 AS n) SELECT n, 'n' AS text FROM EVERYWHERE"
    assert shoal.sql(query).rows() == [(5, "n")]
    assert len(n) == 1


def test_globals_are_seen_and_capitals_matter_to_python_alone(folder: Path) -> None:
    assert shoal.sql("SELECT sum(n) FROM everywhere").rows() == [(6,)]
    days, Days = EVERYWHERE, pandas.DataFrame({"n": [10]})
    assert shoal.sql("SELECT sum(n) FROM Days").rows() == [(10,)]
    assert shoal.sql('SELECT sum(n) FROM "days"').rows() == [(6,)]
    with pytest.raises(shoal.Error, match="both frames"):
        shoal.sql("SELECT sum(n) FROM DAYS")
    assert len(days) == 3 and len(Days) == 1


def test_a_name_that_is_a_frame_and_a_file_is_not_guessed(folder: Path) -> None:
    (folder / "trips").mkdir()
    (folder / "trips" / "a.csv").write_text("n\n5\n")
    trips = shoal.sql("SELECT * FROM trips").pandas()
    with pytest.raises(shoal.Error, match="also stored"):
        shoal.sql("SELECT n FROM trips")
    assert shoal.sql("SELECT n FROM 'trips/'").rows() == [(5,)]
    assert shoal.sql("SELECT n FROM trips", tables={"trips": trips.head(0)}).rows() == []


def test_a_missing_table_is_told_as_the_query_names_it(folder: Path) -> None:
    with pytest.raises(shoal.Error, match="nowhere") as caught:
        shoal.sql("SELECT * FROM nowhere")
    assert caught.value.kind == "not_found"


def test_values_of_a_frame_stay_what_they_are(folder: Path) -> None:
    utc = datetime.UTC
    exact = pa.table(
        {
            "price": pa.array([decimal.Decimal("0.10"), None], pa.decimal128(20, 2)),
            "day": pa.array([datetime.date(1970, 1, 1), None]),
            "moment": pa.array([datetime.datetime(2026, 1, 1, tzinfo=utc), None], pa.timestamp("us", "UTC")),
            "nano": pa.array([1, None], pa.timestamp("ns")),
            "list": pa.array([["a", None], None]),
            "struct": pa.array([{"x": 1}, None]),
            "big": pa.array([2**63 + 1, None], pa.uint64()),
            "bytes": pa.array([b"\x00\xff", None]),
            "nothing": pa.nulls(2),
        }
    )
    found = shoal.sql("SELECT * FROM exact").arrow()
    assert found.to_pylist() == exact.to_pylist()
    assert found.schema.field("price").type == pa.decimal128(20, 2)
    assert found.schema.field("moment").type == pa.timestamp("us", "UTC")


def test_categories_are_their_values_and_a_named_index_is_a_column(folder: Path) -> None:
    frame = pandas.DataFrame({"kind": pandas.Categorical(["a", "b", "a"]), "n": [1, 2, 3]})
    sums = frame.groupby("kind", observed=True).sum()
    assert shoal.sql("SELECT kind, n FROM sums ORDER BY kind").rows() == [("a", 4), ("b", 2)]
    some = frame[frame["n"] > 1]
    assert shoal.sql("SELECT * FROM some ORDER BY n").columns == ["kind", "n"]
    assert len(sums) == len(some) == 2


def test_what_only_one_library_has_becomes_what_sql_has(folder: Path) -> None:
    months = pandas.DataFrame({"month": pandas.period_range("2026-01", periods=2, freq="M")})
    assert shoal.sql("SELECT max(month) AS m FROM months").rows() == [(datetime.datetime(2026, 2, 1),)]
    kinds = polars.DataFrame({"a": ["x", None]}, schema={"a": polars.Categorical})
    kinds = kinds.with_columns(b=kinds["a"].cast(polars.Enum(["x", "y"])))
    assert shoal.sql("SELECT * FROM kinds WHERE a = 'x'").rows() == [("x", "x")]
    assert len(months) == len(kinds)


def test_plain_python_data_can_be_given(folder: Path) -> None:
    given = {"columns": {"n": [1, 2]}, "rows": [{"n": 1}, {"n": 3}], "series": pandas.Series([1, 4], name="n")}
    query = "SELECT sum(c.n), sum(r.n), sum(s.n) FROM columns c FULL JOIN rows r USING (n) FULL JOIN series s USING (n)"
    assert shoal.sql(query, tables=given).rows() == [(3, 4, 5)]


def test_a_frame_of_mixed_values_is_refused_by_its_name(folder: Path) -> None:
    mixed = pandas.DataFrame({"x": [1, "a"]})
    with pytest.raises(shoal.Error, match="mixed"):
        shoal.sql("SELECT * FROM mixed")
    assert len(mixed) == 2
    with pytest.raises(shoal.Error, match="int"):
        shoal.sql("SELECT * FROM given", tables={"given": 7})
