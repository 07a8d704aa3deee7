"""A value counts as it is when it is handed over."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

import shoal
from shoal._pickling.identity import identity_of

ROWS = pa.table({"x": range(6)})


def test_a_model_may_fill_one_array_again(workers: shoal.Mesh) -> None:
    class Scale:
        def __init__(self) -> None:
            self.out = np.empty((2, 1))

        def __call__(self, batch: pa.RecordBatch) -> Any:
            self.out[:, 0] = batch["x"].to_numpy() * 10
            return {"flat": self.out[:, 0], "vector": self.out}

    workers.map(Scale, ROWS, batch_size=2).save("refilled/")
    assert workers.sql("FROM 'refilled/'").rows() == [(10 * x, [10 * x]) for x in range(6)]


def test_a_generator_may_fill_one_array_again(workers: shoal.Mesh) -> None:
    def count(_: Any) -> Iterator[Any]:
        out = np.zeros(1)
        for out[0] in range(3):
            yield pa.table({"n": out})

    async def count_later(batch: Any) -> AsyncIterator[Any]:
        for table in count(batch):
            yield table

    assert workers.map(count, ROWS).rows() == workers.map(count_later, ROWS).rows() == [(0,), (1,), (2,)]


def test_a_query_that_runs_again_has_its_frame_as_it_was(workers: shoal.Mesh) -> None:
    values = np.arange(3)
    answer = workers.sql("SELECT sum(n) FROM t", tables={"t": pd.DataFrame({"n": values}, copy=False)})
    assert list(answer) == [(3,)]
    values[:] = 0
    assert list(answer) == [(3,)]


def test_a_future_stands_for_what_its_call_returned(workers: shoal.Mesh) -> None:
    samples: Any = workers.submit(lambda: [3, 1, 2])
    before = identity_of(samples)
    samples.result().sort()
    assert workers.submit(lambda values: values, samples).result() == [3, 1, 2]
    assert identity_of(samples) == before


def test_a_scattered_value_is_hashed_as_it_was() -> None:
    here, weights = shoal.Folder(), np.ones(2)
    first, same = here.scatter(weights), here.scatter(np.ones(2))
    assert identity_of(first) == identity_of(same)
    weights *= 5
    second = here.scatter(weights)
    assert identity_of(first) != identity_of(second)
    weights *= 5
    assert identity_of(first) != identity_of(second)


@pytest.mark.slow
def test_a_class_that_is_registered_again_is_built_again(folder: Path) -> None:
    class Model:
        def __init__(self, file: Path) -> None:
            self.factor = int(file.read_text())

        def __call__(self) -> int:
            return self.factor

    here = shoal.Folder()
    for factor in (1, 2):
        (folder / "model.txt").write_text(str(factor))
        here.register(Model, "lab.score", args=[folder / "model.txt"], replace=True)
        assert here.sql("SELECT lab.score()").rows() == [(factor,)]


@pytest.mark.parametrize("name", ["handed.samples", "Handed.Samples"])
def test_map_takes_a_table_by_its_name(workers: shoal.Mesh, name: str) -> None:
    workers.sql("CREATE TABLE IF NOT EXISTS handed.samples AS SELECT 7 AS x")
    assert workers.map(lambda batch: batch, name).rows() == [(7,)]
