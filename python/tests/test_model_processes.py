"""How long a model's object lasts, and what the death of its process or of a peer does."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh, wait
from .secure_mesh import start_mesh, start_peer

ROWS = pa.table({"n": range(12)})


@pytest.fixture(scope="module")
def one_slot() -> Iterator[Any]:
    mesh = LocalMesh(1, "--allow-exec", "--slots=1")
    yield shoal.connect(mesh.gateways[0], python=sys.executable)
    mesh.end()


class Model:
    def __init__(self, weights: Any = (0,)) -> None:
        self.name, self.weights = uuid.uuid4().hex, weights

    def __call__(self, batch: pa.RecordBatch) -> dict[str, Any]:
        return {"object": self.name, "weight": self.weights[-1]}


@pytest.mark.slow
def test_each_run_has_its_own_object(one_slot: shoal.Mesh) -> None:
    mapped = one_slot.map(Model, ROWS)
    mapped.save("first/")
    mapped.save("second/")
    assert one_slot.sql("FROM 'first/'").rows() != one_slot.sql("FROM 'second/'").rows()


def test_a_warm_object_serves_later_maps_with_its_arguments(one_slot: shoal.Mesh) -> None:
    def mapped(weight: int) -> Any:
        return one_slot.map(Model, ROWS, args=[np.full(200_000, weight)], keep_warm=True)

    mapped(1).save("warm/")
    assert mapped(2).rows()[0][1] == 2
    assert mapped(1).rows() == one_slot.sql("FROM 'warm/'").rows()
    with pytest.raises(shoal.Error, match="keep_warm is for a class"):
        one_slot.map(len, ROWS, keep_warm=True)


@pytest.mark.slow
def test_a_model_keeps_its_server_while_it_is_idle(one_slot: shoal.Mesh) -> None:
    class Served(Model):
        def __init__(self) -> None:
            super().__init__([subprocess.Popen(["sleep", "1000"]).pid])

    first = one_slot.map(Served, ROWS, keep_warm=True).rows()
    # A peer looks at idle processes twice a second.
    time.sleep(1.5)
    assert one_slot.map(Served, ROWS, keep_warm=True).rows() == first


@pytest.mark.slow
def test_jobs_that_take_turns_keep_their_models(one_slot: shoal.Mesh) -> None:
    def objects(_: int) -> int:
        return len(set(one_slot.map(Model, ROWS, rows_per_task=1).rows()))

    jobs = 4
    with ThreadPoolExecutor(jobs) as threads:
        # A job may take one process when it arrives.
        assert sum(threads.map(objects, range(jobs))) < 2 * jobs


@pytest.mark.parametrize("reuse", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_task_whose_process_is_killed_runs_again(one_slot: shoal.Mesh, tmp_path: Path, reuse: bool) -> None:
    mark = tmp_path / "killed"

    def killed_once(batch: pa.RecordBatch) -> pa.RecordBatch:
        if batch["n"][0].as_py() == 5 and not mark.exists():
            mark.touch()
            os.kill(os.getpid(), signal.SIGKILL)
        return batch

    assert one_slot.map(killed_once, ROWS, batch_size=1, reuse=reuse).arrow() == ROWS
    assert mark.exists()


@pytest.mark.slow
def test_a_task_that_is_always_killed_ends_its_job(one_slot: shoal.Mesh, tmp_path: Path) -> None:
    def killed(_: pa.RecordBatch) -> None:
        (tmp_path / uuid.uuid4().hex).touch()
        os.kill(os.getpid(), signal.SIGKILL)

    with pytest.raises(shoal.Error, match="the process of 'killed' was ended by signal 9"):
        one_slot.map(killed, ROWS).rows()
    assert len(list(tmp_path.iterdir())) == 4


@pytest.mark.slow
@pytest.mark.parametrize("how", ["SIGKILL", "SIGSTOP"])
@pytest.mark.parametrize("victim", ["coordinator", "worker"])
def test_needs_hold_after_the_loss_of_a_peer(tmp_path: Path, victim: str, how: str) -> None:
    began, gate = tmp_path / "began", tmp_path / "gate"

    class Gated:
        def __call__(self, batch: pa.RecordBatch) -> dict[str, Any]:
            peer = Path(os.environ["SHOAL_CACHE"]).parent.name
            while batch["n"][0].as_py() == 4 and not gate.exists():
                (began / peer).mkdir(parents=True, exist_ok=True)
                time.sleep(0.05)
            return {"n": batch["n"], "peer": peer, "gpus": os.environ["CUDA_VISIBLE_DEVICES"]}

    with ExitStack() as stack:
        peers = stack.enter_context(start_mesh(tmp_path, ["127.0.0.1"] * 3, "--allow-exec"))
        offer = ["--https=127.0.0.1:0", "--join", peers[0].listen, "--guest", "--allow-exec", "--gpus=1"]
        fit = {name: stack.enter_context(start_peer(tmp_path / name, *offer)) for name in ("gpu-1", "gpu-2")}
        mesh = shoal.connect(peers[0].gateway, python=sys.executable)
        job = mesh.map(Gated, ROWS, gpus=1, concurrency=1, rows_per_task=2).save("out/", detach=True)
        busy = wait("the third task", lambda: next(began.glob("*"), None)).name
        (peers[0] if victim == "coordinator" else fit[busy]).process.send_signal(signal.Signals[how])
        gate.touch()
        other = shoal.connect(peers[1].gateway)
        other.job(job.id).result(2 * PATIENCE_SECONDS)
        found = other.sql("FROM 'out/' ORDER BY n").arrow().to_pydict()
        assert found["n"] == list(range(12))
        assert set(found["peer"]) <= set(fit) and set(found["gpus"]) == {"0"}
