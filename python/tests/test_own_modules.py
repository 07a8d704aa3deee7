"""The program's own modules go along."""

from __future__ import annotations

import functools
import importlib
import multiprocessing
import sys
from typing import Any, ClassVar

import pytest

import shoal

from .conftest import Write, in_turn


def square(number: int) -> int:
    return number * number


def test_a_folder_without_init_goes_along(workers: shoal.Mesh, write: Write) -> None:
    write({"loose/tax.py": "from . import rates\ndef gross(x): return x + rates.VAT", "loose/rates.py": "VAT = 19"})
    loose = __import__("loose.tax")
    assert workers.submit(lambda: loose.tax.gross(1)).result() == 20


def test_what_cannot_be_sent_of_a_module_is_missed_only_where_it_is_used(workers: shoal.Mesh, write: Write) -> None:
    write({"guarded.py": "import threading\nLOCK = threading.Lock()\ndef inc(x): return x + 1"})
    guarded = __import__("guarded")
    assert workers.submit(lambda: guarded.inc(1)).result() == 2
    with pytest.raises(AttributeError, match="guarded.LOCK cannot be sent"):
        workers.submit(lambda: guarded.LOCK.locked()).result()


def test_modules_that_a_function_imports_go_along_as_they_are_now(workers: shoal.Mesh, write: Write) -> None:
    def price() -> Any:
        from lazy.prices import PRICE  # type: ignore[import-not-found]

        return PRICE

    write({"lazy/prices.py": "from .base import BASE\nimport tariff\nPRICE = BASE * tariff.RATE", "tariff.py": ""})
    tariff: Any = __import__("tariff")
    for base, tariff.RATE in ((1, 2), (5, 3)):
        write({"lazy/base.py": f"BASE = {base}"})
        assert workers.submit(price).result() == base * tariff.RATE
    assert "lazy" not in sys.modules


@pytest.mark.parametrize("is_imported", [True, False])
def test_a_package_finds_data_files_that_the_peer_has(workers: shoal.Mesh, write: Write, is_imported: bool) -> None:
    reader = """
import importlib.resources, pkgutil
def read():
    return importlib.resources.files("spelling").joinpath("words.txt").read_text(), pkgutil.get_data("spelling", "words.txt")
"""
    write({"spelling/__init__.py": "", "spelling/reader.py": reader, "spelling/words.txt": "shoal"})

    def import_and_read() -> Any:
        from spelling.reader import read  # type: ignore[import-not-found]

        return read()

    function = importlib.import_module("spelling.reader").read if is_imported else import_and_read
    assert workers.submit(function).result() == ("shoal", b"shoal")


def test_the_decorators_of_functools_go_along(workers: shoal.Mesh) -> None:
    @functools.cache
    def fib(n: int) -> int:
        return n if n < 2 else fib(n - 1) + fib(n - 2)

    @functools.singledispatch
    def show(value: Any) -> str:
        return "any"

    show.register(list, lambda values: show(values[0]) + "s")

    class Model:
        @functools.cached_property
        def size(self) -> int:
            return 4

    assert workers.submit(lambda: (fib(80), show([1]), Model().size)).result() == (fib(80), "anys", 4)
    assert workers.submit(fib, 10).result() == 55


def test_a_registry_of_subclasses_has_the_classes_themselves(workers: shoal.Mesh) -> None:
    class Shape:
        known: ClassVar[dict[str, type]] = {}

        def __init_subclass__(cls) -> None:
            cls.known[cls.__name__] = cls

    class Square(Shape):
        pass

    assert set(in_turn(workers, lambda: Square.known["Square"] is Square)) == {True}


def test_a_cache_serves_later_calls_until_a_variable_changes(workers: shoal.Mesh) -> None:
    rate = 1

    @functools.lru_cache
    def load() -> int:
        return rate

    def use() -> tuple[int, int]:
        return load(), load.cache_info().hits

    assert max(in_turn(workers, use))[1] > 0
    rate = 2
    assert {value for value, _ in in_turn(workers, use)} == {2}


def test_a_call_can_give_its_functions_to_a_pool_of_processes(workers: shoal.Mesh) -> None:
    def squares() -> list[int]:
        with multiprocessing.get_context("fork").Pool(2) as pool:
            return pool.map(square, [2, 3])

    assert workers.submit(squares).result() == [4, 9]
