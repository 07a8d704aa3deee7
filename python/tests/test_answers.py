"""Answers in each form, on files, with no peer."""

from __future__ import annotations

import datetime
import decimal
from pathlib import Path

import pandas
import polars
import pyarrow as pa
import pytest

import shoal

from .conftest import run_python

EXACT = """
SELECT 9007199254740993 AS big,
       CAST('12345678901234567890.12' AS DECIMAL(22, 2)) AS price,
       DATE '2026-02-28' AS day,
       CAST('2026-02-28T12:00:00Z' AS TIMESTAMPTZ) AS moment,
       [1, 2, NULL] AS list,
       {'a': 1, 'b': 'x'} AS struct,
       CAST(NULL AS BIGINT) AS nothing,
       true AS truth
UNION ALL
SELECT NULL, NULL, NULL, NULL, NULL, NULL, 7, NULL
"""


def test_types_arrive_as_they_are(folder: Path) -> None:
    answer = shoal.sql(EXACT)
    rows = answer.arrow().sort_by("nothing").to_pylist()
    full = rows[1]
    assert full["big"] == 9007199254740993
    assert full["price"] == decimal.Decimal("12345678901234567890.12")
    assert full["day"] == datetime.date(2026, 2, 28)
    assert full["moment"] == datetime.datetime(2026, 2, 28, 12, tzinfo=datetime.UTC)
    assert full["list"] == [1, 2, None]
    assert full["struct"] == {"a": 1, "b": "x"}
    assert rows[0]["nothing"] == 7


def test_pandas_does_not_round_whole_numbers_beside_nulls(folder: Path) -> None:
    frame = shoal.sql(EXACT).pandas()
    assert frame["big"].dropna().tolist() == [9007199254740993]
    assert str(frame["big"].dtype) == "Int64"
    assert str(frame["truth"].dtype) == "boolean"
    assert pandas.api.types.is_datetime64_any_dtype(frame["day"])
    nullable = shoal.sql("SELECT 0.5::DOUBLE AS x, 1 AS n, 'a' AS s").pandas(dtype_backend="numpy_nullable")
    assert [str(dtype) for dtype in nullable.dtypes] == ["Float64", "Int64", "string"]
    with pytest.raises(shoal.Error, match="numpy"):
        shoal.sql("SELECT 1").pandas(dtype_backend="numpy")
    arrow = shoal.sql(EXACT).pandas(dtype_backend="pyarrow")
    assert isinstance(arrow["price"].dtype, pandas.ArrowDtype)


def test_an_answer_comes_in_each_form(folder: Path) -> None:
    answer = shoal.sql("SELECT * FROM (VALUES (1, 'a'), (2, NULL)) AS t (n, s) ORDER BY n")
    assert answer.columns == ["n", "s"]
    assert answer.rows() == list(answer) == [(1, "a"), (2, None)]
    assert len(answer) == 2
    assert isinstance(answer.polars(), polars.DataFrame)
    assert answer.pandas()["n"].tolist() == [1, 2]
    assert answer.job is not None
    assert answer.job["rows"] == 2
    assert polars.DataFrame(answer).equals(answer.polars())


def test_batches_come_and_go_and_the_query_runs_again_for_more(folder: Path) -> None:
    answer = shoal.sql("SELECT value FROM generate_series(1, 100000)")
    assert sum(batch.num_rows for batch in answer.batches()) == 100_000
    assert answer.arrow().num_rows == 100_000


def test_an_answer_larger_than_memory_is_read_in_pieces(folder: Path) -> None:
    # Other pools of pyarrow keep some of what is freed.
    program = run_python(
        "import resource, shoal\n"
        "answer = shoal.sql(\"SELECT repeat('x', 10000) AS s FROM generate_series(1, 20000)\")\n"
        "before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss\n"
        "read = sum(batch.nbytes for batch in answer.batches())\n"
        "print(read, (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before) * 1024)",
        ARROW_DEFAULT_MEMORY_POOL="system",
    )
    read, kept = map(int, program.communicate()[0].split())
    assert read > 200_000_000
    assert kept < read / 4


def test_columns_of_the_same_name_are_told_apart(folder: Path) -> None:
    answer = shoal.sql("SELECT a.n, b.n, 3 AS n_1 FROM (SELECT 1 AS n) a CROSS JOIN (SELECT 2 AS n) b")
    assert answer.columns == ["n", "n_2", "n_1"]
    assert answer.polars().rows() == [(1, 2, 3)]


def test_an_answer_without_rows_has_its_columns(folder: Path) -> None:
    answer = shoal.sql("SELECT 1 AS n WHERE false")
    assert answer.rows() == []
    assert answer.pandas().columns.tolist() == ["n"]
    assert "0 rows" in repr(answer)


def test_an_answer_is_shown_as_a_table(folder: Path) -> None:
    answer = shoal.sql("SELECT 'a\x1b[2Jb' AS \"<b>\", value AS n FROM generate_series(1, 1000) ORDER BY n")
    text, page = repr(answer), answer._repr_html_()
    assert "│ NULL │" in repr(shoal.sql("SELECT NULL AS n"))
    assert "│ 1000 │" in text and "1,000 rows" in text and "…" in text
    assert "\x1b" not in text
    assert "&lt;b&gt;" in page and "<b>" not in page


def test_an_error_shows_the_place_in_the_query_and_what_to_do(folder: Path) -> None:
    (folder / "t.csv").write_text("city,fare\nOslo,1\n")
    with pytest.raises(shoal.Error) as caught:
        shoal.sql("SELECT fare,\n\tcty\nFROM 't.csv'")
    assert caught.value.kind == "invalid"
    assert "cty" in caught.value.message
    assert "\n  \tcty\n  \t^\n" in str(caught.value)
    assert "city, fare" in caught.value.hint


def test_an_error_among_the_rows_is_no_shorter_table(folder: Path) -> None:
    (folder / "t.csv").write_text("n\n" + "1\n" * 100_000 + "0\n")
    answer = None
    with pytest.raises(shoal.Error, match="zero"):
        answer = shoal.sql("SELECT 1 / n FROM 't.csv'")
        answer.arrow()


def test_texts_are_of_a_type_that_pyarrow_can_compute_with(folder: Path) -> None:
    texts = pa.table({"s": ["x" * 1_500_000, None, "y"]})
    assert shoal.sql("SELECT s FROM texts").arrow().equals(texts)
