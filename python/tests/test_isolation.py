"""A call sees exactly what it was given."""

from __future__ import annotations

import decimal
import os
import random
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh, in_turn, run_python

ROW = COLUMN = COUNT = 0
SEEN: list[int] = []
MISSING = object()


class Tally:
    count = 0

    def read_global(self) -> int:
        return COUNT


def test_two_variables_that_swap_their_values_are_seen(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    def cell() -> tuple[int, int]:
        return ROW, COLUMN

    grid, futures = [(0, 0), (0, 1), (1, 0), (1, 1)], []
    for row, column in grid:
        monkeypatch.setitem(globals(), "ROW", row)
        monkeypatch.setitem(globals(), "COLUMN", column)
        futures.append(workers.submit(cell))
    assert [future.result() for future in futures] == grid


def test_changes_in_and_beside_a_large_variable_are_seen(workers: shoal.Mesh) -> None:
    large, settings = numpy.zeros(300_000), {"add": 0}

    def last() -> float:
        return float(large[-1] + settings["add"])

    futures = [workers.submit(last)]
    settings["add"] = 1
    futures.append(workers.submit(last))
    large[-1] = 10
    futures.append(workers.submit(last))
    assert [future.result() for future in futures] == [0, 1, 11]


@pytest.mark.parametrize("size", [10, 100_000, 1_000_000])
def test_each_call_may_change_its_own_copy_of_an_array(workers: shoal.Mesh, size: int) -> None:
    def bump(array: Any) -> int:
        array += 1
        return int(array[-1])

    zeros = numpy.zeros(size)
    assert in_turn(workers, bump, zeros, times=4) == [1] * 4
    assert in_turn(workers, lambda: bump(zeros), times=4) == [1] * 4
    assert in_turn(workers, bump, workers.scatter(zeros), times=4) == [1] * 4


def test_no_call_sees_the_globals_and_classes_of_another(workers: shoal.Mesh) -> None:
    def change(tally: Tally, default: list[int] = []) -> tuple[Any, ...]:  # noqa: B006
        global COUNT
        was_marked = hasattr(Tally, "mark")
        COUNT += 1
        SEEN.append(1)
        default.append(1)
        Tally.count += 1
        Tally.mark = True  # type: ignore[attr-defined]
        return tally.read_global(), len(SEEN), len(default), Tally.count, was_marked

    assert set(in_turn(workers, change, Tally())) == {(1, 1, 1, 1, False)}


def test_a_sentinel_is_one_object_in_a_function_and_its_arguments(workers: shoal.Mesh) -> None:
    def is_missing(value: object = MISSING) -> bool:
        return value is MISSING

    assert workers.submit(lambda ask, value: (ask(), value is MISSING), is_missing, MISSING).result() == (True, True)


@pytest.mark.usefixtures("folder")
def test_no_call_sees_the_environment_and_the_files_of_another(workers: shoal.Mesh) -> None:
    def litter() -> tuple[Any, ...]:
        seen = os.environ.get("MODE"), "PATH" in os.environ, tuple(os.listdir()), decimal.getcontext().prec
        print(end="", flush=True)
        os.environ["MODE"] = "changed"
        del os.environ["PATH"]
        os.makedirs("left/behind")
        os.chdir("left")
        decimal.getcontext().prec = 3
        sys.stdout.close()
        return seen

    assert set(in_turn(workers, litter)) == {(None, True, (), 28)}


def test_no_call_sees_what_an_earlier_program_did_to_an_installed_module(workers: shoal.Mesh, peers: LocalMesh) -> None:
    program = f"""
import math, shoal, sys
mesh = shoal.connect("{peers.gateways[0]}", python=sys.executable)
for future in [mesh.submit(lambda: setattr(math, "pi", 3)) for _ in range(20)]:
    future.result()
"""
    assert run_python(program).wait(PATIENCE_SECONDS) == 0
    assert set(in_turn(workers, lambda: __import__("math").pi > 3)) == {True}


def test_a_result_leaves_the_classes_of_the_program_as_they_are(workers: shoal.Mesh) -> None:
    def make() -> Tally:
        Tally.count = 99
        return Tally()

    method = Tally.read_global
    assert type(workers.submit(make).result()) is Tally
    assert Tally.count == 0 and Tally.read_global is method


UNSEEDED: dict[str, Callable[[], Callable[[], float]]] = {
    "from random import random": lambda: random.random,
    "from random import uniform": lambda: lambda uniform=random.uniform: uniform(0, 1),  # type: ignore[misc]
    "from numpy.random import rand": lambda: numpy.random.rand,
    "Random": lambda: random.Random().random,
    "SystemRandom": lambda: random.SystemRandom().random,
    "default_rng": lambda: numpy.random.default_rng().random,
    "RandomState": lambda: numpy.random.RandomState().rand,
}


@pytest.mark.parametrize("name", UNSEEDED)
def test_random_numbers_differ_between_calls(workers: shoal.Mesh, name: str) -> None:
    draw = UNSEEDED[name]()
    assert len(set(in_turn(workers, lambda: draw()))) == 20


SEEDED: dict[str, Callable[[], Callable[[], float]]] = {
    "Random": lambda: random.Random(7).random,
    "Random, by a text": lambda: random.Random("seven").random,
    "default_rng": lambda: numpy.random.default_rng(7).random,
    "a long seed": lambda: numpy.random.default_rng(0x87351080E25CB0FAD77A44A3BE03B491).random,
    "jumped": lambda: numpy.random.Generator(numpy.random.PCG64(7).jumped()).random,
    "spawned": lambda: numpy.random.default_rng(numpy.random.SeedSequence().spawn(1)[0]).random,
    "RandomState": lambda: numpy.random.RandomState(7).rand,
}


@pytest.mark.parametrize("name", SEEDED)
def test_a_seeded_generator_gives_what_it_gives_here(workers: shoal.Mesh, name: str) -> None:
    draw = SEEDED[name]()
    assert workers.submit(lambda: draw()).result() == draw()


def test_a_long_seed_that_was_parsed_from_text_is_kept(workers: shoal.Mesh) -> None:
    def generator(seed: str = "179892348019348012394812309481230948123") -> Any:
        return numpy.random.default_rng(int(seed))

    first, second = generator(), generator()
    runs = [[workers.submit(lambda rng: rng.random(), its).result() for _ in range(3)] for its in (first, second)]
    assert runs[0] == runs[1] and len(set(runs[0])) == 3 and runs[0][0] == generator().random()
    assert {workers.submit(lambda rng: rng.random(), generator()).result() for _ in range(20)} == {runs[0][0]}


def test_a_seed_holds_for_its_call_alone(workers: shoal.Mesh) -> None:
    def draw() -> tuple[float, float, float]:
        drawn = random.random(), numpy.random.rand()
        random.seed(7)
        numpy.random.seed(7)
        return (*drawn, random.random())

    plain, of_numpy, seeded = map(set, zip(*in_turn(workers, draw)))
    assert (len(plain), len(of_numpy), seeded) == (20, 20, {random.Random(7).random()})


def test_processes_have_one_hash_seed_and_the_threads_that_are_asked_for(
    workers: shoal.Mesh, peers: LocalMesh, folder: Path
) -> None:
    def look() -> tuple[int, str]:
        return hash("oslo"), os.environ["OPENBLAS_NUM_THREADS"]

    wider = shoal.connect(peers.gateways[0], python=sys.executable, threads=3)
    (one_hash, one), (other_hash, three) = workers.submit(look).result(), wider.submit(look).result()
    assert one_hash == other_hash and (one, three) == ("1", "3")
