"""What a model may return, and which of its exceptions are bad rows."""

from __future__ import annotations

import asyncio
import errno
from collections import UserDict
from collections.abc import AsyncIterator
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

import shoal
from shoal._calls.terms import Terms
from shoal._worker.results import table_of_result

ROWS = pa.table({"n": range(6)})


@pytest.mark.parametrize(
    ("result", "values"),
    [
        ({"x": [np.ones((0, 2)), np.ones((1, 2)), None]}, [[], [[1, 1]], None]),
        ({"x": np.array([np.ones((1, 1)), np.ones((2, 1))], object)}, [[[1]], [[1], [1]]]),
        ({"x": [{"boxes": np.ones((1, 2))}]}, [{"boxes": [[1, 1]]}]),
        ([{"x": np.ones((1, 2))}], [[[1, 1]]]),
        ({"x": np.ma.array([[1, 2]], mask=[[False, True]])}, [[1, None]]),
        ({"x": np.arange(4).reshape(2, 2).T.view(np.matrix)}, [[0, 2], [1, 3]]),
        ({"n": [1, 2], "x": np.array(1.5)}, [1.5, 1.5]),
        (UserDict(x=[1]), [1]),
    ],
)
def test_tensors_become_lists(result: Any, values: list[Any]) -> None:
    assert table_of_result(result)["x"].to_pylist() == values


def test_equal_shares_fit_one_gpu() -> None:
    assert [Terms(gpus=its).parameters()["gpus"] for its in (1 / 6, 0.29, 2)] == [0.166, 0.29, 2]


@pytest.mark.slow
def test_an_asynchronous_generator_has_the_loop_of_its_constructor(workers: shoal.Mesh) -> None:
    class Client:
        def __init__(self) -> None:
            self.loop = asyncio.get_event_loop()

        async def __call__(self, batch: pa.RecordBatch) -> AsyncIterator[Any]:
            for _ in range(2):
                yield {"is_same": self.loop is asyncio.get_running_loop()}

    with pytest.warns(UserWarning, match="all rows were one task"):
        assert workers.map(Client, ROWS, concurrency=2).rows() == [(True,), (True,)]


def test_a_broken_function_replaces_nothing(workers: shoal.Mesh) -> None:
    workers.put(ROWS, "scored/old.parquet")
    rows = pa.table({"n": range(101)})
    with pytest.raises(shoal.Error, match="101 consecutive rows failed, the last with KeyError"):
        workers.map(lambda batch: batch["typo"], rows, on_error="skip").save("scored/", overwrite=True)
    assert workers.sql("FROM 'scored/'").arrow() == ROWS
    with pytest.warns(UserWarning, match="raised for 101"):
        assert not workers.map(lambda batch: batch["typo"], rows, on_error="skip", max_consecutive_errors=None).rows()


@pytest.mark.slow
@pytest.mark.parametrize("rows_per_task", [1, 6])
def test_bad_rows_between_good_ones_end_nothing(workers: shoal.Mesh, rows_per_task: int) -> None:
    def odd(batch: pa.RecordBatch) -> dict[str, Any]:
        return {"n": [n // (n % 2) for n in batch["n"].to_pylist()]}

    with pytest.warns(UserWarning, match="raised for 3"):
        found = workers.map(odd, ROWS, on_error="null", max_consecutive_errors=1, rows_per_task=rows_per_task).arrow()
    assert found.column_names == ["n", "_error"]
    assert found["n"].to_pylist() == [None, 1, None, 3, None, 5]


@pytest.mark.slow
def test_a_full_disk_is_no_bad_row(workers: shoal.Mesh) -> None:
    def write(_: pa.RecordBatch) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with pytest.raises(OSError, match="No space"):
        workers.map(write, ROWS, on_error="skip").rows()


def test_concurrency_gives_each_small_file_a_task(workers: shoal.Mesh) -> None:
    for number in range(3):
        workers.put(ROWS, f"small/in/{number}.parquet")
    assert len(workers.map(lambda batch: batch, "small/in/").save("small/one/")) == 1
    assert len(workers.map(lambda batch: batch, "small/in/", concurrency=2).save("small/three/")) == 3


def test_concurrency_gives_each_small_file_a_task_in_sql_too(workers: shoal.Mesh) -> None:
    for number in range(3):
        workers.put(ROWS, f"spread/in/{number}.parquet")
    workers.register(abs, "spread", parameters=[int], returns=int, concurrency=2)
    answer = workers.sql("SELECT spread(n) FROM 'spread/in/'")
    assert len(answer.rows()) == 18 and answer.job is not None
    assert max(stage["tasks"] for stage in answer.job["stages"]) == 3
