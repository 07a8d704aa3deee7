"""Each creation of a Python function in SQL starts with fresh state, and keeps it between calls."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest

import shoal

from .secure_mesh import attempt

#: Each function returns the number of its calls in this process.
BODIES = {
    "module": "HANDLER 'h' AS $$\nimport itertools\ncalls = itertools.count(1)\ndef h(): return next(calls)$$",
    "instance": "HANDLER 'H' AS $$\nclass H:\n n = 0\n def __call__(self):\n  self.n += 1\n  return self.n$$",
    "import": "AS $$\nimport json\njson.calls = getattr(json, 'calls', 0) + 1\nreturn json.calls$$",
}


@pytest.fixture
def here(folder: Path, monkeypatch: pytest.MonkeyPatch) -> shoal.Folder:
    monkeypatch.setenv("SHOAL_PYTHON", sys.executable)
    monkeypatch.setenv("XDG_STATE_HOME", str(folder / "state"))
    return shoal.Folder()


def calls(session: Any, name: str) -> Any:
    return session.sql(f"SELECT {name}()").rows()[0][0]


@pytest.mark.parametrize(
    ("name", "state", "removal", "verb"),
    [
        ("lab.f", "module", "DROP FUNCTION lab.f", "CREATE"),
        ("lab.f", "instance", None, "CREATE OR REPLACE"),
        ("lab.f", "import", "DROP SCHEMA lab CASCADE", "CREATE"),
        ("f", "instance", "DROP FUNCTION f", "CREATE TEMP"),
        ("f", "module", None, "CREATE OR REPLACE TEMP"),
    ],
)
def test_a_function_that_is_created_again_starts_fresh(
    here: shoal.Folder, name: str, state: str, removal: str | None, verb: str
) -> None:
    create = f"{verb} FUNCTION {name}() RETURNS INT LANGUAGE python {BODIES[state]}"
    here.sql(create)
    assert calls(here, name) == 1
    if removal:
        here.sql(removal)
    here.sql(create)
    assert calls(here, name) == 1


def test_a_function_that_is_not_created_again_keeps_its_process(here: shoal.Folder) -> None:
    seen = []
    for _ in range(4):
        here.sql(f"CREATE FUNCTION IF NOT EXISTS lab.f() RETURNS INT LANGUAGE python {BODIES['module']}")
        seen.append(calls(here, "lab.f"))
    assert max(seen) > 1


def test_the_temporary_functions_of_two_sessions_share_no_state(workers: shoal.Mesh, peers: Any) -> None:
    for session in [workers, *(shoal.connect(peers.gateways[0]) for _ in range(3))]:
        clauses = f"INTERPRETER '{sys.executable}' {BODIES['module']}"
        session.sql(f"CREATE TEMP FUNCTION f() RETURNS INT LANGUAGE python {clauses}")
        assert calls(session, "f") == 1


def test_a_function_stays_trusted_if_another_account_repeats_its_statement(folder: Path) -> None:
    create = "CREATE OR REPLACE FUNCTION s.f() RETURNS TEXT LANGUAGE python AS $$ return 'ran' * 2 $$"
    for account, text in ("one", create), ("other", create), ("one", "SELECT s.f()"):
        done = attempt("sql", "--local", text, XDG_STATE_HOME=str(folder / account), SHOAL_PYTHON=sys.executable)
    assert "ranran" in done.stdout
