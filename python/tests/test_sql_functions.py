"""Python functions in SQL: how they are defined, what they take and give, and who may call them."""

from __future__ import annotations

import datetime
import decimal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import shoal
from shoal._transport.process import command

from .conftest import LocalMesh, need
from .secure_mesh import attempt, start_mesh


@pytest.fixture
def here(folder: Path) -> shoal.Folder:
    return shoal.Folder()


def column(session: Any, query: str) -> Any:
    return session.sql(query).arrow().column(0).to_pylist()


def test_a_script_keeps_the_source_as_it_is(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOAL_PYTHON", sys.executable)
    script = """
        CREATE FUNCTION s.f(Word TEXT, n INT DEFAULT 2) RETURNS TEXT LANGUAGE python AS $py$
            # It's no end; nor is $$, and $1 or ? is no parameter. /*
            print("noise"); gap = '''
             '''
            return Word * n + str(len(gap))
        $py$;
        SELECT s.f('a') || s.f(n := 3, word := 'b') AS both_calls"""
    assert "aa14bbb14" in subprocess.check_output([command(), "sql", script], text=True)


@pytest.mark.slow
def test_a_table_of_a_script_keeps_the_results(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOAL_PYTHON", sys.executable)
    script = """
        CREATE FUNCTION s.f() RETURNS TEXT LANGUAGE python AS 'import os; return os.urandom(16).hex()';
        CREATE TABLE t AS SELECT s.f() AS y;
        SELECT 'values: ' || count(DISTINCT y) AS n FROM (FROM t UNION ALL FROM t)"""
    assert "values: 1" in subprocess.check_output([command(), "sql", script], text=True)


def test_a_folder_runs_only_the_functions_of_this_account(folder: Path) -> None:
    def sql(account: str, text: str, **variables: str) -> str:
        state = str(folder / account)
        done = attempt("sql", "--local", text, XDG_STATE_HOME=state, SHOAL_PYTHON=sys.executable, **variables)
        return done.stdout + done.stderr

    rest = "s.f() RETURNS TEXT LANGUAGE python AS $$ return 'ran' * 2 $$"
    assert "ranran" in sql("mine", f"CREATE FUNCTION {rest}; CREATE VIEW s.v AS SELECT s.f() AS y; FROM s.v")
    assert "no record" in sql("other", f"CREATE FUNCTION IF NOT EXISTS {rest}; FROM s.v")
    assert "'ran' * 2" in sql("other", "SHOW FUNCTIONS LIKE 's.f'")
    assert "ranran" in sql("other", "FROM s.v", SHOAL_TRUST_FUNCTIONS="1")
    sql("other", f"CREATE OR REPLACE FUNCTION {rest} STRICT")
    assert "no record" in sql("mine", "FROM s.v")


def test_an_overwrite_spares_functions(here: shoal.Folder) -> None:
    here.sql("CREATE FUNCTION s.f() RETURNS INT LANGUAGE python AS 'return 1'")
    with pytest.raises(shoal.Error, match="holds the function"):
        here.sql("COPY (SELECT 1) TO 's/' (FORMAT parquet, OVERWRITE true)")


def test_the_message_of_an_exception_does_not_choose_the_error_code(here: shoal.Folder) -> None:
    here.sql("CREATE FUNCTION f(x INT) RETURNS INT LANGUAGE python AS $$ return int('codec not supported') $$")
    with pytest.raises(shoal.Error, match="codec not supported") as failure:
        column(here, "SELECT f(0)")
    assert failure.value.code == "task_failed"


def test_large_results_stay_with_their_rows(here: shoal.Folder) -> None:
    here.sql("CREATE FUNCTION f(x INT) RETURNS TEXT LANGUAGE python AS $$ return 'a' * (100_000 + x) $$")
    assert column(here, "SELECT octet_length(f(i)) - i FROM range(101) r(i)") == [100_000] * 101


def test_the_command_prints_the_rows_of_a_detached_query(peers: LocalMesh, workers: shoal.Mesh) -> None:
    workers.register(lambda x: x + 1, "detached.f", parameters=[int], returns=int)
    at_peer = ["--peer", peers.gateways[0]]
    job = subprocess.check_output([command(), "sql", *at_peer, "--detach", "SELECT detached.f(1) AS y"], text=True)
    result = [command(), "job", "result", *at_peer, "--format", "csv", job.strip()]
    assert subprocess.check_output(result, text=True) == "y\n2\n"


def test_a_view_calls_the_newest_definition(workers: shoal.Mesh) -> None:
    workers.register(lambda x: x + 1, "newest.f", parameters=[int], returns=int)
    workers.sql("CREATE TABLE newest.t AS SELECT 1 AS x")
    workers.sql("CREATE VIEW newest.v AS SELECT newest.f(x) AS y FROM newest.t")
    assert column(workers, "FROM newest.v") == [2]
    with pytest.raises(shoal.Error, match="exists already"):
        workers.register(abs, "newest.f", parameters=[int], returns=int)
    workers.register(lambda x: f"<{x}>", "newest.f", parameters=[int], returns=str, replace=True)
    assert column(workers, "FROM newest.v") == ["<1>"]
    listed = "SELECT usage FROM information_schema.functions WHERE kind = 'python' AND name LIKE 'newest.%'"
    assert column(workers, listed) == ["newest.f(x BIGINT) RETURNS TEXT"]
    with pytest.raises(shoal.Error, match="cannot call a Python function"):
        workers.sql("CREATE MATERIALIZED VIEW newest.m AS FROM newest.v")
    workers.sql("DROP FUNCTION newest.f(BIGINT)")
    with pytest.raises(shoal.Error, match="no function"):
        column(workers, "FROM newest.v")


def test_a_class_is_built_once_and_gets_batches_without_nulls(here: shoal.Folder) -> None:
    class Numbered:
        def __init__(self, start: int) -> None:
            self.batches = start

        def __call__(self, values: pa.Array) -> Any:
            self.batches += 1
            return [self.batches] * len(values)

    here.register(Numbered, parameters=["INT"], returns=int, args=[10], batch_size=2)
    here.sql("CREATE TEMP VIEW v AS SELECT numbered(x) FROM (VALUES (1), (NULL), (2), (3)) t(x)")
    assert column(here, "FROM v") == [11, None, 11, 12]


def test_values_keep_their_types(here: shoal.Folder) -> None:
    cases = [
        ("TEXT[]", "['é', NULL]", ["é", None]),
        ("DECIMAL(5, 2)", "'1.25'", decimal.Decimal("1.25")),
        ("TIMESTAMPTZ", "'2026-01-02'", datetime.datetime(2026, 1, 2, tzinfo=datetime.UTC)),
        ("STRUCT<a INT, b TEXT>", "{'a': 1, 'b': NULL}", {"a": 1, "b": None}),
        ("MAP(TEXT, INT)", "MAP {'a': 1}", [("a", 1)]),
        ("FLOAT[2]", "[1, 2]", [1.0, 2.0]),
        ("BLOB", "'ab'", b"ab"),
        ("DATE", "NULL", None),
    ]
    for at, (kind, _, _) in enumerate(cases):
        here.sql(f"CREATE FUNCTION same{at}(x {kind}) RETURNS {kind} LANGUAGE python AS 'return x'")
    calls = ", ".join(f"same{at}({given})" for at, (_, given, _) in enumerate(cases))
    assert list(here.sql(f"SELECT {calls}").arrow().to_pylist()[0].values()) == [value for _, _, value in cases]


@pytest.mark.slow
def test_a_postgres_client_passes_arrays_and_expands_structs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOAL_PYTHON", sys.executable)
    script = r"""
        CREATE FUNCTION s.f(a text[], b bytea) RETURNS struct<items int, bytes int>
            AS $$ n = len(a); return n, len(b) $$ LANGUAGE plpython3u;
        SELECT r.* FROM (SELECT s.f('{x,y}', '\x01') AS r);
        SHOW FUNCTIONS LIKE 's.f';"""
    line = [command(), "dev", "-n", "1", "--allow-exec", "--postgres", "--", need("psql"), "-XAtq"]
    assert subprocess.check_output(line, input=script, text=True).startswith("2|1\ns.f|python|")


def slow(*values: str) -> Any:
    return pytest.param(*values, marks=pytest.mark.slow)


@pytest.mark.parametrize(
    ("returns", "source", "message"),
    [
        ("INT", "return 1 // x", r"(?s)failed for \(0\): ZeroDivisionError.*line 1"),
        ("INT", "return 1.5", "does not fit: it has the float 1.5"),
        ("NOTHING", "return 1", "(?i)nothing"),
        ("INT VOLATILE", "return 1", "VOLATILE is not supported"),
        ("INT PACKAGES = ('numpy')", "return 1", "shoal packages"),
        ("INT BATCH_SIZE 2", "return 1", "no BATCH_SIZE"),
        slow("TEXT[]", "return 'ab'", "does not fit"),
        slow("STRUCT<a INT>", "return {'b': 1}", "does not fit"),
        slow("SMALLINT", "return 2**30", "does not fit"),
        slow("INT PARAMETER STYLE ARROW", "return [1, 2]", "2 values for 1 rows"),
        slow("INT", "def f(x): return x", "no return statement"),
        slow("INT HANDLER 'g'", "def f(x): return x", "no function or class g"),
        slow("INT", "return (", "SyntaxError"),
    ],
)
def test_a_mistake_is_named(here: shoal.Folder, returns: str, source: str, message: str) -> None:
    with pytest.raises(shoal.Error, match=message):
        here.sql(f"CREATE FUNCTION f(x INT) RETURNS {returns} LANGUAGE python AS $$ {source} $$")
        column(here, "SELECT f(0)")


def test_a_key_without_exec_neither_calls_nor_stores_code(tmp_path: Path) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"], "--allow-exec") as (peer,):
        trusted = shoal.connect(peer.gateway, key=peer.new_key("trusted", "--exec"), python=sys.executable)
        plain = shoal.connect(peer.gateway, key=peer.new_key("plain"))
        trusted.register(abs, "shop.f", parameters=[int], returns=int)
        trusted.sql("CREATE VIEW shop.v AS SELECT shop.f(-1) AS y")
        plain.sql("CREATE MACRO shop.m(x) AS shop.f(x)")
        assert column(trusted, "FROM shop.v") == [1]
        for statement in (
            "FROM shop.v",
            "SELECT (SELECT y FROM shop.v)",
            "SET VARIABLE y = shop.m(1)",
            "CREATE TABLE shop.t AS FROM shop.v",
            "CREATE FUNCTION shop.g() RETURNS INT LANGUAGE python AS 'return 1'",
            "COPY (SELECT 1 AS statement) TO 'shop/_shoal_macros/g.json'",
        ):
            with pytest.raises(shoal.Error, match="may not run programs"):
                column(plain, statement)
        plain.get("shop/_shoal_macros/f.json", tmp_path / "f.json")
        with pytest.raises(shoal.Error, match="may not run programs"):
            plain.put(tmp_path / "f.json", "shop/_shoal_macros/g.json")
