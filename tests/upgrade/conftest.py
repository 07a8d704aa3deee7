"""Each test has a mesh of its own."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

pytest.register_assert_rewrite("load", "mixed_mesh")

from mixed_mesh import NEW, OLD, MixedMesh, release_of


@pytest.fixture(scope="session", autouse=True)
def two_releases() -> None:
    assert release_of(OLD) < release_of(NEW), "the old binary is not of an earlier release"


@pytest.fixture
def mesh(tmp_path: Path) -> Iterator[MixedMesh]:
    with ExitStack() as stack:
        mesh = MixedMesh(tmp_path, stack)
        yield mesh
        for peer in mesh.peers.values():
            assert peer.process.poll() is None and "panicked" not in peer.log(), peer.log()
