"""Dask's graphs on the peers. Only the slow tests have Dask and xarray installed."""

from __future__ import annotations

import operator
import os
import signal
import sys
import threading
import time
import weakref
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import numpy
import pandas
import pytest

import shoal

from .conftest import wait
from .peer_killer import mesh_that_loses_a_peer

LEFT = pandas.DataFrame({"key": numpy.arange(600) % 50, "x": numpy.arange(600)})
RIGHT = pandas.DataFrame({"key": numpy.arange(100) % 60, "y": numpy.arange(100)})


def check_merge(merged: pandas.DataFrame) -> None:
    assert sorted(merged.values.tolist()) == sorted(LEFT.merge(RIGHT, on="key").values.tolist())


def test_without_dask_the_error_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "dask", None)
    monkeypatch.delitem(sys.modules, "shoal._integrations.dask_scheduler", raising=False)
    with pytest.raises(shoal.Error, match="pip install dask"):
        shoal.Folder().dask()


@pytest.mark.slow
def test_a_merge_gives_the_local_result_though_a_peer_dies(tmp_path: Path) -> None:
    import dask.dataframe as dd

    with mesh_that_loses_a_peer(tmp_path) as (mesh, hold), mesh.dask():

        def held(part: pandas.DataFrame) -> pandas.DataFrame:
            hold()
            return part

        merged = dd.from_pandas(LEFT, 6).merge(dd.from_pandas(RIGHT, 3), on="key", broadcast=False)
        check_merge(merged.map_partitions(held, meta=merged._meta).compute())


@pytest.mark.slow
def test_shuffles_that_were_planned_for_a_disk_go_by_tasks(workers: shoal.Mesh) -> None:
    import dask.dataframe as dd

    left, scheduler = dd.from_pandas(LEFT, 4), workers.dask()
    check_merge(left.merge(dd.from_pandas(RIGHT, 3), on="key", broadcast=False).compute(scheduler=scheduler))
    assert list(left.sort_values("x", ascending=False).compute(scheduler=scheduler).x) == list(range(599, -1, -1))
    part = left.shuffle("key").partitions[2]
    assert sorted(part.compute(scheduler=scheduler).x) == sorted(part.compute(scheduler="sync").x)


@pytest.mark.slow
def test_xarray_gives_the_local_result(workers: shoal.Mesh) -> None:
    import dask
    import xarray

    days = pandas.date_range("2020-01-01", periods=90)
    heat = xarray.DataArray(numpy.random.default_rng(0).random((90, 8)), {"time": days}, ["time", "place"])

    def anomaly(values: Any) -> Any:
        return (values.groupby("time.month") - values.groupby("time.month").mean()).std("time")

    with workers.dask():
        xarray.testing.assert_allclose(anomaly(heat.chunk(time=30).persist()).compute(), anomaly(heat))
        assert dask.delayed(os.getpid)().compute() != os.getpid()
    assert dask.delayed(os.getpid)().compute() == os.getpid()


