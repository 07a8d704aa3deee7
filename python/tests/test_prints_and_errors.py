"""What functions print and raise reaches the program."""

from __future__ import annotations

import json
import logging
import os
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import shoal

from .conftest import wait

ONE_ROW = pa.table({"n": [1]})


class Missing(KeyError):
    """Its constructor does not take its own ``args``."""

    def __init__(self, table: str, key: Any) -> None:
        super().__init__(f"not in {table}")
        self.key = key


@pytest.fixture(params=["submit", "map"])
def call(request: pytest.FixtureRequest, workers: shoal.Mesh) -> Callable[[Callable[[], Any]], Any]:
    """Calls a function on a peer, in one of the two ways."""
    if request.param == "submit":
        return lambda function: workers.submit(function).result()
    return lambda function: workers.map(lambda batch: function(), ONE_ROW).rows()


def test_all_that_is_printed_is_shown_once(call: Any, capfd: pytest.CaptureFixture[str]) -> None:
    def talk() -> None:
        logging.getLogger("talk").warning("logged")
        subprocess.run(["echo", "from a program"], check=True)
        os.write(1, b"caf\xe9\n")
        print("\n".join(f"line {n} of so many" for n in range(5_000)), end="")

    call(talk)
    lines = ["logged", "from a program", "caf\\xe9", *(f"line {n} of so many" for n in range(5_000))]
    assert sorted(capfd.readouterr().err.splitlines()) == sorted(lines)


def test_a_line_is_shown_while_its_call_runs(call: Any, folder: Path, capfd: pytest.CaptureFixture[str]) -> None:
    def talk() -> None:
        print("begun")
        while not (folder / "heard").exists():
            time.sleep(0.01)
        print("ended")

    calling = threading.Thread(target=call, args=[talk])
    calling.start()
    try:
        assert wait("the line", lambda: capfd.readouterr().err) == "begun\n"
    finally:
        (folder / "heard").touch()
        calling.join()
    assert capfd.readouterr().err == "ended\n"


def test_what_was_printed_before_a_crash_is_shown(call: Any, capfd: pytest.CaptureFixture[str]) -> None:
    def crash() -> None:
        print("last words")
        os._exit(2)

    with pytest.raises(shoal.Error):
        call(crash)
    assert "last words\n" in capfd.readouterr().err


def test_what_is_printed_while_rows_are_stored_is_shown(workers: shoal.Mesh, capfd: pytest.CaptureFixture[str]) -> None:
    def talk(batch: pa.RecordBatch) -> pa.RecordBatch:
        print("storing")
        return batch

    workers.map(talk, ONE_ROW).save("printed/")
    assert capfd.readouterr().err == "storing\n"


def test_an_exception_keeps_its_type_and_attributes(call: Any) -> None:
    def throw(key: Any) -> None:
        raise Missing("prices", key)

    with pytest.raises(Missing) as caught:
        call(lambda: throw(("a", 1)))
    assert (caught.value.args, caught.value.key) == (("not in prices",), ("a", 1))
    with pytest.raises(Missing) as caught:
        call(lambda: throw(threading.Lock()))
    assert "lock" in caught.value.key
    with pytest.raises(FileNotFoundError, match="absent.txt"):
        call(lambda: os.stat("absent.txt"))
    with pytest.raises(subprocess.CalledProcessError, match="status 1"):
        call(lambda: subprocess.check_call(["false"]))


def test_an_exception_keeps_its_causes(call: Any) -> None:
    def throw() -> None:
        raise ValueError("no price") from Missing("prices", threading.Lock())

    with pytest.raises(ValueError, match="no price") as caught:
        call(throw)
    cause = caught.value.__cause__
    assert isinstance(cause, Missing)
    assert "in throw" in str(cause.__cause__)


def test_a_call_logs_at_the_level_of_the_program(
    call: Any, caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str]
) -> None:
    def talk() -> None:
        logging.getLogger("levels.inner").info("informed")
        logging.getLogger("levels.inner").debug("debugged")

    with caplog.at_level(logging.INFO, "levels"):
        call(talk)
    assert capfd.readouterr().err == "informed\n"
    call(talk)
    assert capfd.readouterr().err == ""


def test_a_large_exception_keeps_its_type(call: Any) -> None:
    with pytest.raises(json.JSONDecodeError, match="char 200002"):
        call(lambda: json.loads(f'"{os.urandom(100_000).hex()}"!'))
