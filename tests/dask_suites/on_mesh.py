"""A pytest plugin that runs Dask's own tests with the mesh as the default scheduler.

Tests that name another scheduler keep it. Those in `exceptions.txt` must fail.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import dask.array.utils
import dask.bag.utils
import pytest
import shoal


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--sample", action="store_true", help="run only the first case of each parametrized test")


def pytest_configure(config: pytest.Config) -> None:
    # Dask's markers are declared in its repository, and not in its package.
    config.addinivalue_line("filterwarnings", "ignore::pytest.PytestUnknownMarkWarning")
    # Most tests compute through these functions, which default to the synchronous scheduler.
    for check in (dask.array.utils.assert_eq, dask.bag.utils.assert_eq):
        assert "sync" in check.__defaults__
        check.__defaults__ = tuple(None if default == "sync" else default for default in check.__defaults__)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    reasons = _read_exceptions()
    names = {item: (item.nodeid, item.nodeid.partition("[")[0]) for item in items}
    if unknown := reasons.keys() - {name for both in names.values() for name in both}:
        raise pytest.UsageError(f"exceptions.txt lists tests that were not found: {sorted(unknown)}")
    for item in items:
        if reason := next((reasons[name] for name in names[item] if name in reasons), None):
            item.add_marker(pytest.mark.xfail(reason=reason, strict=True))
    # Dask itself runs its slow tests only on request.
    dropped = {item for item in items if item.get_closest_marker("slow")}
    if config.getoption("--sample"):
        first_cases = {names[item][1]: item for item in reversed(items) if item not in dropped}
        dropped = set(items) - set(first_cases.values())
    config.hook.pytest_deselected(items=list(dropped))
    items[:] = [item for item in items if item not in dropped]


@pytest.fixture(scope="session", autouse=True)
def default_scheduler() -> Iterator[None]:
    mesh = shoal.connect(python=sys.executable)
    assert isinstance(mesh, shoal.Mesh)
    with mesh.dask():
        yield


def _read_exceptions() -> dict[str, str]:
    """The reason for each test. A paragraph of the file is a comment with the reason, followed by the tests."""
    reasons = {}
    for paragraph in Path(__file__).with_name("exceptions.txt").read_text().split("\n\n"):
        lines = paragraph.splitlines()
        reason = " ".join(line.removeprefix("# ") for line in lines if line.startswith("#"))
        reasons.update({line: reason for line in lines if not line.startswith("#")})
    return reasons
