"""Work sees the program's environment variables, or fails and names the one that it lacks."""

from __future__ import annotations

import decimal
import importlib
import os
import sys
import time
from contextlib import suppress
from typing import Any

import pytest

import shoal

from .conftest import LocalMesh, Write


@pytest.fixture(autouse=True)
def _rate(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TAX_RATE", "19")


def rate() -> str:
    return os.environ.get("TAX_RATE", "0")


def rate_or_default() -> str:
    with suppress(Exception):
        return os.environ["TAX_RATE"]
    return "0"


class Shop:
    def rate(self) -> str:
        return rate()


WAYS: dict[str, Any] = {
    "submit": lambda session: session.submit(rate).result(),
    "getenv": lambda session: session.submit(lambda: "TAX_RATE" in os.environ and os.getenv("TAX_RATE")).result(),
    "caught": lambda session: session.submit(rate_or_default).result(),
    "map": lambda session: session.map(lambda _: {"rate": rate()}, [{"n": 1}], on_error="skip").rows()[0][0],
    "actor": lambda session: session.actor(Shop).rate().result(),
    "nested": lambda session: session.submit(lambda: session.submit(rate).result()).result(),
}


@pytest.mark.parametrize("way", WAYS)
def test_on_a_mesh_a_variable_is_named_or_refused(workers: shoal.Mesh, peers: LocalMesh, way: str) -> None:
    with pytest.raises(shoal.Error, match=r"(?s)reads the environment variable TAX_RATE.*env=\['TAX_RATE'\]"):
        WAYS[way](workers)
    assert WAYS[way](shoal.connect(peers.gateways[0], python=sys.executable, env=["TAX_RATE"])) == "19"
    assert WAYS[way](shoal.connect(peers.gateways[0], python=sys.executable, env={"TAX_RATE": "7"})) == "7"


@pytest.mark.parametrize("read", [rate, rate_or_default])
def test_stored_code_may_not_take_the_default_of_a_variable_of_its_program(workers: shoal.Mesh, read: Any) -> None:
    class Till:
        def rate(self) -> Any:
            return read()

        def other(self) -> str:
            return os.getenv("SET_NOWHERE", "default")

    refusal = "(?s)reads the environment variable TAX_RATE.*--pass-env TAX_RATE"
    till = workers.named_actor(Till, f"environment/{read.__name__}")
    with pytest.raises(shoal.Error, match=refusal):
        till.rate().result()
    assert till.other().result() == "default"
    workers.register(read, "rate")
    with pytest.raises(shoal.Error, match=refusal):
        workers.sql("SELECT rate()").rows()


def test_no_value_travels_unasked(workers: shoal.Mesh) -> None:
    assert "19" not in workers.submit(lambda: list(os.environ.values())).result()
    assert workers.submit(os.path.expandvars, "$TAX_RATE").result() == "$TAX_RATE"
    assert workers.submit(lambda: os.getenv("SET_NOWHERE", "default")).result() == "default"


def test_an_import_may_not_take_the_default_either(workers: shoal.Mesh, write: Write) -> None:
    write(
        {"rounding.py": "import decimal, os\ndecimal.getcontext().prec += len(os.getenv('TAX_RATE', '')) - 2\nONE = 1"}
    )
    module = importlib.import_module("rounding")
    assert "TAX_RATE" in str(workers.submit(lambda: module.ONE).exception())


def test_stored_code_keeps_a_value_from_a_variable_and_refuses_a_side_effect_of_it(workers, write):
    reading = "import decimal, os\ndef read(): return int(os.getenv('TAX_RATE', 5))\nRATE = read()\n"
    write(
        {"kept.py": reading + "decimal.getcontext().prec = 20", "lost.py": reading + "decimal.getcontext().prec = RATE"}
    )
    with decimal.localcontext():
        kept, lost = importlib.import_module("kept"), importlib.import_module("lost")

    def check(module, name):
        class Till:
            def rate(self):
                return module.RATE

        workers.register(lambda: module.RATE, name, parameters=[], returns=int)
        yield lambda: workers.sql(f"SELECT {name}()").rows()[0][0]
        yield lambda: workers.named_actor(Till, f"environment/{name}").rate().result()

    assert [read() for read in check(kept, "kept_rate")] == [19, 19]
    for read in check(lost, "lost_rate"):
        with pytest.raises(shoal.Error, match="reads the environment variable TAX_RATE"):
            read()


@pytest.mark.usefixtures("folder")
def test_without_a_mesh_variables_are_inherited_as_they_change(monkeypatch: pytest.MonkeyPatch) -> None:
    here = shoal.Folder()
    assert [WAYS[way](here) for way in ("submit", "map", "actor")] == ["19"] * 3
    monkeypatch.setenv("TAX_RATE", "7")
    assert WAYS["submit"](here) == "7"
    monkeypatch.setenv("TZ", "JST-9")
    assert here.submit(lambda: time.localtime(0).tm_hour).result() == 9
    monkeypatch.delenv("TAX_RATE")
    assert WAYS["submit"](here) == "0"


def test_reused_results_depend_on_the_variables_that_are_sent(peers: LocalMesh) -> None:
    for value in ("1", "2"):
        mesh = shoal.connect(peers.gateways[0], python=sys.executable, env={"TAX_RATE": value})
        assert mesh.map(lambda _: {"rate": rate()}, [{"n": 1}], reuse=True).rows() == [(value,)]


@pytest.mark.parametrize("env", ["TAX_RATE", ["A=1"], {"A": 1}, {"A": None}, ["HOME"], 7])
def test_a_wrong_option_is_refused(env: Any) -> None:
    with pytest.raises(shoal.Error):
        shoal.Folder(env=env)
