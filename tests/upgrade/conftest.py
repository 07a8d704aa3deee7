"""Each test has a mesh of its own."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

pytest.register_assert_rewrite("load", "releases")

from releases import Mesh


@pytest.fixture
def mesh(tmp_path: Path) -> Iterator[Mesh]:
    with ExitStack() as stack:
        mesh = Mesh(tmp_path, stack)
        yield mesh
        for peer in mesh.peers.values():
            assert peer.process.poll() is None and "panicked" not in peer.log(), peer.log()
