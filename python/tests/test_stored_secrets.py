"""A stored function holds no secret by accident."""

from __future__ import annotations

import base64
import importlib
import os
import pickle
import re
import zlib
from pathlib import Path
from typing import Any

import cloudpickle
import pytest

import shoal
from shoal._pickling.blobs import RecentBlobs
from shoal._pickling.packing import pack_value
from shoal._sql.secrets import SecretFinder
from shoal._sql.stored_source import body

from .conftest import Write

KEY = "made-up-key-0123456789"


def secret_in(value: Any) -> str | None:
    return SecretFinder("key-of-a-connection", {}).find(pack_value(value, "it", RecentBlobs()))


def stored_bytes(function: Any, *args: Any, **kwargs: Any) -> bytes:
    """What the readers of a schema could see of a function."""
    found = re.search(r"[\w+/=]{1000,}", body(function, args, kwargs, None, allow_secrets=False))
    assert found
    return zlib.decompress(base64.b64decode(found[0]))


@pytest.mark.parametrize(
    ("name", "value", "is_secret"),
    [
        ("DIARY_PASSWORD", "tulip", True),
        ("SERVICE_API_KEY", KEY, True),
        ("DATABASE_URL", "postgres://ada:tulip@db/shop", True),
        ("DATABASE_URL", "postgres://db/shop", False),
        ("PAD_TOKEN", "<|end_of_text|>", False),
        ("SORT_KEY", "customer_number", False),
        ("S3_KEY", "trips/2024/part-1.parquet", False),
        ("CACHE_KEY", "model-v2-2024", False),
        ("MAPS_KEY", "a81kd03mzq77xw4p", True),
        ("FIRST_PASS", "median", False),
        ("DB_PASS", "tulip", True),
        ("PASSWORD", r"password=\S+", False),
        ("PASSWORD", "[REDACTED]", False),
    ],
)
def test_a_secret_is_named_and_not_shown(
    monkeypatch: pytest.MonkeyPatch, name: str, value: str, is_secret: bool
) -> None:
    monkeypatch.setenv(name, value)
    assert secret_in({"setting": value}) == (f"the value of the environment variable {name}" if is_secret else None)
    assert secret_in([os.environ, os.environb, os.environ.get]) is None


def test_a_copy_of_the_environment_and_the_key_of_the_connection_are_secrets() -> None:
    assert secret_in(dict(os.environ)) == "a copy of os.environ"
    assert secret_in("Bearer key-of-a-connection") == "the key of this connection"


def test_a_stored_function_has_only_the_secrets_that_it_is_allowed(workers: shoal.Mesh, write: Write) -> None:
    text = """
from os import environ
LOGIN = {"password": "made-up-tulip"}
def home() -> str: return environ["HOME"]
def password() -> str: return LOGIN["password"]
"""
    write({"vault.py": text})
    vault = importlib.import_module("vault")
    with pytest.raises(shoal.Error, match=r"would hold the value of vault.LOGIN\['password'\]") as refused:
        workers.register(vault.password, "vault.password")
    assert "tulip" not in str(refused.value)
    workers.register(vault.password, "vault.password", allow_secrets=True)
    with pytest.warns(UserWarning, match="goes without the source of its modules"):
        workers.register(vault.home, "vault.home")
    [(home, password)] = workers.sql("SELECT vault.home(), vault.password()").rows()
    assert home != os.environ["HOME"] and password == "made-up-tulip"
    stored = re.search(rb"[\w+/=]{1000,}", workers.get("vault/_shoal_macros/home.json") or b"")
    assert stored and b"tulip" not in zlib.decompress(base64.b64decode(stored[0]))


def test_the_manual_finds_functions_that_hold_an_environment(
    workers: shoal.Mesh, capsys: pytest.CaptureFixture[str]
) -> None:
    # As 0.4.0 packed `from os import environ`.
    pickled = base64.b64encode(zlib.compress(pickle.dumps(({}, (cloudpickle.dumps(os.environb), (), ())))))
    source = f'loader, wire = pickle.loads(zlib.decompress(base64.b64decode(\n    "{pickled.decode()}"\n)))'
    workers.sql(f"CREATE FUNCTION audit.old() RETURNS INT LANGUAGE python HANDLER 'handler' AS $${source}$$")
    environ = os.environ
    workers.register(lambda: len(environ), "audit.new", parameters=[], returns=int)
    page = (Path(__file__).parents[2] / "docs/operate/upgrade.md").read_text().partition("## Secrets")[2]
    exec(page.partition("```python")[2].partition("```")[0], {"mesh": workers})  # noqa: S102
    assert capsys.readouterr().out == "audit.old\n"


@pytest.mark.parametrize(
    "line",
    [
        "CONFIG = {'db': [{'password': 'made-up-tulip'}]}",
        "def upload(): print(password='made-up-tulip')",
        "if __name__ == '__main__': print('postgres://ada:made-up-tulip@db/shop')",
        "# API_KEY = 'made-up-tulip-123'",
        "def login(): return os.environ.get('DB_PASSWORD', 'made-up-tulip')",
    ],
)
def test_a_source_with_a_secret_is_not_stored(write: Write, line: str) -> None:
    write({"lab.py": f"{line}\ndef one(): return 1"})
    with pytest.warns(UserWarning, match="goes without the source of its modules"):
        assert b"tulip" not in stored_bytes(importlib.import_module("lab").one)


@pytest.mark.parametrize("effect", ["decimal.getcontext().prec = 28", "decimal.setcontext(decimal.getcontext())"])
def test_a_function_is_not_stored_without_the_effects_of_its_import(write: Write, effect: str) -> None:
    write({"lab.py": f"import decimal\n{effect}\n# API_KEY = 'made-up-tulip-123'\ndef one(): return 1"})
    with pytest.raises(shoal.Error, match="importing lab has side effects"):
        stored_bytes(importlib.import_module("lab").one)


def test_secrets_in_arguments_and_closures_are_refused() -> None:
    class Client:
        def __init__(self, password: str) -> None:
            self.login = {"password": password}

    password = "made-up-tulip"
    for function, args in [(Client, [password]), (Client(password), []), (lambda: password, [])]:
        with pytest.raises(shoal.Error, match="would hold the value of .*password"):
            stored_bytes(function, *args)


def test_a_module_is_stored_without_the_secrets_that_the_function_does_not_use(
    workers: shoal.Mesh, write: Write, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DIARY_PASSWORD", "made-up-tulip")
    text = "import os\nRATE, ENV, LOGIN = 19, dict(os.environ), os.getenv('DIARY_PASSWORD')\ndef login(): return LOGIN"
    write({"config.py": text})
    config = importlib.import_module("config")
    assert b"tulip" not in stored_bytes(lambda: config.RATE)
    workers.register(lambda: config.RATE, "config.rate", parameters=[], returns=int)
    assert workers.sql("SELECT config.rate()").rows() == [(19,)]
    for function in (lambda: config.LOGIN, lambda: config.login()):
        with pytest.raises(shoal.Error, match="would hold"):
            stored_bytes(function)
