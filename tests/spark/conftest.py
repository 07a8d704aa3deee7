"""Fixtures of the tests of Spark Connect. `.ci/spark` runs them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from server import Server, dev, local, session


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
