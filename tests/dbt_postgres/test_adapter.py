"""The tests with which dbt Labs checks adapters, unchanged."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Iterator

SUITES = ["basic", "incremental", "simple_seed", "simple_snapshot"]


def cases(suite: str) -> Iterator[type]:
    """The classes that are tests, and those that an adapter is meant to derive its tests from."""
    package = importlib.import_module(f"dbt.tests.adapter.{suite}")
    for found in pkgutil.iter_modules(package.__path__, f"{package.__name__}."):
        members = vars(importlib.import_module(found.name)).values()
        classes = [it for it in members if isinstance(it, type) and it.__module__ == found.name]
        classes = [it for it in classes if any(name.startswith("test") for name in dir(it))]
        yield from (it for it in classes if not any(it in other.__bases__ for other in classes))


for case in (case for suite in SUITES for case in cases(suite)):
    name = "Test" + case.__name__.removeprefix("Test").removeprefix("Base")
    globals()[name] = type(name, (case,), {})
