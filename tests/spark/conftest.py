"""Fixtures of the tests of Spark Connect. `.ci/spark` runs them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from server import Server, dev, local, session


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all", action="store_true", help="also the slow tests")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "slow: runs only with --all")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    if not config.getoption("--all"):
        config.hook.pytest_deselected(items=[it for it in items if it.get_closest_marker("slow")])
        items[:] = [it for it in items if not it.get_closest_marker("slow")]


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """One `shoal spark` that all tests share."""
    with local(tmp_path_factory.mktemp("local")) as started:
        yield started


@pytest.fixture(scope="session")
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """Three peers that all tests share. They run Python functions, and serve S3."""
    with dev(tmp_path_factory.mktemp("mesh"), "--allow-exec", "--s3") as started:
        yield started


@pytest.fixture
def spark(server: Server) -> Iterator[Any]:
    """A new session at `server`."""
    with session(server.remote) as started:
        yield started
