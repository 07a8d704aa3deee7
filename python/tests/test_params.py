"""Values of the program in a query."""

from __future__ import annotations

import datetime
import decimal
from pathlib import Path
from typing import Any

import numpy
import pandas
import pytest

import shoal

UTC = datetime.UTC


def test_values_come_back_as_they_went_in(folder: Path) -> None:
    values: dict[str, Any] = {
        "text": "O'Brien \\' -- $text /* \n\" é 鱼",
        "empty": "",
        "whole": -(2**53) - 1,
        "part": 0.1,
        "small": 5e-324,
        "exact": decimal.Decimal("-12345678901234567890.10"),
        "truth": True,
        "nothing": None,
        "day": datetime.date(2026, 2, 28),
        "time": datetime.datetime(2026, 2, 28, 12, 0, 0, 5),
        "moment": datetime.datetime(2026, 2, 28, 12, tzinfo=UTC),
        "last": datetime.datetime(9999, 12, 31, 23, 59, 59, 999_999),
        "clock": datetime.time(8, 30, 0, 5),
        "list": [[7], [8, 9]],
        "bytes": b"\x00'\xff",
    }
    query = "SELECT " + ", ".join(f"${name} AS {name}" for name in values)
    assert shoal.sql(query, params=values).arrow().to_pylist() == [values]


def test_values_are_named_or_counted_and_a_list_is_for_in(folder: Path) -> None:
    numbers = "SELECT value FROM generate_series(1, 5) WHERE value"
    assert shoal.sql(f"{numbers} = $1 OR value = $2", params=[2, numpy.int64(4)]).rows() == [(2,), (4,)]
    assert shoal.sql(f"{numbers} IN $some", params={"some": {3, 5}}).rows() == [(3,), (5,)]
    assert shoal.sql(f"{numbers} NOT IN $some", params={"some": pandas.Series([1, 2, 3])}).rows() == [(4,), (5,)]
    assert shoal.sql("SELECT $1 IS NULL", params=[pandas.NaT]).rows() == [(True,)]
    assert len(shoal.sql(f"{numbers} IN $some", params={"some": []})) == 0
    assert len(shoal.sql(f"{numbers} NOT IN $some", params={"some": []})) == 5


@pytest.mark.parametrize(
    ("value", "written"),
    [
        (numpy.datetime64("2026-02-01"), "DATE '2026-02-01'"),
        (numpy.datetime64("2026-02-01T08:00", "ns"), "TIMESTAMP '2026-02-01 08:00:00'"),
        (numpy.datetime64("9999-12-31T08:00", "s"), "'9999-12-31 08:00:00'::TIMESTAMP(6)"),
        (numpy.datetime64("NaT", "ns"), "NULL"),
        (numpy.timedelta64(10**9, "ns"), "INTERVAL '1 second'"),
        (numpy.timedelta64(2, "Y"), "INTERVAL '24 months'"),
        (pandas.Timedelta(hours=-3), "INTERVAL '-3 hours'"),
        (datetime.timedelta(days=70, seconds=1), "INTERVAL '70 days 1 second'"),
    ],
)
def test_times_and_durations_are_what_sql_calls_so(folder: Path, value: Any, written: str) -> None:
    assert shoal.sql(f"SELECT $1 IS NOT DISTINCT FROM {written}", params=[value]).rows() == [(True,)]


def test_nanoseconds_of_a_value_count(folder: Path) -> None:
    times = pandas.DataFrame({"t": pandas.to_datetime([0, 1, 2], unit="ns")})
    for value in (times["t"][1], times["t"].to_numpy()[1]):
        assert shoal.sql("SELECT count(*) FROM times WHERE t >= $1", params=[value]).rows() == [(2,)]


def test_a_list_fits_its_place(folder: Path) -> None:
    query = "SELECT 2 IN $a, 2 IN ($a), 2 = ANY($a), 2 IN ($none), $a"
    assert shoal.sql(query, params={"a": numpy.arange(3), "none": []}).rows() == [(True, True, True, False, [0, 1, 2])]


def test_only_what_stands_for_a_value_is_replaced(folder: Path) -> None:
    query = """SELECT '$n' AS a, $n AS "$n" -- $n
        /* $other */"""
    assert shoal.sql(query, params={"n": 7}).arrow().to_pylist() == [{"a": "$n", "$n": 7}]


def test_names_that_do_not_fit_are_told(folder: Path) -> None:
    with pytest.raises(shoal.Error, match=r"\$citty") as caught:
        shoal.sql("SELECT $citty", params={"city": "Oslo"})
    assert "city" in caught.value.hint
    with pytest.raises(shoal.Error, match="no \\$fare"):
        shoal.sql("SELECT 1", params={"fare": 1})
    with pytest.raises(shoal.Error, match=r"\$x is a dict"):
        shoal.sql("SELECT $x", params={"x": {}})


def test_a_text_names_a_table_or_a_frame(folder: Path) -> None:
    (folder / "it's.csv").write_text("n\n1\n2\n")
    days = pandas.DataFrame({"n": [2, 3]})
    query = "SELECT n FROM $file JOIN $frame USING (n) WHERE n IN $some LIMIT $most"
    params = {"file": "it's.csv", "frame": "days", "some": days["n"], "most": 5}
    assert shoal.sql(query, params=params).rows() == [(2,)]
    assert shoal.sql("SELECT count(*) FROM read_csv($1)", params=[["it's.csv"]]).rows() == [(2,)]


def test_every_kind_of_statement_takes_values(folder: Path) -> None:
    assert shoal.sql("DESCRIBE SELECT $1 AS x", params=[float("nan")]).rows()[0][:2] == ("x", "DOUBLE")
    assert shoal.sql("SUMMARIZE SELECT $1 AS x", params=["it\\'s"]).rows()[0][2] == "it\\'s"
    assert "Oslo" in str(shoal.sql("EXPLAIN SELECT ? AS x", params=["Oslo"]).rows())
