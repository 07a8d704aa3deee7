"""Files whose writers chose different kinds of list for one column."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.feather
import pyarrow.parquet
import pytest

import shoal

Reader = Callable[..., list[Any]]

WRITERS = {"parquet": pyarrow.parquet.write_table, "arrow": pyarrow.feather.write_feather}


@pytest.fixture(params=WRITERS)
def read_together(request: pytest.FixtureRequest, folder: Path) -> Reader:
    """Writes each value with its type to a file of its own, and reads all files as one table."""

    def read(*files: tuple[Any, pa.DataType]) -> list[Any]:
        for number, (value, kind) in enumerate(files):
            table = pa.table({"n": [number], "v": pa.array([value], kind)})
            WRITERS[request.param](table, folder / f"{number}.{request.param}")
        return [value for (value,) in shoal.connect().sql(f"SELECT v FROM '*.{request.param}' ORDER BY n").rows()]

    return read


def struct(*names: str) -> pa.DataType:
    return pa.struct([(name, pa.int64()) for name in names])


def test_lists_of_all_kinds_are_one_column(read_together: Reader) -> None:
    files = [
        ([1, 2], pa.list_(pa.int32(), 2)),
        ([3], pa.list_(pa.int32())),
        ([2**40, None], pa.large_list(pa.int64())),
        (None, pa.list_(pa.int32())),
    ]
    assert read_together(*files) == [[1, 2], [3], [2**40, None], None]


def test_fields_meet_by_name_in_two_kinds_of_list(read_together: Reader) -> None:
    one, other = [{"a": 1, "b": 2}], [{"b": 3, "a": 4}]
    assert read_together((one, pa.list_(struct("a", "b"))), (other, pa.large_list(struct("b", "a")))) == [one, other]


def test_large_lists_get_the_fields_of_both(read_together: Reader) -> None:
    found = read_together(([{"a": 1}], pa.large_list(struct("a"))), ([{"b": 2}], pa.large_list(struct("b"))))
    assert found == [[{"a": 1, "b": None}], [{"a": None, "b": 2}]]


def test_two_kinds_of_list_with_other_fields_are_refused(read_together: Reader) -> None:
    with pytest.raises(shoal.Error, match=r"STRUCT\(b BIGINT\)\[\] in .* and STRUCT\(a BIGINT\)\[\] in"):
        read_together(([{"a": 1}], pa.list_(struct("a"))), ([{"b": 2}], pa.large_list(struct("b"))))
