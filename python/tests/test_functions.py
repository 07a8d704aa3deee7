"""Functions of the program on a mesh of three peers, and on this machine alone."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import CancelledError, wait
from functools import partial
from pathlib import Path
from typing import Any

import pandas
import polars
import pyarrow as pa
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh
from .conftest import wait as wait_until

SCALE = 10


class Shape:
    """A class that only this program has."""

    def __init__(self, sides: int) -> None:
        self.sides = sides


class Refused(Exception):
    """An exception that cannot be made from its text."""

    def __init__(self, what: str, why: str) -> None:
        super().__init__(f"{what}: {why}")


def scaled(number: int, *, by: int = 1) -> int:
    return number * by * SCALE


def fare_per_km(batch: pa.RecordBatch) -> pandas.DataFrame:
    trips = batch.to_pandas()
    return trips.assign(per_km=trips["fare"] / trips["km"])[["city", "per_km"]]


@pytest.fixture
def mesh(workers: shoal.Mesh) -> shoal.Mesh:
    return workers


@pytest.fixture
def trips(mesh: shoal.Mesh) -> Iterator[str]:
    for part in range(3):
        frame = pandas.DataFrame({"city": ["Oslo", "Rome"], "fare": [12.0, 9.0], "km": [part + 1.0, 3.0]})
        mesh.put(frame, f"trips/{part}.parquet")
    yield "trips/"
    for stored in [*mesh.ls("trips/"), *mesh.ls("rates/")]:
        mesh.rm(stored)


def test_a_thousand_calls_give_a_thousand_results(mesh: shoal.Mesh) -> None:
    futures = {mesh.submit(scaled, number, by=2): number for number in range(1_000)}
    done = [(futures[future], future.result()) for future in shoal.as_completed(futures, PATIENCE_SECONDS)]
    assert sorted(done) == [(number, number * 20) for number in range(1_000)]
    assert mesh.jobs()[0].title.startswith("scaled × ")


def test_a_function_is_taken_as_it_is_when_it_is_called(mesh: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    grown: list[int] = []
    futures = []
    for number in range(5):
        monkeypatch.setattr(sys.modules[__name__], "SCALE", number)
        grown.append(number)
        futures.append((mesh.submit(scaled, 1), mesh.submit(lambda: len(grown))))
    assert [(one.result(), other.result()) for one, other in futures] == [(n, n + 1) for n in range(5)]


def test_modules_and_classes_of_the_program_go_along(
    mesh: shoal.Mesh, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (folder / "geometry.py").write_text("import math\n\ndef area(r):\n    return round(math.pi * r * r, 2)\n")
    monkeypatch.syspath_prepend(str(folder))
    import geometry  # type: ignore[import-not-found]

    assert mesh.submit(geometry.area, 2).result() == 12.57
    assert mesh.submit(lambda: geometry.area(1)).result() == 3.14
    shape = mesh.submit(Shape, 3).result()
    assert isinstance(shape, Shape) and shape.sides == 3
    assert mesh.submit(partial(scaled, by=3), 1).result() == 30
    assert mesh.submit(len, bytes(40_000_000)).result() == 40_000_000


def test_an_exception_comes_back_as_itself_with_the_line_that_raised_it(mesh: shoal.Mesh) -> None:
    def look(name: str) -> str:
        if not name:
            raise Refused("a name", "it is empty")
        return {"a": "b"}[name]

    good, wrong, odd = mesh.submit(look, "a"), mesh.submit(look, "x"), mesh.submit(look, "")
    assert good.result() == "b"
    with pytest.raises(KeyError) as missing:
        wrong.result()
    assert 'return {"a": "b"}[name]' in str(missing.value.__cause__)
    assert __file__ in str(missing.value.__cause__)
    with pytest.raises(Refused, match="^a name: it is empty$"):
        odd.result()


def test_a_call_that_kills_its_process_fails_alone_and_none_runs_again(mesh: shoal.Mesh, folder: Path) -> None:
    def risky(number: int) -> int:
        with open(folder / "runs", "a") as runs:
            print(number, file=runs)
        if number == 7:
            os._exit(3)
        if number == 12:
            os.kill(os.getpid(), signal.SIGSEGV)
        return number

    # The second time they go together.
    assert mesh.submit(risky, 0).result() == 0
    futures = {number: mesh.submit(risky, number) for number in range(1, 20)}
    with pytest.raises(shoal.Error, match="the process of 'risky' ended with exit code 3") as ended:
        futures.pop(7).result()
    assert ended.value.code == "task_failed"
    with pytest.raises(shoal.Error, match="signal 11"):
        futures.pop(12).result()
    assert [future.result() for future in futures.values()] == list(futures)
    assert sorted(map(int, (folder / "runs").read_text().split())) == list(range(20))


def test_a_call_that_takes_too_much_memory_fails_alone(peers: LocalMesh) -> None:
    def hold(size: int) -> int:
        held = b"x" * size
        time.sleep(PATIENCE_SECONDS if size else 0)
        return len(held)

    mesh = shoal.connect(peers.gateways[0], python=sys.executable, memory=256 << 20)
    assert mesh.submit(hold, 0).result() == 0
    before, greedy, after = (mesh.submit(hold, size) for size in (0, 300 << 20, 0))
    assert before.result() == after.result() == 0
    with pytest.raises(shoal.Error, match="the process of 'hold' used more than"):
        greedy.result()


def test_a_mapped_function_that_kills_its_process_ends_the_job(mesh: shoal.Mesh) -> None:
    with pytest.raises(shoal.Error, match="the process of '<lambda>' ended with exit code 3"):
        mesh.map(lambda batch: os._exit(3), pa.table({"n": [1]})).rows()


def test_coroutines_are_awaited_and_a_mapped_function_may_yield(mesh: shoal.Mesh) -> None:
    async def later() -> int:
        return 3

    result: Any = mesh.submit(later).result()
    assert result == 3
    assert mesh.map(lambda batch: ({"n": n} for n in range(2)), pa.table({"n": [1]})).rows() == [(0,), (1,)]


def test_calls_that_take_longer_than_the_first_ones_do_not_wait_for_each_other(mesh: shoal.Mesh) -> None:
    def work(seconds: float) -> float:
        time.sleep(seconds)
        return seconds

    assert mesh.submit(work, 0).result() == 0
    futures = [mesh.submit(work, 0.6) for _ in range(9)]
    assert [future.result() for future in futures] == [0.6] * 9
    assert sum(job.title.startswith("work") for job in mesh.jobs()) > 2, "they were one task"


def test_quick_calls_do_not_wait_for_a_slow_one_of_their_task(mesh: shoal.Mesh, folder: Path) -> None:
    def solve(number: int) -> int:
        with open(folder / "runs", "a") as runs:
            print(number, file=runs)
        while number == 3 and not (folder / "release").exists():
            time.sleep(0.02)
        return 6 // (number - 2)

    assert mesh.submit(solve, 0).result() == -3
    futures = [mesh.submit(solve, number) for number in range(1, 7)]
    try:
        assert not wait(futures[:2] + futures[3:], PATIENCE_SECONDS).not_done and not futures[2].done()
    finally:
        (folder / "release").touch()
    assert isinstance(futures.pop(1).exception(), ZeroDivisionError)
    assert [future.result() for future in futures] == [-6, 6, 3, 2, 1]
    assert sorted(map(int, (folder / "runs").read_text().split())) == list(range(7))


def test_a_call_can_be_cancelled_also_while_it_runs(mesh: shoal.Mesh, folder: Path) -> None:
    def work(begun: str) -> None:
        Path(begun).touch()
        time.sleep(PATIENCE_SECONDS * 10)

    begun = folder / "begun"
    future = mesh.submit(work, str(begun))
    wait_until("the call to begin", begun.exists)
    assert future.running() and future.cancel() and future.cancelled()
    assert wait([future], PATIENCE_SECONDS).done == {future}
    with pytest.raises(CancelledError):
        future.result()
    assert mesh.submit(scaled, 1).result() == 10


def test_a_function_is_mapped_over_stored_tables(mesh: shoal.Mesh, trips: str) -> None:
    rates = mesh.map(fare_per_km, trips)
    assert rates.columns == ["city", "per_km"]
    assert sorted(rates.rows()) == [("Oslo", 4.0), ("Oslo", 6.0), ("Oslo", 12.0), ("Rome", 3.0), ("Rome", 3.0), ("Rome", 3.0)]  # fmt: skip
    stored = mesh.map(fare_per_km, trips).save("rates/")
    assert stored and all(its.name.startswith("rates/") for its in stored)
    assert mesh.sql("SELECT city, max(per_km) FROM 'rates/' GROUP BY 1 ORDER BY 1").rows() == [("Oslo", 12.0), ("Rome", 3.0)]  # fmt: skip
    only_rome = mesh.map(lambda batch: {"n": batch.num_rows}, sql=f"SELECT * FROM '{trips}' WHERE city = 'Rome'")
    assert sum(n for (n,) in only_rome.rows()) == 3


def test_a_function_may_give_what_people_have(mesh: shoal.Mesh) -> None:
    numbers = pandas.DataFrame({"n": range(3_000)})
    given: dict[str, Any] = {
        "batch": lambda batch: batch,
        "table": lambda batch: pa.table({"n": batch["n"]}),
        "polars": lambda batch: polars.DataFrame({"n": batch["n"].to_pylist()}),
        "dict": lambda batch: {"n": batch["n"]},
    }
    for name, function in given.items():
        assert mesh.map(function, numbers).pandas()["n"].tolist() == list(range(3_000)), name
    halves = mesh.map(lambda batch: {"n": [n if n < 1_500 else n / 2 for n in batch["n"].to_pylist()]}, numbers)
    assert halves.pandas()["n"].max() == 1_499.5
    assert len(mesh.map(lambda batch: None, numbers)) == 0


def test_what_a_mapped_function_raises_is_raised_here(mesh: shoal.Mesh, trips: str) -> None:
    with pytest.raises(ZeroDivisionError) as caught:
        mesh.map(lambda batch: {"x": 1 // (batch.num_rows * 0)}, trips).rows()
    assert "1 // (batch.num_rows * 0)" in str(caught.value.__cause__)
    with pytest.raises(TypeError, match="gave a int"):
        mesh.map(lambda batch: batch.num_rows, trips).rows()
    with pytest.raises(shoal.Error, match="no table"):
        mesh.map(scaled, [1, 2, 3])


def test_another_python_and_a_missing_package_are_told(peers: LocalMesh, folder: Path) -> None:
    old, bare = folder / "old", folder / "bare"
    start = "import runpy, sys, pyarrow; sys.version_info = (3, 8, 1); sys.argv = sys.argv[2:]"
    old.write_text(f"#!/bin/sh\nexec {sys.executable} -c '{start}; runpy.run_module(\"shoal_worker\", None, \"__main__\")' \"$@\"\n")  # fmt: skip
    old.chmod(0o755)
    with pytest.raises(shoal.Error, match=r"runs on Python 3\.\d+, and .* has 3\.8"):
        shoal.connect(peers.gateways[0], python=str(old)).submit(scaled, 1).result()
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(bare)], check=True)
    with pytest.raises(shoal.Error, match="no module 'pyarrow'") as caught:
        shoal.connect(peers.gateways[0], python=str(bare / "bin/python")).submit(scaled, 1).result()
    assert "-m pip install pyarrow" in caught.value.hint


def test_what_cannot_be_sent_is_told_at_once(mesh: shoal.Mesh) -> None:
    lock = threading.Lock()
    with pytest.raises(shoal.Error, match="cannot be sent.*lock.*in its variable 'lock'"):
        mesh.submit(lambda: lock)
    with pytest.raises(shoal.Error, match="argument of 'scaled'"):
        mesh.submit(scaled, lock)
    with pytest.raises(shoal.Error, match="a mesh is not there inside of a call"):
        mesh.actor(list, mesh)


def test_without_a_peer_functions_run_on_this_machine(folder: Path) -> None:
    here = shoal.connect()
    assert [future.result() for future in [here.submit(scaled, number) for number in range(50)]] == list(
        range(0, 500, 10)
    )
    assert here.submit(len, here.scatter(bytes(1 << 20))).result() == 1 << 20
    here.put(pandas.DataFrame({"n": [1, 2, 3]}), "numbers/a.parquet")
    here.map(lambda batch: {"n": [n * 2 for n in batch["n"].to_pylist()]}, "numbers/").save("doubled/")
    assert here.sql("SELECT sum(n) FROM 'doubled/*.parquet'").rows() == [(12,)]


@pytest.mark.parametrize("which", [0, pytest.param(1, marks=pytest.mark.slow)], ids=["that was asked", "that works"])
def test_when_a_peer_dies_every_result_comes_once(which: int) -> None:
    own_mesh = LocalMesh(3, "--allow-exec")
    try:
        mesh = shoal.connect(own_mesh.gateways[0], python=sys.executable)
        members = mesh.status().details["members"]
        victim = next(its["pid"] for its in members if its["gateway"] == own_mesh.gateways[which])

        def slow(number: int) -> int:
            time.sleep(0.05)
            return number

        done = []
        for future in shoal.as_completed([mesh.submit(slow, number) for number in range(100)]):
            done.append(future.result())
            if len(done) == 20:
                os.kill(victim, signal.SIGKILL)
        assert sorted(done) == list(range(100))
    finally:
        own_mesh.end()
