"""The same values give the same column, in whichever form a function returns them."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd
import pytest

from shoal._worker.copies import copy_table
from shoal._worker.results import table_of_result

DAY, EVENING = dt.date(2024, 5, 1), dt.datetime(2024, 5, 2, 17, 30)
MIDNIGHT = dt.datetime.combine(DAY, dt.time())
TICK, WAIT = pd.Timestamp(1_700_000_000_000_000_321), pd.Timedelta(321)

FORMS: dict[str, Callable[[list[Any]], Any]] = {
    "rows": lambda values: [{"x": its} for its in values],
    "list": lambda values: {"x": values},
    "array": lambda values: {"x": pd.Series(values, dtype=object).to_numpy()},
    "series": lambda values: {"x": pd.Series(values, dtype=object)},
    "frame": lambda values: pd.DataFrame({"x": pd.Series(values, dtype=object)}),
}


@pytest.mark.parametrize("form", FORMS)
def test_times_stay_whole(form: str) -> None:
    cases: list[tuple[list[Any], list[Any]]] = [
        ([DAY, EVENING, None], [MIDNIGHT, EVENING, None]),
        ([EVENING, TICK, pd.NaT], [EVENING, TICK, None]),
        ([dt.timedelta(1), WAIT], [dt.timedelta(1), WAIT]),
        ([[DAY], None, [EVENING, TICK], []], [[MIDNIGHT], None, [EVENING, TICK], []]),
        ([{"at": DAY}, None, {"at": TICK}], [{"at": MIDNIGHT}, None, {"at": TICK}]),
    ]
    for values, expected in cases:
        assert copy_table(table_of_result(FORMS[form](values)))["x"].to_pylist() == expected


@pytest.mark.parametrize("form", FORMS)
def test_times_that_no_type_fits_are_refused(form: str) -> None:
    for values, said in [
        ([EVENING, EVENING.replace(tzinfo=dt.UTC)], "with a time zone and times without"),
        ([dt.time(1, tzinfo=dt.UTC)], "cannot keep its time zone"),
        ([EVENING, 5], "both times and numbers"),
    ]:
        with pytest.raises(TypeError, match=said):
            table_of_result(FORMS[form](values))  # type: ignore[arg-type]


#: Each form of an array of two values, and how its column holds them.
ARRAY_FORMS: dict[str, tuple[Callable[[Any], Any], Callable[[list[Any]], Any]]] = {
    "array": (lambda array: {"x": array}, list),
    "strided": (lambda array: {"x": array.repeat(2)[::2]}, list),
    "byte-swapped": (lambda array: {"x": array.astype(array.dtype.newbyteorder())}, list),
    "chararray": (lambda array: {"x": np.char.array(array)}, list),
    "masked": (lambda array: {"x": np.ma.array(array, mask=[False, True])}, lambda values: [values[0], None]),
    "matrix": (lambda array: {"x": array.reshape(1, 2)}, lambda values: [values]),
    "list of arrays": (lambda array: {"x": [array]}, lambda values: [values]),
    "field": (lambda array: {"x": [{"k": array}]}, lambda values: [{"k": values}]),
    "scalars": (lambda array: [{"x": its} for its in array], list),
    "series": (lambda array: {"x": pd.Series(array)}, list),
    "array of pandas": (lambda array: {"x": pd.arrays.NumpyExtensionArray(array)}, list),
    "index": (lambda array: {"x": pd.Index(array)}, list),
    "bare series": (lambda array: pd.Series(array, name="x"), list),
    "frame": (lambda array: pd.DataFrame(array.reshape(2, 1), columns=["x"]), list),
}


@pytest.mark.parametrize("form", ARRAY_FORMS)
@pytest.mark.parametrize("values", [[b"ab\0cd", b"\0\xff"], ["ab\0cd", "\0é"]])
def test_bytes_and_strings_of_numpy_are_not_cut_at_a_zero(form: str, values: list[Any]) -> None:
    result, column = ARRAY_FORMS[form]
    assert table_of_result(result(np.array(values)))["x"].to_pylist() == column(values)


def test_an_empty_array_of_bytes_or_strings_keeps_its_type() -> None:
    table = table_of_result({"bytes": np.array([], "S4"), "strings": np.array([], "U4")})
    assert list(map(str, table.schema.types)) == ["binary", "string"]


def test_series_are_matched_by_their_index() -> None:
    price, sold = pd.Series({"fig": 10, "tea": 20}), pd.Series({"tea": 2, "fig": 1})
    rows = table_of_result({"price": price, "sold": sold, "shop": "Oslo"}).to_pydict()
    assert rows == {"price": [10, 20], "sold": [1, 2], "shop": ["Oslo"] * 2}
    twice = pd.Series([1, 2], ["a", "a"])
    assert table_of_result({"a": twice, "b": twice, "c": [3, 4]}).num_rows == 2
    for others in ({"sold": sold[:1]}, {"sold": sold.rename({"fig": "jam"})}, {"sold": sold, "at": np.arange(2)}):
        with pytest.raises(ValueError, match="index"):
            table_of_result({"price": price, **others})


def test_series_with_other_row_numbers_are_refused() -> None:
    x = pd.Series([5, 6, 7, 8])
    for columns in ({"x": x[x > 6], "y": pd.Series([1, 2])}, {"x": x[1:-1], "next": x[2:]}):
        with pytest.raises(ValueError, match="another index"):
            table_of_result(columns)
    assert table_of_result({"x": x[x > 6].to_numpy(), "y": pd.Series([1, 2])}).to_pydict() == {"x": [7, 8], "y": [1, 2]}
    with pytest.raises(ValueError, match="index"):
        table_of_result({"x": x[:2].rename_axis("shop"), "y": x[2:].rename_axis("shop")})
