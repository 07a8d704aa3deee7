"""Rows keep their columns and types."""

from __future__ import annotations

import datetime
from pathlib import Path
from typing import Any

import pandas
import pyarrow as pa
import pytest

import shoal
from shoal._calls import mapped as _mapped

#: It is cut into three tasks.
NUMBERS = pa.table({"n": range(3_000)})

#: What each of three tasks gives, and all rows.
CASES: dict[str, tuple[list[Any], list[tuple[Any, ...]]]] = {
    "keys that the first row lacks": ([[{"a": 1}, {"a": 2, "b": "x"}], [], None], [(1, None), (2, "x")]),
    "whole numbers, then others": ([{"a": 1}, {"a": 2.5}, {"a": None}], [(1,), (2.5,), (None,)]),
    "a column more, in another order": ([{"a": 1}, {"b": 5, "a": 2}, None], [(1, None), (2, 5)]),
    "a text beside a column": ([{"a": [1, 2], "b": "xy"}, None, None], [(1, "xy"), (2, "xy")]),
    "a day, then a time": (
        [[{"a": datetime.date(2026, 1, 1)}, {"a": datetime.datetime(2026, 1, 1, 5)}], None, None],
        [(datetime.datetime(2026, 1, 1),), (datetime.datetime(2026, 1, 1, 5),)],
    ),
    "an empty list, then one": ([{"a": [[]]}, {"a": [[1]]}, None], [([],), ([1],)]),
    "no value, of a type that is guessed": (
        [pandas.DataFrame({"a": []}), pandas.DataFrame({"a": [float("nan")]}), {"a": "x"}],
        [(None,), ("x",)],
    ),
}


def by_task(mesh: shoal.Mesh, given: list[Any]) -> Any:
    return mesh.map(lambda batch: given[batch["n"][0].as_py() // 1_000], NUMBERS)


@pytest.mark.parametrize("name", CASES)
def test_tasks_that_give_other_columns_make_one_table(workers: shoal.Mesh, name: str) -> None:
    given, rows = CASES[name]
    assert list(iter(by_task(workers, given))) == rows
    by_task(workers, given).save("fitted/", overwrite=True)
    assert workers.sql("FROM 'fitted/'").rows() == rows


def test_types_that_do_not_fit_together_are_told(workers: shoal.Mesh) -> None:
    with pytest.raises(shoal.Error, match="'a' is int64 in one batch, and string in another"):
        by_task(workers, [{"a": 1}, {"a": "2"}, None]).rows()


def test_an_answer_that_waits_in_a_file_is_the_same(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_mapped, "WAITING_BYTES_MAX", 10_000)
    mapped = workers.map(lambda batch: batch, NUMBERS)
    assert mapped.arrow() == NUMBERS and mapped.job is not None


def test_bins_periods_and_an_index_that_repeats_a_column_are_columns(folder: Path) -> None:
    months = pandas.Categorical(pandas.period_range("2026-01", periods=2, freq="M"))
    frame = pandas.DataFrame({"id": [1, 2], "bin": pandas.cut([1, 70], [0, 5, 10]), "month": months})
    rows = shoal.sql("FROM t", tables={"t": frame.set_index("id", drop=False)}).rows()
    assert rows == [(1, "(0, 5]", datetime.datetime(2026, 1, 1)), (2, None, datetime.datetime(2026, 2, 1))]


def test_the_year_9999_goes_into_a_query_and_into_pandas(folder: Path) -> None:
    rows = [{"day": datetime.date.max, "time": datetime.datetime.max}]
    answer = shoal.sql("FROM t WHERE day = $day AND time = $time", tables={"t": rows}, params=rows[0])
    assert [its.year for its in answer.pandas().iloc[0]] == [9999, 9999]
