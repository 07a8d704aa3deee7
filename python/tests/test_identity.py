"""The hash of a function is the same in every process, and changes with all that goes along."""

from __future__ import annotations

import functools
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

from shoal._pickling.identity import identity_of

from .conftest import PATIENCE_SECONDS, run_python

PROGRAM = """
import abc, collections, dataclasses, enum, functools, logging, re, typing

T = typing.TypeVar("T")
WORDS, MISSING, PATTERN, LOG = {"a", "b", "c", "d"}, object(), re.compile("x+"), logging.getLogger("model")
Pair = collections.namedtuple("Pair", "left right")

class Mode(enum.Enum):
    FAST = 11
    EXACT = 12

@dataclasses.dataclass
class Settings:
    scale: float = 0.5
    modes: set = dataclasses.field(default_factory=lambda: {Mode.FAST, Mode.EXACT})

SETTINGS = Settings()

@functools.lru_cache
def helper(n, step=13, *, start=14):
    return helper(n - step) if n else start

class Base(abc.ABC, typing.Generic[T]):
    LIMIT = 15

    @property
    def size(self) -> typing.Optional[int]:
        return 16

class Model(Base[int]):
    def __call__(self, batch):
        import lazy_part
        return WORDS, MISSING, PATTERN, LOG, SETTINGS, Pair, helper, batch in {"p", "q", "r"}, lambda: 17
"""


def test_another_process_has_the_same_hash_until_an_own_module_changes(folder: Path) -> None:
    def identity(seed: int, eager: int, lazy: int) -> str:
        (folder / "eager_part.py").write_text(f"def f(): return {eager}")
        (folder / "lazy_part.py").write_text(f"X = {lazy}")
        show = "import eager_part\nfrom shoal._pickling.identity import identity_of\nprint(identity_of((Model, eager_part)))"
        process = run_python("# moved\n" * seed + PROGRAM + show, PYTHONHASHSEED=str(seed), PYTHONDONTWRITEBYTECODE="1")
        printed, errors = process.communicate(timeout=PATIENCE_SECONDS)
        assert process.returncode == 0, errors
        return printed

    first = identity(1, 0, 0)
    assert identity(2, 0, 0) == first
    assert len({first, identity(1, 1, 0), identity(1, 0, 1)}) == 3


def test_ids_orders_and_unused_paths_do_not_count(folder: Path) -> None:
    program = """
import dataclasses, eager, located
from shoal._pickling.identity import identity_of

class Words(set): pass
class Rule:
    def __init__(self, word): self.word, self.all = word, RULES
RULES = set()
RULES.update(Rule(word) for word in set("abcdefgh"))

@dataclasses.dataclass
class Settings:
    words: frozenset = frozenset("abcdefgh")

def late():
    import lazy

pairs = set(map(frozenset, ["az", "by", "cx", "dw"]))
print(*map(identity_of, [located, eager, late, Words("abcdefgh"), RULES, Settings, pairs, f"m.Rule:{id(Rule)}"]))
"""
    printed = []
    for seed in "12":
        (folder / seed).mkdir()
        for name, text in {"eager": "X = 1", "lazy": "X = 2", "located": "def f(): return __file__"}.items():
            (folder / seed / f"{name}.py").write_text(text)
        process = run_python(f"import sys; sys.path.append({str(folder / seed)!r}){program}", PYTHONHASHSEED=seed)
        printed.append(process.communicate(timeout=PATIENCE_SECONDS)[0].split())
    assert [one == other for one, other in zip(*printed)] == [False, *[True] * 7]


def test_the_padding_of_records_does_not_count() -> None:
    padded = np.dtype([("a", "u1"), ("b", "u2")], align=True)
    first, same, other = (identity_of(np.frombuffer(data, padded)) for data in (b"a-bb", b"a+bb", b"a-bc"))
    assert first == same != other


def test_every_edit_changes_the_hash() -> None:
    def identity(program: str) -> str:
        variables: dict[str, Any] = {"__name__": "__main__"}
        exec(program, variables)  # noqa: S102
        return identity_of(variables["Model"])

    edits = [(str(number), "99") for number in range(11, 18)]
    edits += [('"d"', '"e"'), ('"r"', '"s"'), ("x+", "x*"), ("0.5", "0.6"), ("n - step", "n + step"), ("left", "top")]
    assert identity(PROGRAM) == identity(PROGRAM)
    assert len({identity(PROGRAM), *(identity(PROGRAM.replace(*edit)) for edit in edits)}) == len(edits) + 1


def test_values_that_look_alike_differ() -> None:
    shared: list[Any] = []
    square = np.arange(4).reshape(2, 2)
    values: list[Any] = [0, False, 0.0, -0.0, 0j, "0", b"0", None, ..., (), [], {}, set(), ("a", "b"), ("ab",)]
    values += [[shared, shared], [[], []], {"a": 1, "b": 2}, {"b": 2, "a": 1}, min, max, sys, np, np.sin, np.cos]
    values += [square, square.T, square.ravel(), square[:, 0], square.view("u8"), pa.array([1]), pa.array([2])]
    values += [functools.partial(max, 1), functools.partial(max, 2), "a".join, "b".join, int, type(None), str.upper]
    assert len(set(map(identity_of, values))) == len(values)
