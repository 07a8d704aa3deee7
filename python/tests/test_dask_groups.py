"""A bag's groupby forms one group for each key, whatever the key's type and wherever its items are."""

from __future__ import annotations

import collections
import dataclasses
import datetime
import enum
import hashlib
import os
import time
from collections.abc import Callable
from typing import Any

import numpy
import pandas
import pytest

import shoal
from shoal._worker.dask_groups import hash_group


def key_makers() -> dict[str, Callable[[int], Any]]:
    """For each kind of key, a function that gives different keys for 0, 1 and 2."""

    class Level(enum.Enum):
        LOW, MIDDLE, HIGH = range(3)

    class Rank(enum.IntEnum):
        LOW, MIDDLE, HIGH = range(3)

    class Access(enum.Flag):
        READ, WRITE = 1, 2

    @dataclasses.dataclass(frozen=True)
    class Shelf:
        place: Any
        process: int = dataclasses.field(default_factory=lambda: os.getpid(), compare=False)

    class Code:
        def __init__(self, number: int) -> None:
            self.number = number

        def __eq__(self, other: object) -> bool:
            return isinstance(other, Code) and self.number == other.number

        def __hash__(self) -> int:
            return hash((Code, self.number))

    class Name(str):
        pass

    Place = collections.namedtuple("Place", "number note")
    classes, functions, missing = [Level, Shelf, Code], [lambda: 0, lambda: 1, abs], object()
    return {
        "enum": Level,
        "integer enum": Rank,
        "flag": lambda n: Access(n + 1),
        "dataclass": Shelf,
        "nested": lambda n: (None, Shelf(Place(Level(n), None))),
        "named tuple": lambda n: Place(n, "note"),
        "own equality": Code,
        "subclass of str": Name,
        "set": lambda n: frozenset([Level(n), Shelf, None, "a"]),
        "class": lambda n: classes[n],
        "function": lambda n: functions[n],
        "sentinel": lambda n: n or missing,
        "built-in": lambda n: (n, str(n), datetime.date(2000, 1, n + 1)),
        "numpy": numpy.int64,
    }


def test_the_keys_of_the_program_have_the_same_hash_in_all_processes(workers: shoal.Mesh) -> None:
    makers = key_makers()

    def hashes() -> tuple[int, dict[str, list[int]]]:
        import cloudpickle

        def hash_pickle(key: Any) -> int:
            return int(hashlib.sha256(cloudpickle.dumps(key)).hexdigest(), 16)

        found = {kind: [hash_group(n, hash_pickle, make)[0] for n in range(3)] for kind, make in makers.items()}
        return os.getpid(), found

    by_process = dict([workers.submit(hashes).result()])
    while len(by_process) < 2:
        by_process.update(future.result() for future in [workers.submit(hashes) for _ in range(6)])
    first, *others = by_process.values()
    assert all(other == first for other in others)
    # Keys that all had one hash would be grouped correctly, but in a single partition.
    assert all(len(set(found)) > 1 for found in first.values())


@pytest.mark.slow
@pytest.mark.parametrize("kind", key_makers())
def test_each_key_gives_one_group(workers: shoal.Mesh, kind: str) -> None:
    import dask.bag

    make = key_makers()[kind]

    def key_of(number: int) -> Any:
        # Slow tasks are not batched, so several processes share them.
        time.sleep(0.02)
        return make(number % 3)

    with workers.dask():
        groups = dask.bag.from_sequence(range(18), npartitions=3).groupby(key_of)
        assert sorted(groups.map(lambda group: sorted(group[1]))) == [list(range(n, 18, 3)) for n in range(3)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["enum", "named tuple"])
def test_a_frame_is_shuffled_by_the_keys_of_the_program(workers: shoal.Mesh, kind: str) -> None:
    import dask
    import dask.dataframe as dd

    make = key_makers()[kind]
    with workers.dask(), dask.config.set({"dataframe.convert-string": False}):
        frame = dd.from_pandas(pandas.DataFrame({"key": [make(n % 3) for n in range(18)]}), 3)
        assert len(frame.drop_duplicates(split_out=3).compute()) == 3


@pytest.mark.slow
@pytest.mark.parametrize("grouper", ["city", ["city", "open"], len])
def test_plain_keys_give_the_local_groups_in_the_local_order(workers: shoal.Mesh, grouper: Any) -> None:
    import dask.bag

    rows = dask.bag.from_sequence([{"city": city, "open": True} for city in "abcdeabcde"], npartitions=2)
    local = rows.groupby(grouper).compute(scheduler="sync")
    with workers.dask():
        assert rows.groupby(grouper).compute() == local
    with workers.executor() as executor:
        assert rows.groupby(grouper).compute(scheduler=executor) == local
