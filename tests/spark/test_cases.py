"""Shoal gives the answers that Apache Spark has given."""

from __future__ import annotations

from pathlib import Path

import pytest
from cases import FOLDER, differences
from server import Server


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.txt")), ids=lambda path: path.stem)
def test_answers_are_those_of_spark(path: Path, server: Server) -> None:
    found = differences(path, server.remote)
    assert not found, "\n\n".join(found)
