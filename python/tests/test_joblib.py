"""joblib's loops, and scikit-learn's, on the peers."""

from __future__ import annotations

import os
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

from .conftest import PATIENCE_SECONDS, wait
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


def test_without_joblib_the_error_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "joblib", None)
    monkeypatch.delitem(sys.modules, "shoal._joblib", raising=False)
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