@pytest.mark.slow
def test_chains_are_fused_and_used_values_are_freed(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    futures: weakref.WeakSet[Future[Any]] = weakref.WeakSet()
    alive, submit = [], shoal.Submitter.submit

    def count(*args: Any) -> Future[Any]:
        futures.add(future := submit(*args))
        alive.append(len(futures))
        return future

    monkeypatch.setattr(shoal.Submitter, "submit", count)
    chain = {"n0": 0, **{f"n{n + 1}": (operator.add, f"n{n}", 1) for n in range(20)}}
    assert workers.dask()(chain, "n20") == 20 and len(alive) == 1
    fibonacci = {"n0": 0, "n1": 1, **{f"n{n + 2}": (operator.add, f"n{n}", f"n{n + 1}") for n in range(29)}}
    assert workers.dask()(fibonacci, [["n30"], "n1"]) == ((832_040,), 1)
    assert max(alive) < 10


@pytest.mark.slow
@pytest.mark.parametrize("kind", [ZeroDivisionError, KeyboardInterrupt])
def test_an_exception_cancels_what_is_left(workers: shoal.Mesh, kind: type[BaseException]) -> None:
    import dask

    tasks, scheduler = [dask.delayed(time.sleep)(600)], workers.dask()
    if kind is ZeroDivisionError:
        tasks.append(dask.delayed(divmod)(1, 0))
    else:
        threading.Timer(1, os.kill, [os.getpid(), signal.SIGINT]).start()
    with pytest.raises(kind):
        dask.compute(tasks, scheduler=scheduler)
    wait("the end of all jobs", lambda: all(job.state != "running" for job in workers.jobs()))


@pytest.mark.slow
def test_tasks_get_the_configuration_of_their_own_computation(workers: shoal.Mesh) -> None:
    import dask

    def read() -> list[Any]:
        found = [dask.config.get(name, None) for name in ("lab.unit", "array.chunk-size", "scheduler", "lab.leak")]
        dask.config.set({"lab.leak": 1})
        return found

    with workers.executor() as executor:
        for scheduler in (workers.dask(), executor):
            with dask.config.set({"lab.unit": "km", "array.chunk-size": "1KiB", "scheduler": scheduler}):
                assert dask.delayed(read)().compute() == ["km", "1KiB", None, None]
            assert dask.delayed(read)().compute(scheduler=scheduler) == [None, "128MiB", None, None]
    with workers.dask(), dask.config.set(guard=threading.Lock()):
        assert dask.delayed(abs)(-1).compute() == 1
        with pytest.raises(RuntimeError, match="setting 'guard'"):
            dask.delayed(lambda: dask.config.get("guard").acquire())().compute()


@pytest.mark.slow
def test_options_apply_to_each_task(workers: shoal.Mesh, tmp_path: Path) -> None:
    import dask
    import dask.array as da

    def fail_once() -> str:
        if not (tmp_path / "failed").exists():
            (tmp_path / "failed").touch()
            raise OSError("the first attempt")
        return "the second attempt"

    assert dask.delayed(fail_once)().compute(scheduler=workers.dask(retries=1)) == "the second attempt"
    values, target = da.arange(80_000, chunks=20_000), numpy.zeros(80_000)
    with workers.options(keep=True).dask():
        da.store((values + values[::-1]).persist(), target)
    assert set(target) == {79_999}


@pytest.mark.slow
def test_files_of_a_task_are_saved(workers: shoal.Mesh, folder: Path) -> None:
    import dask

    with workers.dask():
        dask.delayed(numpy.save)("model.npy", 1).compute()
    assert numpy.load("model.npy") == 1


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("lock", [True, False, threading.Lock()], ids=["default lock", "no lock", "thread lock"])
@pytest.mark.parametrize("kind", ["array", "large array", "memmap", "object"])
def test_a_store_fills_its_target(workers: shoal.Mesh, tmp_path: Path, kind: str, lock: Any) -> None:
    import dask.array as da

    class Target:
        def __setitem__(self, index: Any, chunk: Any) -> None:
            filled[index] = chunk

    # Dask gives a large target a key of its own.
    length = 200_000 if kind == "large array" else 6
    filled = numpy.memmap(tmp_path / "out", int, "w+", shape=6) if kind == "memmap" else numpy.zeros(length, int)
    program = os.getpid()
    for chunks in (2, 6):
        filled[:] = 0
        source = da.arange(6, chunks=chunks).map_blocks(lambda chunk: chunk * (os.getpid() != program), dtype=int)
        source += da.ones(6, chunks=chunks, dtype=int)
        da.store(source, Target() if kind == "object" else filled, lock, (slice(0, 6),), scheduler=workers.dask())
        assert filled[:6].tolist() == [1, 2, 3, 4, 5, 6]


@pytest.mark.slow
@pytest.mark.parametrize("compute", [True, False])
def test_stored_values_can_be_used_further(workers: shoal.Mesh, compute: bool) -> None:
    import dask.array as da

    target = numpy.zeros(6)
    with workers.dask():
        stored = da.store(da.arange(6, chunks=2) + 1, target, return_stored=True, compute=compute)
        assert (stored * 2).sum().compute() == 42
    assert target.sum() == 21


@pytest.mark.slow
def test_an_unlocked_store_to_external_storage_stays_on_the_peers(workers: shoal.Mesh, tmp_path: Path) -> None:
    import dask.array as da

    class Array:
        __module__ = "zarr.core"

        def __setitem__(self, index: Any, chunk: Any) -> None:
            (tmp_path / str(os.getpid())).touch()

    da.store(da.ones(4, chunks=2), Array(), lock=False, scheduler=workers.dask())
    writers = os.listdir(tmp_path)
    assert writers and str(os.getpid()) not in writers


@pytest.mark.slow
def test_a_store_on_an_executor_writes_to_its_target(workers: shoal.Mesh) -> None:
    import dask.array as da

    target = numpy.zeros(4)
    with workers.executor() as executor:
        da.store(da.arange(1, 5, chunks=2), target, scheduler=executor)
    assert target.tolist() == [1, 2, 3, 4]


@pytest.mark.slow
def test_a_missing_key_is_named(workers: shoal.Mesh) -> None:
    with pytest.raises(shoal.Error, match="no task for the key 'b'"):
        workers.dask()({"a": 1}, "b")
