"""Ctrl-C ends every wait for calls, and no callback blocks the calls that it waits for."""

from __future__ import annotations

import os
import queue
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest
from joblib import Parallel, delayed

import shoal

from .conftest import PATIENCE_SECONDS, wait


@pytest.fixture
def restarting_signals() -> Iterator[None]:
    """Has the system restart a wait after Ctrl-C, as the signal handler of Polars does."""
    signal.siginterrupt(signal.SIGINT, False)
    yield
    signal.siginterrupt(signal.SIGINT, True)


@pytest.mark.usefixtures("restarting_signals")
@pytest.mark.parametrize(
    "way",
    [
        *("result", "exception", "as_completed", "kept result", "map", "shutdown", "exit", "joblib", "joblib's input"),
        *(pytest.param(way, marks=pytest.mark.slow) for way in ("dask", "dask on an executor")),
    ],
)
def test_ctrl_c_ends_a_wait(workers: shoal.Mesh, tmp_path: Path, way: str) -> None:
    futures: list[Future[Any]] = []
    patience = PATIENCE_SECONDS

    def block(*_: object) -> None:
        (tmp_path / "started").touch()
        time.sleep(patience)
        (tmp_path / "finished").touch()

    def press_ctrl_c() -> None:
        wait("the start of the call", (tmp_path / "started").exists)
        os.kill(os.getpid(), signal.SIGINT)

    def start(submitter: Any) -> Future[Any]:
        futures.append(submitter.submit(block))
        return futures[-1]

    def use_executor() -> None:
        with workers.executor() as executor:
            future = executor.submit(block)
            if way == "map":
                list(executor.map(block, [1]))
            elif way == "shutdown":
                executor.shutdown()
            assert not future.done()

    def use_joblib() -> None:
        def tasks() -> Iterator[Any]:
            yield from [delayed(block if way == "joblib" else int)()] * 2
            # joblib reads this in a callback, and holds the lock that the main thread needs.
            start(workers).result()

        with workers.joblib():
            Parallel(n_jobs=2, pre_dispatch=2)(tasks())

    def use_dask() -> None:
        import dask

        with workers.executor() as executor:
            dask.delayed(block)().compute(scheduler=workers.dask() if way == "dask" else executor)

    waits = {
        "result": lambda: start(workers).result(),
        "exception": lambda: start(workers).exception(),
        "as_completed": lambda: next(shoal.as_completed([start(workers)])),
        "kept result": lambda: start(workers.options(keep=True)).result(),
        **dict.fromkeys(["map", "shutdown", "exit"], use_executor),
        **dict.fromkeys(["joblib", "joblib's input"], use_joblib),
        **dict.fromkeys(["dask", "dask on an executor"], use_dask),
    }
    with pytest.raises(KeyboardInterrupt):
        threading.Thread(target=press_ctrl_c).start()
        waits[way]()
    for future in futures:
        future.cancel()
    wait("the end of all jobs", lambda: all(job.state != "running" for job in workers.jobs()))
    assert not (tmp_path / "finished").exists()


def test_more_callbacks_than_sending_threads_can_wait_for_calls(workers: shoal.Mesh, tmp_path: Path) -> None:
    count = 2 * workers._count_slots() + 1
    entered, release = threading.Semaphore(0), threading.Event()
    results: queue.SimpleQueue[int] = queue.SimpleQueue()

    def after_gate(number: int) -> int:
        while not (tmp_path / str(number)).exists():
            time.sleep(0.01)
        return number

    def follow_up(future: Future[int]) -> None:
        entered.release()
        release.wait(PATIENCE_SECONDS)
        results.put(workers.submit(abs, future.result()).result(PATIENCE_SECONDS))

    for number in range(count):
        workers.submit(after_gate, number).add_done_callback(follow_up)
        (tmp_path / str(number)).touch()
        assert entered.acquire(timeout=PATIENCE_SECONDS / 2)
    release.set()
    assert sorted(results.get(timeout=PATIENCE_SECONDS) for _ in range(count)) == list(range(count))
