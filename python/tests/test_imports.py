"""Peers import the program's own modules from their source."""

from __future__ import annotations

import decimal
import importlib
import os
import sys
import types
from pathlib import Path
from typing import Any

import cloudpickle
import pytest

import shoal
from shoal._pickling.function import pack
from shoal._pickling.identity import identity_of
from shoal._pickling.packed import bytes_of
from shoal._worker.module_table import ModuleTable

from .conftest import Write, in_turn


def load(write: Write, name: str, text: str) -> Any:
    write({f"{name}.py": text})
    return importlib.import_module(name)


def test_what_an_import_sets_up_holds_in_each_call(
    workers: shoal.Mesh, write: Write, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = """
import decimal, mimetypes, os
import units.setup
os.environ["UNIT"] = "km"
decimal.getcontext().prec = 5
open("made-by-import", "w").close()
SEEN = []
def look():
    SEEN.append(1)
    found = mimetypes.guess_type("a.knots")[0], os.environ.pop("UNIT"), str(decimal.Decimal(1) / 3), len(SEEN)
    decimal.getcontext().prec = 2
    return *found, *os.listdir()
"""
    monkeypatch.setenv("UNIT", "")
    write({"units/setup.py": "import mimetypes\nmimetypes.add_type('text/knots', '.knots')"})
    with decimal.localcontext():
        module = load(write, "measures", text)
    module.SEEN.append(0)
    # A listing is refused if the program's folder has files.
    os.mkdir("empty")
    monkeypatch.chdir("empty")
    assert set(in_turn(workers, module.look, times=6)) == {("text/knots", "km", "0.33333", 2)}
    assert set(in_turn(workers, lambda: decimal.getcontext().prec)) == {28}


def test_code_that_a_library_calls_has_the_variables_and_classes_of_the_call(workers: shoal.Mesh, write: Write) -> None:
    text = """
import sqlite3, threading
SCALE, LOCK = 1, threading.Lock()
class Length:
    def __init__(self, km): self.km = km
def adapt(length):
    with LOCK:
        return length.km * SCALE
sqlite3.register_adapter(Length, adapt)
def stored(length):
    return sqlite3.connect(":memory:").execute("SELECT ?", [length]).fetchone()[0]
"""
    module = load(write, "lengths", text)
    for module.SCALE in (1, 1000):
        assert workers.submit(module.stored, module.Length(2)).result() == 2 * module.SCALE
    assert type(workers.submit(module.Length, 1).result()) is module.Length


def test_classes_are_the_programs_though_the_import_goes_another_way_on_a_peer(
    workers: shoal.Mesh, write: Write
) -> None:
    text = """
import enum, os
DOSE = 7 if os.path.exists("trial") else 1
class Dose(enum.IntEnum):
    HIGH = DOSE
class Trial:
    if DOSE == 1:
        is_pilot = True
def look(): return int(Dose.HIGH), Dose(7).name, hasattr(Trial, "is_pilot")
"""
    write({"trial": ""})
    assert set(in_turn(workers, load(write, "doses", text).look, times=3)) == {(7, "HIGH", False)}


def test_a_variable_of_a_decorated_function_is_sent_once(write: Write) -> None:
    text = "import atexit\nMODEL = bytes(50_000)\n@atexit.register\ndef predict(): return len(MODEL)"
    packed = pack(load(write, "decorated", text).predict).packed
    assert packed.handed_out and sum(len(bytes_of(part)) for part in packed.parts()) < 60_000


def test_variables_and_classes_that_no_name_leads_to_go_along(workers: shoal.Mesh, write: Write) -> None:
    steps = load(write, "steps", "RATE = 1\ndef read(name): return globals()[name]")
    text = "class Base: pass\nclass Kind(Base): size = 1\ndef sizes(): return [it.size for it in Base.__subclasses__()]"
    kinds = load(write, "kinds", text)
    steps.RATE = kinds.Kind.size = 7
    read, sizes = steps.read, kinds.sizes
    assert workers.submit(lambda: (read("RATE"), sizes())).result() == (7, [7])


def test_a_process_imports_a_version_once_and_not_what_the_file_says_later(workers: shoal.Mesh, write: Write) -> None:
    text = "import sys\nvars(sys).setdefault('editions', []).append({})\ndef look(): return tuple(sys.editions)"
    module = load(write, "edition", text.format(1))
    try:
        assert set(in_turn(workers, module.look, times=4)) == {(1,)}
        write({"edition.py": text.format(22)})
        assert set(in_turn(workers, module.look, times=4)) == {(1,)}
        importlib.reload(module)
        assert workers.submit(module.look).result()[-1] == 22
    finally:
        del vars(sys)["editions"]


def test_a_file_that_was_edited_after_its_import_is_refused(workers: shoal.Mesh, write: Write) -> None:
    module = load(write, "edited", "def version(): return 1")
    write({"edited.py": "import os\ndef version(): return 22"})
    with pytest.raises(shoal.Error, match="edited.py has changed since it was imported"):
        workers.submit(module.version)
    assert workers.submit(importlib.reload(module).version).result() == 22


def test_work_fails_if_a_peer_cannot_import_its_module(workers: shoal.Mesh, write: Write) -> None:
    write({"rate.txt": "19"})
    module = load(write, "taxes", "with open('rate.txt') as file: RATE = int(file.read())\ndef rate(): return RATE")
    caught = load(write, "prices", "try: import taxes\nexcept OSError: pass\ndef one(): return 1")
    rate = module.rate

    class Shop:
        def rate(self) -> Any:
            return rate()

    attempts = [
        *[lambda: workers.submit(rate).result()] * 4,
        *[lambda: workers.submit(caught.one).result()] * 4,
        lambda: workers.map(lambda batch: {"rate": rate()}, [{"n": 1}]).rows(),
        lambda: workers.actor(Shop).rate().result(),
    ]
    for attempt in attempts:
        with pytest.raises(shoal.Error, match="cannot import your module 'taxes': FileNotFoundError"):
            attempt()
    cloudpickle.register_pickle_by_value(module)
    try:
        assert workers.submit(lambda: rate()).result() == 19
    finally:
        cloudpickle.unregister_pickle_by_value(module)


def test_an_import_on_a_peer_leaves_the_programs_files_alone(workers: shoal.Mesh, write: Write, folder: Path) -> None:
    starts = {
        "opens": "open(OUT / 'results', 'w').close()",
        "clears": "shutil.rmtree(OUT, ignore_errors=True); OUT.mkdir()",
        "logs": "logging.FileHandler(OUT / 'results', 'w').close()",
    }
    (folder / "out").mkdir()
    head = "import logging, pathlib, shutil\nOUT = pathlib.Path(__file__).with_name('out')"
    ones = [load(write, name, f"{head}\n{start}\ndef one(): return 1").one for name, start in starts.items()]
    write({"out/results": "a day of work"})
    for one in ones:
        assert "its import would change" in str(workers.submit(one).exception())
    assert (folder / "out/results").read_text() == "a day of work"


def test_a_module_that_is_registered_by_value_is_not_imported(workers: shoal.Mesh, write: Write) -> None:
    module = load(write, "heavy", f"import os\nif os.getpid() != {os.getpid()}: os._exit(1)\ndef one(): return 1")
    cloudpickle.register_pickle_by_value(module)
    try:
        assert workers.submit(module.one).result() == 1
    finally:
        cloudpickle.unregister_pickle_by_value(module)


def test_an_own_module_hides_its_namesake_on_the_peer_for_one_call(workers: shoal.Mesh, write: Write) -> None:
    def gain() -> Any:
        import colorsys

        return getattr(colorsys, "GAIN", None)

    installed = sys.modules.pop("colorsys", None)
    try:
        write({"colorsys.py": "GAIN = 1"})
        assert workers.submit(gain).result() == 1
        vars(importlib.import_module("colorsys"))["GAIN"] = 2
        assert workers.submit(gain).result() == 2
        assert set(in_turn(workers, lambda: hasattr(__import__("colorsys"), "GAIN"), times=4)) == {False}
    finally:
        sys.modules.pop("colorsys", None)
        sys.modules.update({"colorsys": installed} if installed else {})


def test_names_that_were_lent_are_given_back() -> None:
    before, table = dict(sys.modules), ModuleTable()
    assert not table.add("json.mine", types.ModuleType("json.mine"))
    table.claim("json")
    assert "json.decoder" not in sys.modules and table.add("json", types.ModuleType("json"))
    table.restore()
    assert sys.modules == before


@pytest.mark.slow
def test_actors_and_functions_of_sql_import_their_modules(workers: shoal.Mesh, write: Write) -> None:
    text = """
import mimetypes
mimetypes.add_type("text/fathoms", ".fathoms")
COUNT = 0
class Sounder:
    def __call__(self, name: str) -> str:
        global COUNT
        COUNT += 1
        return f"{mimetypes.guess_type(name)[0]} {COUNT}"
    def call(self, other): return self("a.fathoms")
"""
    module = load(write, "sounding", text)
    module.COUNT = 10
    workers.register(module.Sounder)
    assert workers.sql("SELECT sounder('a.fathoms')").rows() == [("text/fathoms 11",)]
    with workers.actor(module.Sounder) as actor:
        assert [actor.call(module.Sounder()).result() for _ in range(2)] == ["text/fathoms 11", "text/fathoms 12"]


def test_what_an_import_runs_counts_for_reuse(write: Write, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    text = "import math\ndef prepare(): math.sqrt(1)\nprepare()\ndef used(): return 2\ndef unused(): return 3"
    module = load(write, "hashed", text)

    def identity(old: str, new: str) -> str:
        write({"hashed.py": text.replace(old, new)})
        return identity_of(importlib.reload(module).used)

    first = identity_of(module.used)
    assert identity("3", "4") == identity("import", "# A comment.\nimport") == first
    assert len({first, identity("1", "4"), identity("\nprepare()", ""), identity("math\n", "math, json\n")}) == 4
