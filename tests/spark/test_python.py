"""Python functions on a mesh: who may run them, in which process, and what the death of a peer does."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from harness import PATIENCE_SECONDS, wait
from pyspark.errors import PySparkException
from pyspark.sql import functions as F
from server import Server, dev, session


def test_a_key_needs_the_right_to_run_programs(mesh: Server, tmp_path: Path) -> None:
    mark = str(tmp_path / "ran")

    def touching(batches: Any) -> Any:
        Path(mark).touch()
        return batches

    with session(f"{mesh.remote}/;x-shoal={mesh.new_key('plain')}") as spark:
        touch = F.udf(lambda _: Path(mark).touch(), "int")
        spark.udf.register("touch", touch)
        frames: list[Callable[[], Any]] = [
            lambda: spark.range(1).select(touch("id")),
            lambda: spark.range(1).mapInArrow(touching, "id long"),
            lambda: spark.sql("SELECT (SELECT max(touch(id)) FROM range(1))"),
            lambda: spark.read.json(spark.range(1).select(touch("id").cast("string"))),
        ]
        for frame in frames:
            with pytest.raises(PySparkException, match="'plain' may not run programs"):
                frame().collect()
    assert not Path(mark).exists()


def test_a_process_is_used_again_only_by_its_key(tmp_path: Path) -> None:
    def process_of(remote: str) -> Any:
        with session(remote) as spark:
            # A limit, as in `first`, would end the process.
            return spark.range(0, 1, 1, 1).select(F.udf(lambda: os.getpid(), "int")()).collect()[0][0]

    with dev(tmp_path, "--allow-exec", peers=1) as mesh:
        one, other = (f"{mesh.remote}/;x-shoal={mesh.new_key(name, '--exec')}" for name in ["one", "other"])
        used = [process_of(one)]
        while used[-1] not in used[:-1]:
            assert len(used) < 5, "no process is used again"
            used.append(process_of(one))
        assert process_of(other) not in used


def test_a_function_runs_again_when_its_process_is_killed(mesh: Server, tmp_path: Path) -> None:
    mark = tmp_path / "killed"

    def doubled(n: int) -> int:
        if n == 19_000 and not mark.exists():
            mark.touch()
            os.kill(os.getpid(), signal.SIGKILL)
        return 2 * n

    with session(mesh.remote) as spark:
        found = spark.range(0, 20_000, 1, 1).select(F.udf(doubled, "long")("id")).toArrow()
    assert found[0].to_pylist() == list(range(0, 40_000, 2)) and mark.exists()


@pytest.mark.slow
def test_a_function_runs_again_when_its_peer_is_killed(tmp_path: Path) -> None:
    marks, gate = tmp_path / "marks", tmp_path / "gate"
    marks.mkdir()

    def doubled(n: int) -> int:
        import time

        # A program's directory lies in the home of its peer.
        (marks / next(part for part in Path.cwd().parts if part.startswith("peer-"))).touch()
        while not gate.exists():
            time.sleep(0.05)
        return 2 * n

    with dev(tmp_path, "--allow-exec") as mesh, session(mesh.remote) as spark, ThreadPoolExecutor() as threads:
        total = threads.submit(spark.range(0, 600, 1, 6).select(F.sum(F.udf(doubled, "long")("id"))).collect)
        try:
            wait("a task at the third peer", lambda: total.done() or (marks / "peer-3").exists())
            members = json.loads(mesh.run("status", "--json"))["members"]
            os.kill(next(int(member["pid"]) for member in members if member["name"] == "peer-3"), signal.SIGKILL)
        finally:
            gate.touch()
        assert total.result(PATIENCE_SECONDS)[0][0] == 599 * 600


def test_a_series_of_numpy_bytes_is_not_cut_at_a_zero(spark: Any) -> None:
    def digests(batches: Any) -> Any:
        import numpy
        import pandas

        for batch in batches:
            yield pandas.DataFrame(numpy.full((len(batch), 1), b"a\0b"), columns=["digest"]).astype("S3")

    assert spark.range(1).mapInPandas(digests, "digest binary").collect() == [(b"a\0b",)]
