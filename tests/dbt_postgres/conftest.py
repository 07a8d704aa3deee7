"""Gives the tests of dbt-tests-adapter a mesh, and chooses among them by `passing.txt`, which only grows."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Shoal, dev

PASSING = set(Path(__file__).with_name("passing.txt").read_text().split())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--unlisted", action="store_true", help="the tests that passing.txt does not list")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    names = {it: it.nodeid.split("::", 1)[1] for it in items if it.path.name == "test_adapter.py"}
    if names and (lost := PASSING - set(names.values())):
        raise pytest.UsageError(f"passing.txt lists tests that were not found: {sorted(lost)}; choose tests with -k")
    unlisted = {it for it, name in names.items() if name not in PASSING}
    items[:] = [it for it in items if (it in unlisted) == config.getoption("--unlisted")]


@pytest.fixture(scope="session")
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    with dev(Shoal(tmp_path_factory.mktemp("mesh"), {}), 1, "--postgres") as variables:
        yield variables


@pytest.fixture(scope="class")
def dbt_profile_target(mesh: dict[str, str]) -> dict[str, object]:
    place = {"host": mesh["PGHOST"], "port": int(mesh["PGPORT"]), "dbname": "shoal"}
    return {"type": "postgres", "threads": 4, "user": mesh["PGUSER"], "pass": mesh.get("PGPASSWORD", ""), **place}


@pytest.fixture(scope="class")
def logs_dir(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = str(tmp_path_factory.mktemp("logs"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("DBT_LOG_PATH", folder)
        yield folder


@pytest.fixture(scope="class")
def project(project: Any, request: pytest.FixtureRequest) -> Any:
    """A test finds its files beside the class from which it is derived."""
    project.test_dir = str(Path(inspect.getfile(request.cls.__bases__[0])).parent)
    return project
