"""A write that would be lost on a peer causes a warning that names the file."""

from __future__ import annotations

import os
import tempfile
import warnings
from pathlib import Path
from typing import Any

import numpy
import pandas
import pytest
from joblib import Parallel, delayed

import shoal

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


def save(name: str) -> None:
    path = Path(name).expanduser()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("weights")


@pytest.mark.parametrize("mode", ["r+", "w+"])
def test_every_way_to_send_a_writable_memmap_gives_a_warning(workers: shoal.Mesh, tmp_path: Path, mode: Any) -> None:
    (tmp_path / "out.bin").write_bytes(bytes(32_000))
    out = numpy.memmap(tmp_path / "out.bin", float, mode, shape=(2000, 2))
    views = [out, out[3:5], out.T[0, ::2], numpy.asarray(out), {"out": out}, pandas.DataFrame(out, copy=False)]
    for view in views:
        with pytest.warns(RuntimeWarning, match="do not reach .*out.bin"):
            workers.scatter(view)
    for task in (delayed(len)(out), delayed(len)(out[:2]), delayed(lambda: len(out))()):
        with workers.joblib(), pytest.warns(RuntimeWarning, match="do not reach .*out.bin"):
            Parallel()([task])
    with workers.joblib(), pytest.raises(RuntimeWarning):
        Parallel()([delayed(len)(out)])


def test_an_array_that_cannot_change_its_file_gives_no_warning(workers: shoal.Mesh, tmp_path: Path) -> None:
    out = numpy.memmap(tmp_path / "out.bin", float, "w+", shape=4)
    locked = out[:]
    locked.flags.writeable = False
    opened = [numpy.memmap(tmp_path / "out.bin", float, "r"), numpy.memmap(tmp_path / "out.bin", float, "c")]
    workers.scatter([*opened, locked, out.copy(), out + 1, out[[0, 1]], numpy.frombuffer(bytearray(8))])


@pytest.mark.parametrize(
    ("name", "shown"), [("a.bin", "a.bin"), ("models/b.bin", "models/b.bin"), ("~/c/d", "~/c/d"), ("../e", "~/e")]
)
def test_a_file_in_a_temporary_folder_is_named_once_for_each_loop(workers: shoal.Mesh, name: str, shown: str) -> None:
    with workers.joblib(), pytest.warns(RuntimeWarning) as warned:
        Parallel(batch_size=1)(delayed(save)(name) for _ in range(3))
    (message,) = (str(warning.message) for warning in warned)
    assert message.startswith("'save' wrote") and f"deleted: {shown};" in message


def test_a_file_is_named_whatever_else_its_task_does(workers: shoal.Mesh, capsys: pytest.CaptureFixture[str]) -> None:
    def train() -> None:
        save("model.bin")
        os.chdir("/")
        print("no newline", end="", flush=True)
        raise ValueError

    with pytest.warns(RuntimeWarning, match="model.bin"), workers.executor() as executor:
        assert isinstance(executor.submit(train).exception(), ValueError)
    assert capsys.readouterr().err == "no newline\n"


def test_the_warning_fails_the_loop_if_warnings_are_errors(workers: shoal.Mesh) -> None:
    with workers.joblib(), pytest.raises(RuntimeWarning, match="model.bin"):
        Parallel()([delayed(save)("model.bin")])


def test_scratch_files_and_files_that_stay_give_no_warning(workers: shoal.Mesh, tmp_path: Path) -> None:
    def use_scratch_files() -> None:
        save("scratch/part")
        os.remove("scratch/part")
        save("~/.cache/download")
        save(f"{tempfile.mkdtemp()}/part")
        save(str(tmp_path / "kept"))

    with warnings.catch_warnings(record=True) as warned, workers.joblib():
        warnings.simplefilter("always", RuntimeWarning)
        Parallel()([delayed(use_scratch_files)()])
        # The working directory of a plain call is documented as scratch space.
        workers.submit(save, "part").result()
    assert not [warning for warning in warned if warning.category is RuntimeWarning]
