"""Seeded functions give on three peers what they give in the program. Each peer has a folder of its own.

A seed chooses the values, how they reach the function, whether the program or the function changes them in place, the
form of the result, and whether results are reused. To repeat one: ``-m slow -k 'test_a_map and 17'``.
"""

from __future__ import annotations

import copy
import dataclasses
import datetime as dt
import functools
import importlib
import random
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, Write

SEEDS = [seed if seed < 2 else pytest.param(seed, marks=pytest.mark.slow) for seed in range(100)]
ROUTES = ("argument", "variable", "scattered", "future", "module")

MODULE = """
import mimetypes
mimetypes.add_type("text/{0}", ".{0}")
VALUE = None
def value():
    assert mimetypes.guess_type("a.{0}")[0] == "text/{0}"
    return VALUE
"""


@dataclasses.dataclass
class Settings:
    weights: list[int]


#: Values that hold the numbers that they are made of. The last one is stored as a blob.
KINDS: list[Callable[[list[int]], Any]] = [
    list,
    bytearray,
    np.array,
    Settings,
    lambda numbers: dict(enumerate(numbers)),
    lambda numbers: pd.DataFrame({"n": numbers}),
    lambda numbers: np.resize(numbers, 40_000),
]


def change(value: Any) -> None:
    if isinstance(value, Settings):
        value.weights[0] += 1
    elif hasattr(value, "iloc"):
        value.iloc[0, 0] += 1
    else:
        value[0] += 1


def total(value: Any) -> int:
    if isinstance(value, (Settings, dict)):
        return sum(value.weights if isinstance(value, Settings) else value.values())
    return int(np.sum(np.asarray(value)))


def hand_over(mesh: shoal.Mesh, route: str, value: Any, module: Any) -> tuple[Callable[[], Any], Any]:
    """Returns what gives the value in a call, and the program's own object, which it may go on to change."""
    if route == "module":
        module.VALUE = value
        return module.value, value
    if route == "argument":
        return functools.partial(lambda given: given, value), value
    if route == "variable":
        return lambda: value, value
    future = mesh.scatter(value) if route == "scattered" else mesh.submit(lambda: value)
    return lambda: future, future.result(PATIENCE_SECONDS)


def rounds(mesh: shoal.Mesh, write: Write, seed: int, chance: random.Random) -> Iterator[tuple[Any, Any, Any]]:
    """One value, three times. Gives its getter, a copy as calls must see it, and a step for after it is sent."""
    write({f"seeded_{seed}.py": MODULE.format(f"seed{seed}")})
    module = importlib.import_module(f"seeded_{seed}")
    value = chance.choice(KINDS)([chance.randrange(100) for _ in range(3)])
    for _ in range(3):
        route, expected = chance.choice(ROUTES), copy.deepcopy(value)
        get, value = hand_over(mesh, route, value, module)
        if route in ("scattered", "future") and chance.random() < 0.7:
            change(value)
        yield get, expected, functools.partial(change, value) if chance.random() < 0.7 else lambda: None


@pytest.mark.parametrize("seed", SEEDS)
def test_a_call_gives_what_it_gives_here(workers: shoal.Mesh, write: Write, seed: int) -> None:
    def call(get: Callable[[], Any], changes: bool) -> tuple[int, Any]:
        if changes:
            change(get())
        return total(get()), get()

    chance, sent = random.Random(seed), []
    for get, expected, afterwards in rounds(workers, write, seed, chance):
        for changes in (True, chance.random() < 0.5):
            here = call(functools.partial(lambda its: its, copy.deepcopy(expected)), changes)
            sent.append((workers.submit(call, get, changes), here))
        afterwards()
    for future, (number, value) in sent:
        found, returned = future.result(PATIENCE_SECONDS)
        assert (found, type(returned), total(returned)) == (number, type(value), number)


def rows_of(out: Any, times: list[Any]) -> list[dict[str, Any]]:
    return [{"y": int(y), "at": at} for y, at in zip(out, times)]


#: The forms of a result, for an array that the function fills again, and a list of times.
FORMS: list[Callable[[Any, list[Any]], Any]] = [
    lambda out, times: {"y": out, "at": times},
    lambda out, times: {"y": pd.Series(out, copy=False), "at": pd.Series(times)[::-1]},
    lambda out, times: pa.table({"y": out, "at": times}),
    lambda out, times: pa.record_batch({"y": out, "at": times}),
    lambda out, times: pd.DataFrame({"y": out, "at": times}, copy=False),
    lambda out, times: pl.DataFrame({"y": out, "at": times}),
    lambda out, times: (row for row in rows_of(out, times)),
    rows_of,
]


class Model:
    def __init__(self, get: Callable[[], Any], form: Callable[[Any, list[Any]], Any]) -> None:
        self.get, self.form, self.out = get, form, np.zeros(2, "int64")

    def __call__(self, batch: pa.RecordBatch) -> Any:
        self.out[:] = batch["x"].to_numpy() + total(self.get())
        start = dt.datetime(2024, 5, 1)
        return self.form(self.out, [start + dt.timedelta(microseconds=int(y)) for y in self.out])


@pytest.mark.parametrize("seed", SEEDS)
def test_a_map_gives_what_it_gives_here(workers: shoal.Mesh, write: Write, seed: int) -> None:
    chance, rows, sent = random.Random(-seed - 1), pa.table({"x": range(8)}), []
    form, is_class, reuse = chance.choice(FORMS), chance.random() < 0.3, seed % 3 == 1
    for get, expected, afterwards in rounds(workers, write, seed, chance):
        function: Any = functools.partial(Model, get, form) if is_class else Model(get, form)
        model = Model(functools.partial(lambda its: its, expected), rows_of)
        here = [row for batch in rows.to_batches(2) for row in model(batch)]
        sent.append((workers.map(function, rows, batch_size=2, reuse=reuse), here))
        afterwards()
    for at, (answer, here) in enumerate(sent):
        if chance.random() < 0.3:
            answer.save(f"at-home/{seed}/{at}/")
            assert workers.sql(f"FROM 'at-home/{seed}/{at}/'").arrow().to_pylist() == here
        else:
            assert answer.arrow().to_pylist() == here
