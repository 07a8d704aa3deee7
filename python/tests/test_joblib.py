"""joblib's loops, and scikit-learn's, on the peers."""

from __future__ import annotations

import os
import pickle
import signal
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy
import pytest
from joblib import Parallel, delayed, effective_n_jobs

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh, run_python, wait
from .peer_killer import mesh_that_loses_a_peer


def test_loops_run_on_all_slots_and_nested_ones_in_their_process(workers: shoal.Mesh) -> None:
    def processes() -> set[int]:
        return {os.getpid(), *Parallel(n_jobs=-1)(delayed(os.getpid)() for _ in range(3))}

    with workers.joblib():
        assert effective_n_jobs(-1) == sum(its["slots"] for its in workers.status().details["members"])
        found = Parallel()(delayed(processes)() for _ in range(3))
        assert Parallel(n_jobs=1)([delayed(os.getpid)()]) == [os.getpid()]
    assert all(len(its) == 1 and os.getpid() not in its for its in found)
    assert Parallel()([delayed(os.getpid)()]) == [os.getpid()]


def test_a_large_argument_is_stored_once_in_each_call(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    stored, store = [], workers._store_blob

    def count(data: bytes) -> str:
        stored.append(len(data))
        return store(data)

    monkeypatch.setattr(workers, "_store_blob", count)
    values = numpy.zeros(100_000)
    with workers.joblib(), Parallel(n_jobs=2, batch_size=1) as parallel:
        for calls in (1, 2):
            values += 1
            assert parallel(delayed(numpy.sum)(values) for _ in range(8)) == [calls * 100_000] * 8
            assert stored == [values.nbytes] * calls


def test_a_generator_outlives_the_error_of_another_loop(workers: shoal.Mesh, tmp_path: Path) -> None:
    def after_gate(number: int) -> int:
        while number and not (tmp_path / "open").exists():
            time.sleep(0.02)
        return number

    with workers.joblib():
        results = Parallel(return_as="generator", timeout=PATIENCE_SECONDS)(delayed(after_gate)(n) for n in range(2))
        try:
            assert next(results) == 0
            with pytest.raises(ValueError, match="invalid literal"):
                Parallel()([delayed(int)("x")])
        finally:
            (tmp_path / "open").touch()
        assert list(results) == [1]


@pytest.mark.parametrize("kind", [ZeroDivisionError, KeyboardInterrupt])
def test_an_exception_cancels_what_is_left(workers: shoal.Mesh, kind: type[BaseException]) -> None:
    def tasks() -> Iterator[Any]:
        yield delayed(time.sleep)(600)
        if kind is ZeroDivisionError:
            yield delayed(divmod)(1, 0)
        else:
            threading.Timer(0.3, os.kill, [os.getpid(), signal.SIGINT]).start()

    with workers.joblib(), pytest.raises(kind):
        Parallel(timeout=PATIENCE_SECONDS)(tasks())
    wait("the end of all jobs", lambda: all(job.state != "running" for job in workers.jobs()))


def test_a_late_argument_that_cannot_be_sent_is_an_error(workers: shoal.Mesh) -> None:
    with workers.joblib(), pytest.raises(shoal.Error, match="cannot be sent to the peers"):
        Parallel(n_jobs=2, timeout=PATIENCE_SECONDS)(delayed(repr)(its) for its in [*range(8), threading.Lock()])


@pytest.mark.parametrize("part", ["function", "argument", "scattered argument"])
def test_a_task_that_cannot_be_sent_raises_a_pickling_error(workers: shoal.Mesh, part: str) -> None:
    lock = threading.Lock()
    tasks = {
        "function": delayed(lambda: lock)(),
        "argument": delayed(repr)(lock),
        "scattered argument": delayed(repr)([lock] * 2000),
    }
    with workers.joblib(), pytest.raises(pickle.PicklingError) as raised:
        Parallel()([tasks[part]])
    assert isinstance(raised.value, shoal.Error)


@pytest.mark.parametrize("source", ["calls", "an executor", "a loop for each item", "the results of a loop"])
def test_the_input_of_a_loop_can_use_the_mesh(workers: shoal.Mesh, source: str) -> None:
    def inputs() -> Iterator[int]:
        if source == "the results of a loop":
            with workers.joblib():
                results = Parallel(n_jobs=2, batch_size=1, return_as="generator")(map(delayed(abs), range(12)))
            yield from results
            return
        for number in range(12):
            if source == "a loop for each item":
                with workers.joblib():
                    (value,) = Parallel()([delayed(abs)(number)])
            else:
                submitter: Any = workers if source == "calls" else workers.executor()
                value = submitter.submit(abs, number).result(PATIENCE_SECONDS)
                getattr(submitter, "shutdown", tuple)()
            yield value

    with workers.joblib():
        loop = Parallel(n_jobs=2, batch_size=1, timeout=PATIENCE_SECONDS)
        assert loop(map(delayed(abs), inputs())) == list(range(12))


def test_a_program_can_exit_with_an_unfinished_generator(peers: LocalMesh) -> None:
    program = f"""
import sys, time, joblib, shoal
with shoal.connect({peers.gateways[0]!r}, python=sys.executable).joblib():
    results = joblib.Parallel(return_as="generator")([joblib.delayed(time.sleep)(600)])
"""
    process = run_python(program)
    try:
        _, errors = process.communicate(timeout=PATIENCE_SECONDS)
    finally:
        process.kill()
    assert process.returncode == 0 and "Traceback" not in errors


def test_options_apply_to_each_batch(workers: shoal.Mesh, tmp_path: Path) -> None:
    def fail_once(name: str) -> bytes:
        if not (tmp_path / name).exists():
            (tmp_path / name).touch()
            raise OSError("the first attempt")
        return bytes(100_000)

    with workers.joblib(retries=1):
        assert Parallel()([delayed(fail_once)("a")]) == [bytes(100_000)]
    with workers.options(retries=1, keep=True).joblib():
        assert Parallel()([delayed(fail_once)("b")]) == [bytes(100_000)]
    with workers.executor(retries=1) as executor:
        assert executor.submit(fail_once, "c").result() == bytes(100_000)
    with pytest.raises(shoal.Error, match="retries"), workers.joblib(retries=-1):
        pass


def test_the_initializer_runs_before_the_tasks(workers: shoal.Mesh) -> None:
    settings: dict[str, str] = {}
    with workers.joblib():
        loop = Parallel(initializer=settings.update, initargs=({"unit": "km"},))
        assert loop(delayed(settings.get)("unit") for _ in range(3)) == ["km"] * 3


def test_without_joblib_the_error_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "joblib", None)
    monkeypatch.delitem(sys.modules, "shoal._integrations.joblib", raising=False)
    with pytest.raises(shoal.Error, match="pip install joblib"), shoal.Folder().joblib():
        pass


@pytest.mark.slow
def test_a_grid_search_gives_the_local_result_though_a_peer_dies(tmp_path: Path) -> None:
    from sklearn.datasets import make_classification
    from sklearn.ensemble import RandomForestClassifier
    from sklearn.model_selection import GridSearchCV

    features, labels = make_classification(1000, random_state=0)

    def search(scoring: Any, n_jobs: int) -> list[Any]:
        forest = RandomForestClassifier(5, random_state=0, n_jobs=n_jobs)
        found = GridSearchCV(forest, {"max_depth": [1, 2, 4, 8]}, scoring=scoring, cv=3, n_jobs=n_jobs)
        found.fit(features, labels)
        return [*found.cv_results_["mean_test_score"], *found.predict(features)]

    with mesh_that_loses_a_peer(tmp_path) as (mesh, hold), mesh.joblib():

        def score(model: Any, *data: Any) -> Any:
            hold()
            return model.score(*data)

        on_peers = search(score, -1)
    assert on_peers == search(None, 1)
