"""The servers that all tests share. Each test uses names of its own."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from servers import Server, mesh_of, postgresql


@pytest.fixture(scope="session")
def mesh(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Server]:
    with mesh_of(tmp_path_factory.mktemp("mesh"), 3 if pytestconfig.getoption("--all") else 1) as server:
        yield server


@pytest.fixture(scope="session")
def oracle(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with postgresql(tmp_path_factory.mktemp("oracle")) as server:
        yield server


@pytest.fixture
def db(mesh: Server) -> Iterator[Any]:
    with mesh.connect() as connection:
        yield connection
