"""Classes that are built once, what they need of peers, and bad rows."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import subprocess
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import shoal
from shoal._transport.process import command
from shoal._worker.batches import cut

from .conftest import PATIENCE_SECONDS, LocalMesh, wait

ROWS = pa.table({"n": range(24)})


@pytest.fixture(scope="module")
def lab() -> Iterator[LocalMesh]:
    mesh = LocalMesh(1, "--allow-exec", "--slots=4", "--gpus=2", "--label=site=lab", "--pass-env=PYTEST_VERSION")
    yield mesh
    mesh.end()


@pytest.fixture
def gpus(lab: LocalMesh) -> Any:
    return shoal.connect(lab.gateways[0], python=sys.executable)


def cli(mesh: LocalMesh, *words: str) -> str:
    env = {**os.environ, "SHOAL_PEER": mesh.gateways[0]}
    return subprocess.check_output([command(), *words], env=env, text=True, timeout=PATIENCE_SECONDS)


class Probe:
    def __init__(self, factor: int = 1, *, plus: int = 0) -> None:
        self.factor, self.plus = factor, plus
        Path("weights").write_text(uuid.uuid4().hex)

    def __call__(self, batch: pa.RecordBatch) -> dict[str, Any]:
        return {
            "n": [n * self.factor + self.plus for n in batch["n"].to_pylist()],
            "rows": batch.num_rows,
            "object": Path("weights").read_text(),
            "gpus": os.environ.get("CUDA_VISIBLE_DEVICES"),
            "cache": os.environ["XDG_CACHE_HOME"],
        }


class Exclusive(Probe):
    """Fails if another living process has one of its GPUs."""

    def __init__(self) -> None:
        import fcntl

        super().__init__()
        for gpu in os.environ["CUDA_VISIBLE_DEVICES"].split(","):
            lock = os.open(f"{os.environ['SHOAL_CACHE']}/gpu-{gpu}", os.O_CREAT | os.O_RDWR)
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


def invert(batch: pa.RecordBatch) -> dict[str, Any]:
    return {"inverse": [1 / n for n in batch["n"].to_pylist()]}


def test_a_class_is_built_as_often_as_its_concurrency(workers: shoal.Mesh) -> None:
    mapped = workers.map(Probe, ROWS, args=[2], kwargs={"plus": 1}, batch_size=3, rows_per_task=4, concurrency=2)
    found = mapped.arrow().to_pydict()
    assert found["n"] == list(range(1, 48, 2))
    assert found["rows"] == [3, 3, 3, 1] * 6
    assert len(set(found["object"])) == 2
    assert set(found["gpus"]) == {None}
    assert {Path(its).name for its in found["cache"]} == {"programs-cache"}


def test_jobs_never_hold_a_gpu_together(gpus: shoal.Mesh) -> None:
    def devices(count: int) -> set[str]:
        mapped = gpus.map(Exclusive, ROWS, gpus=count, labels={"site": "lab"}, rows_per_task=4)
        return set(mapped.arrow()["gpus"].to_pylist())

    assert devices(1) == {"0", "1"}
    with ThreadPoolExecutor() as threads:
        both, single = threads.map(devices, [2, 1])
    assert both == {"0,1"} and single <= {"0", "1"}


@pytest.mark.slow
def test_processes_share_a_gpu_by_halves(gpus: shoal.Mesh) -> None:
    found = gpus.map(Probe, ROWS, gpus=0.5, rows_per_task=2).arrow().to_pydict()
    devices = list(dict(zip(found["object"], found["gpus"])).values())
    assert len(devices) > 2 and all(devices.count(gpu) <= 2 for gpu in devices)


def test_commands_get_their_gpus_and_the_owners_variables(lab: LocalMesh, gpus: shoal.Mesh, tmp_path: Path) -> None:
    (tmp_path / "a.txt").write_text("a\n")
    gpus.put(tmp_path / "a.txt", "lines/a.txt")
    run = ["run", "--input", "lines/", "--map", 'echo "[${CUDA_VISIBLE_DEVICES-unset}] $PYTEST_VERSION"']
    assert cli(lab, *run).split() == ["[]", pytest.__version__]
    assert cli(lab, *run, "--gpus=2", "--combine=cat", "--reduce=cat").split() == ["[0,1]", pytest.__version__]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"gpus": 3}, "peer-1: it offers too few GPUs: 2, and a process needs 3"),
        ({"labels": {"site": "home"}}, "lacks the label site=home"),
        ({"memory": 1 << 50}, "of memory, and a process needs"),
        ({"batch_size": 0}, "batch_size is 0"),
        ({"args": "name"}, "a list is wanted"),
        ({"on_error": "ignore"}, "on_error is 'ignore'"),
        ({"gpus": 1, "speculate": True}, "not raced"),
    ],
)
def test_what_cannot_be_met_is_refused_by_name(gpus: shoal.Mesh, options: dict[str, Any], words: str) -> None:
    with pytest.raises(shoal.Error, match=words):
        gpus.map(Probe, ROWS, **options).arrow()


def test_a_detached_job_waits_for_a_fit_peer_and_says_why(lab: LocalMesh, gpus: shoal.Mesh) -> None:
    job = gpus.map(Probe, ROWS, labels={"site": "home"}).save("never/", detach=True)
    wait("the reason", lambda: "lacks the label site=home" in cli(lab, "job", "why", job.id))
    job.cancel()


def test_bad_rows_are_counted_and_skipped_or_null(gpus: shoal.Mesh) -> None:
    # All rows of the first task are bad.
    rows = pa.table({"n": [0, 0, 0, 1, 0, 2, 4]})
    skipped, nulls = (gpus.map(invert, rows, on_error=how, rows_per_task=3, concurrency=1) for how in ("skip", "null"))
    with pytest.warns(UserWarning, match="raised for 4 of the rows"):
        assert skipped.arrow().to_pydict() == {"inverse": [1, 0.5, 0.25]}
    with pytest.warns(UserWarning, match="raised for 4 of the rows"):
        assert nulls.arrow()["inverse"].to_pylist() == [None, None, None, 1, None, 0.5, 0.25]
    with pytest.warns(UserWarning, match="raised for 4 of the rows"):
        nulls.save("inverses/")
    assert (skipped.failed_rows, nulls.failed_rows) == (4, 4)
    stored = gpus.sql("SELECT count(*) n, sum(inverse) s, count(_error) bad, min(_error) e FROM 'inverses/'")
    assert stored.arrow().to_pylist() == [{"n": 7, "s": 1.75, "bad": 4, "e": "ZeroDivisionError: division by zero"}]


def test_a_constructor_that_raises_is_no_bad_row(gpus: shoal.Mesh) -> None:
    with pytest.raises(TypeError, match="positional"):
        gpus.map(Probe, ROWS, args=[1, 2, 3], on_error="skip").arrow()


@pytest.mark.slow
def test_without_a_mesh_an_object_keeps_its_event_loop_and_gives_vectors(folder: Path) -> None:
    class Client:
        async def __call__(self, batch: pa.RecordBatch) -> dict[str, Any]:
            loop = asyncio.get_running_loop()
            is_same = vars(self).setdefault("loop", loop) is loop
            return {"is_same": is_same, "vector": batch["n"].to_numpy()[:, None] * [1, 2]}

    found = shoal.connect().map(Client, ROWS, batch_size=5, memory=1 << 20).arrow()
    assert found.to_pylist() == [{"is_same": True, "vector": [n, 2 * n]} for n in range(24)]


def test_batches_are_cut_by_row_number_however_rows_arrive() -> None:
    draw, whole = random.Random(1), ROWS.to_batches()[0]
    for _ in range(200):
        ends, size = [0, *sorted(draw.choices(range(25), k=5)), 24], draw.randint(1, 30)
        batches = cut((whole[start:end] for start, end in itertools.pairwise(ends)), size)
        assert list(batches) == [whole[start : start + size] for start in range(0, 24, size)]
