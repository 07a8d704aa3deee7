"""What Python functions in SQL get and give, and what goes along with a registered one."""

from __future__ import annotations

import dataclasses
import datetime
import functools
import importlib
import random
import sys
from pathlib import Path
from typing import Any, NamedTuple

import pytest

import shoal

BIG = 2**53 + 1
PANDAS = " PARAMETER STYLE PANDAS"
LIST = "kept = []\ndef h(x):\n kept[:] = [x]\n return kept"
BUFFER = "import numpy\nkept = numpy.zeros(1, 'int32')\ndef h(x):\n kept[:] = x\n return kept"
NANOSECONDS = "import numpy; return numpy.datetime64('2026-01-02', 'ns')"
DIGESTS = r"import numpy, pandas; digests = numpy.array([b'a\0b'] * len(x)); return "
DIGEST = b"a\0b"
DAY = datetime.datetime.fromisoformat("2026-01-02")

# The parameter, the result, the source, the argument, and the values. `i` is 1 and 2; `big` is BIG and NULL.
CASES: list[tuple[str, str, str, str, list[Any]]] = [
    ("BIGINT", "BIGINT" + PANDAS, "return x + 2", "big", [BIG + 2, None]),
    ("BIGINT[]", "BIGINT[]" + PANDAS, "return x", "[big]", [[BIG], [None]]),
    ("STRUCT<a BIGINT>", "STRUCT<a BIGINT>" + PANDAS, "return x", "{'a': big}", [{"a": BIG}, {"a": None}]),
    (
        "BIGINT",
        "STRUCT<a BIGINT>" + PANDAS,
        "return x.to_frame('a').set_axis([7, 7])",
        "big",
        [{"a": BIG}, {"a": None}],
    ),
    ("TEXT", "TEXT" + PANDAS, "return list(x)", "big", [str(BIG), None]),
    ("INT", "INT" + PANDAS, "return x.sort_values(ascending=False) * 10", "i", [10, 20]),
    ("INT", "INT" + PANDAS, "import pandas; return pandas.Series([7, 8])[2 - x]", "i", [8, 7]),
    ("INT", "INT" + PANDAS, "x[x > 1] = 0; return x", "i", [1, 0]),
    ("INT", "MAP(TEXT, INT)" + PANDAS, "return x.map(lambda v: {str(v): v})", "i", [[("1", 1)], [("2", 2)]]),
    ("MAP(TEXT, INT)", "INT" + PANDAS, "return x.map(lambda v: v['a'])", "MAP {'a': i}", [1, 2]),
    ("MAP(TEXT, INT)[]", "TEXT", "return repr(x)", "[MAP {'a': i}]", ["[{'a': 1}]", "[{'a': 2}]"]),
    ("TIMESTAMP[]", "TEXT", "return type(x[0]).__name__", "[now()]", ["datetime"] * 2),
    ("INT", "INT[] HANDLER 'h'", LIST, "i", [[1], [2]]),
    ("INT", "INT HANDLER 'h' PARAMETER STYLE ARROW BATCH_SIZE 1", BUFFER, "i", [1, 2]),
    ("INT", "INT HANDLER 'h'", "async def h(x): return x", "i", [1, 2]),
    ("INT", "INT[]", "yield from range(x)", "i", [[0], [0, 1]]),
    ("INT", "STRUCT<Size INT>", "return {'Size': x}", "i", [{"size": 1}, {"size": 2}]),
    ("INT", "TIMESTAMP", NANOSECONDS, "i", [DAY, DAY]),
    ("INT", "BLOB" + PANDAS, DIGESTS + "digests", "i", [DIGEST] * 2),
    ("INT", "BLOB" + PANDAS, DIGESTS + "pandas.Series(digests)", "i", [DIGEST] * 2),
    ("INT", "BLOB[]" + PANDAS, DIGESTS + "digests.reshape(-1, 1)", "i", [[DIGEST]] * 2),
    ("INT", "TEXT" + PANDAS, DIGESTS + "digests.astype(str)", "i", [DIGEST.decode()] * 2),
]


def test_values_arrive_unchanged(folder: Path) -> None:
    here = shoal.Folder()
    for at, (given, returns, source, _, _) in enumerate(CASES):
        here.sql(f"CREATE FUNCTION f{at}(x {given}) RETURNS {returns} LANGUAGE python AS $${source}$$")
    calls = ", ".join(f"f{at}({case[3]})" for at, case in enumerate(CASES))
    answer = here.sql(f"SELECT {calls} FROM (VALUES (1, {BIG}), (2, NULL)) t(i, big)").arrow()
    assert [its.to_pylist() for its in answer.columns] == [case[4] for case in CASES]


class Span(NamedTuple):
    start: int


@dataclasses.dataclass
class Found:
    word: str
    spans: list[Span]


def test_caches_records_and_own_modules_go_along(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    here, draw = shoal.Folder(), random.Random().random
    monkeypatch.syspath_prepend(folder)
    (folder / "pricing.py").write_text("def rate() -> int:\n    import rates\n    return rates.RATE")
    for rate in (1, 20):
        (folder / "rates.py").write_text(f"RATE = {rate}")
        importlib.invalidate_caches()
        here.register(importlib.import_module("pricing").rate, f"rate{rate}")
        del sys.modules["pricing"]
        here.register(lambda: draw(), f"draw{rate}", returns=float)

    @here.register
    @functools.cache
    def found(word: str) -> Found:
        return Found(word, [Span(1)])

    answer = here.sql("SELECT rate1() + rate20() AS a, found('x') AS b, draw1() = draw20() AS c").arrow()
    assert answer.to_pylist() == [{"a": 21, "b": {"word": "x", "spans": [{"start": 1}]}, "c": False}]
