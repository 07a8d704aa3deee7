"""Libraries in a folder of `pip install --target`."""

from __future__ import annotations

import shutil
from pathlib import Path

import cloudpickle
import pytest

from .conftest import PATIENCE_SECONDS, LocalMesh, run_python

PROGRAM = """
import os, sys, shoal, {library}, own
from shoal._own_modules import own_modules
mesh = shoal.connect(os.environ["PEER"], python=sys.executable)
print(mesh.submit(own.double, 2).result(), sorted(own_modules() & {{"cloudpickle", "{library}", "own"}}))
"""


@pytest.mark.parametrize(
    ("library", "has_cloudpickle", "sent"),
    [("tools", True, ["own"]), ("dask", False, ["own"]), ("tools", False, ["own", "tools"])],
)
def test_only_code_that_can_be_serialized_is_sent_from_a_target_folder(
    peers: LocalMesh, tmp_path: Path, library: str, has_cloudpickle: bool, sent: list[str]
) -> None:
    """Dask brings cloudpickle into such a folder, and cloudpickle tried to serialize itself."""
    (tmp_path / "own.py").write_text("def double(n):\n    return 2 * n\n")
    for name, text in {
        f"{library}/__init__.py": "",
        f"{library}-1.dist-info/RECORD": f"{library}/__init__.py,,",
    }.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
    if has_cloudpickle:
        shutil.copytree(Path(cloudpickle.__file__).parent, tmp_path / "cloudpickle")
    process = run_python(PROGRAM.format(library=library), PYTHONPATH=str(tmp_path), PEER=peers.gateways[0])
    output, errors = process.communicate(timeout=PATIENCE_SECONDS)
    assert output == f"4 {sent}\n", errors
