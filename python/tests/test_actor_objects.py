"""The object behind an actor behaves as it would in the program."""

from __future__ import annotations

import asyncio
import atexit
import gc
import gzip
from concurrent.futures import Future, ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import shoal

from .conftest import wait
from .test_actors import Counter, result


def test_an_option_that_the_constructor_might_take_is_refused(workers: shoal.Mesh) -> None:
    class Open:
        def __init__(self, **settings: Any) -> None:
            self.settings = settings

    with pytest.raises(shoal.Error, match="both an option"):
        workers.actor(Counter, labels=None)
    for cls in (Open, dict):
        with pytest.raises(shoal.Error, match="may take any keyword"):
            workers.actor(cls, restarts=3)
    with workers.actor(partial(dict[str, int], restarts=3), restarts=1) as settings:
        settings.__setitem__("a", 1)
        assert result(settings.copy()) == {"restarts": 3, "a": 1}


def test_tasks_run_between_calls_and_closing_is_an_orderly_exit(workers: shoal.Mesh, tmp_path: Path) -> None:
    class Recorder:
        def __init__(self) -> None:
            self.files = [(tmp_path / "plain").open("w"), gzip.open(tmp_path / "packed", "wt")]  # noqa: SIM115
            self.pool = ProcessPoolExecutor(1)
            self.pool.submit(abs, 1).result()
            self.task = asyncio.create_task(self.watch())
            atexit.register(self.write, "exit")

        def write(self, word: str) -> None:
            for file in self.files:
                print(word, file=file)

        async def watch(self) -> None:
            try:
                while True:
                    (tmp_path / "flag").unlink(missing_ok=True)
                    await asyncio.sleep(0.01)
            finally:
                self.write("cancelled")

    with workers.actor(Recorder) as recorder:
        result(recorder.write("call"))
        (tmp_path / "flag").touch()
        wait("the task", lambda: not (tmp_path / "flag").exists())
    assert (tmp_path / "plain").read_text() == "call\ncancelled\nexit\n"
    assert gzip.decompress((tmp_path / "packed").read_bytes()) == b"call\ncancelled\nexit\n"


def test_the_class_of_an_argument_comes_as_it_is_now(workers: shoal.Mesh) -> None:
    class Settings:
        rate = 1

    with workers.actor(Counter) as counter:
        first = counter(getattr, Settings(), "rate")
        Settings.rate = 2
        assert (result(first), result(counter(getattr, Settings(), "rate"))) == (1, 2)


def test_only_an_exception_that_nobody_reads_is_reported(
    workers: shoal.Mesh, capfd: pytest.CaptureFixture[str]
) -> None:
    with workers.actor(Counter) as counter:
        counter(int, "forgotten")
        assert counter(int, "noticed").exception() and counter.add(counter(int, "passed on")).exception()
    gc.collect()
    printed = capfd.readouterr().err
    assert [printed.count(word) for word in ("'forgotten'", "'noticed'", "'passed on'")] == [1, 0, 0]


def test_a_callback_that_waits_for_its_own_actor_gets_an_error(
    workers: shoal.Mesh, caplog: pytest.LogCaptureFixture
) -> None:
    with workers.actor(Counter) as counter:
        amount: Future[int] = Future()
        counter.add(amount).add_done_callback(lambda _: counter.add().result())
        amount.set_result(1)
        wait("the error", lambda: "a callback cannot wait" in caplog.text)
        assert result(counter.add()) == 3
