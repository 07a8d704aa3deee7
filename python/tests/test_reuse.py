"""Results of functions and programs are reused, and are never stale."""

from __future__ import annotations

import functools
import os
import random
import shlex
import subprocess
import sys
import time
import uuid
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import shoal
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, LocalMesh, wait


@pytest.fixture
def bucket() -> str:
    return f"reuse-{uuid.uuid4().hex[:8]}"


def numbers(start: int, end: int) -> pa.Table:
    return pa.table({"n": range(start, end), "text": [None if n % 7 == 3 else f"row {n}" for n in range(start, end)]})


def stamp(batch: pa.RecordBatch) -> Any:
    """Shows which call has computed each row."""
    assert batch.schema.names == ["n", "text"]
    return {"n": batch["n"], "call": uuid.uuid4().hex}


def mapped(mesh: Any, function: Any, source: Any = None, **options: Any) -> tuple[dict[str, Any], int]:
    answer = mesh.map(function, source, reuse=True, **options)
    return answer.arrow().to_pydict(), answer.reused_rows


def cli(peers: LocalMesh, line: str, code: int = 0) -> subprocess.CompletedProcess[str]:
    words = [command(), *shlex.split(line), "--peer", peers.gateways[0]]
    done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert done.returncode == code, done.stderr
    return done


@pytest.mark.parametrize(("ending", "rows_per_task"), [("csv", None), ("parquet", 20)])
def test_a_grown_folder_costs_its_new_files(
    workers: shoal.Mesh, peers: LocalMesh, bucket: str, ending: str, rows_per_task: int | None, capsys: Any
) -> None:
    workers.put(numbers(13, 60), f"{bucket}/b.{ending}")
    first, reused = mapped(workers, stamp, f"{bucket}/", rows_per_task=rows_per_task)
    assert reused == 0
    workers.put(numbers(0, 13), f"{bucket}/a.{ending}")
    other = shoal.connect(peers.gateways[2], python=sys.executable)
    second, reused = mapped(other, stamp, f"{bucket}/", rows_per_task=rows_per_task)
    assert (second["n"], second["call"][13:], reused) == (list(range(60)), first["call"], 47)
    assert "reused the results of 47 of 60 rows" in capsys.readouterr().err


def test_a_failed_job_goes_on_and_failed_rows_are_tried_again(workers: shoal.Mesh, tmp_path: Path) -> None:
    mended = tmp_path / "mended"

    def fragile(batch: pa.RecordBatch) -> Any:
        if 9_000 in batch["n"].to_pylist() and not mended.exists():
            raise ValueError("not yet")
        return batch

    sql = "SELECT n FROM range(10000) t(n)"
    with pytest.raises(ValueError, match="not yet"):
        mapped(workers, fragile, sql=sql)
    with pytest.warns(UserWarning, match="not kept|raised for 1"):
        rows, reused = mapped(workers, fragile, sql=sql, on_error="skip")
    assert (len(rows["n"]), reused) == (9_999, 8_192)
    mended.touch()
    assert mapped(workers, fragile, sql=sql, on_error="skip") == ({"n": list(range(10_000))}, 8_192)


def test_options_that_may_change_a_result_prevent_its_reuse(workers: shoal.Mesh, bucket: str) -> None:
    options: list[dict[str, Any]] = [{}, {"concurrency": 1}, {"version": f"{bucket}2"}, {"batch_size": 2}]
    reused = [mapped(workers, stamp, numbers(0, 5), **{"version": bucket, **its})[1] for its in options]
    assert reused == [0, 5, 0, 0]
    with pytest.raises(shoal.Error, match="reuse=True"):
        workers.map(stamp, "any/", version="1")


@pytest.mark.slow
def test_the_column_of_errors_is_there_only_if_asked_for(workers: shoal.Mesh, bucket: str) -> None:
    answers = [mapped(workers, stamp, numbers(0, 1), version=bucket, on_error=its)[0] for its in ("null", "raise")]
    assert ["_error" in its for its in answers] == [True, False]


@pytest.mark.slow
def test_a_new_version_does_not_get_the_model_of_a_waiting_process(folder: Path) -> None:
    here, load = shoal.connect(), functools.cache(lambda: (folder / "model").read_text())
    for model in "12":
        (folder / "model").write_text(model)
        assert mapped(here, lambda _: {"by": [load()]}, numbers(0, 1), version=model) == ({"by": [model]}, 0)


def test_saved_portions_are_row_groups_that_a_next_map_reuses(workers: shoal.Mesh, bucket: str) -> None:
    for start, reused in ((20, 0), (7, 13)):
        workers.put(numbers(start, start + 13), f"{bucket}/in/{start:02}.parquet")
        first = workers.map(lambda batch: batch, f"{bucket}/in/", rows_per_task=100, reuse=True)
        (file,) = first.save(f"{bucket}/out/", overwrite=True)
        assert pq.read_table(pa.BufferReader(workers.get(file.name))).to_pydict() == numbers(start, 33).to_pydict()
        assert (first.reused_rows, mapped(workers, stamp, f"{bucket}/out/")[1]) == (reused, reused)
    assert workers.sql(f"SELECT text FROM '{bucket}/out/' WHERE n = 25").arrow().to_pydict() == {"text": ["row 25"]}


@pytest.mark.slow
@pytest.mark.parametrize("function", [lambda _: None, lambda batch: batch.slice(0, 0)])
def test_no_rows_are_saved_as_without_reuse(folder: Path, function: Any) -> None:
    here, saved = shoal.connect(), []
    for reuse in (False, True, True):
        here.map(function, numbers(0, 3), reuse=reuse).save("out/", overwrite=True)
        saved.append(pq.read_table(folder / "out/part-00000.parquet"))
    assert saved[0] == saved[1] == saved[2]


def test_neither_a_failure_before_a_pipe_nor_the_output_of_an_edited_file_is_reused(
    peers: LocalMesh, folder: Path
) -> None:
    (folder / "list").write_text("1\n")
    (folder / "tool").write_text("echo broken >&2; exit 1")
    run = f"run --each list --map 'echo >> {folder}/runs; sh {folder}/tool {{}} | cat' --reuse"
    assert "exit code 1" in cli(peers, run, code=1).stderr
    (folder / "runs").write_text("")
    for word, runs in (("repaired", 1), ("repaired", 1), ("edited", 2)):
        (folder / "tool").write_text(f"echo {word}")
        assert (cli(peers, run).stdout, (folder / "runs").read_text()) == (f"{word}\n", "\n" * runs)


def test_results_expire_unless_they_are_used(folder: Path) -> None:
    def is_reused_after(days: int, lines: str) -> bool:
        for file in folder.glob(".shoal-results/*"):
            os.utime(file, (time.time(), file.stat().st_mtime - days * 86_400))
        words = [command(), "run", "--local", "--each", "-", "--map", "echo {}", "--reuse"]
        done = subprocess.run(words, input=lines, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=True)
        return "1 of 1" in done.stderr

    runs = [(0, "a\nb"), (30, "a"), (30, "a"), (33, "a")]
    assert [is_reused_after(*run) for run in runs] == [False, True, True, False]
    assert len(list(folder.glob(".shoal-results/*"))) == 1


def test_rows_are_divided_among_tasks_in_order(workers: shoal.Mesh, bucket: str) -> None:
    workers.put(numbers(0, 70), f"{bucket}/in/a.parquet")
    workers.put(numbers(70, 100), f"{bucket}/in/b.parquet")
    files = workers.map(stamp, f"{bucket}/in/", rows_per_task=40).save(f"{bucket}/out/")
    saved = [workers.sql(f"SELECT n FROM '{its.name}'").arrow()["n"].to_pylist() for its in files]
    assert saved == [list(range(40)), list(range(40, 80)), list(range(80, 100))]


def test_portions_with_other_columns_are_saved_together(workers: shoal.Mesh, bucket: str) -> None:
    def uneven(batch: pa.RecordBatch) -> Any:
        return {"n": batch["n"], "late": "yes" if batch["n"][0].as_py() else None}

    for reused in (0, 9_000):
        answer = workers.map(uneven, sql="SELECT n FROM range(9000) t(n)", reuse=True, version=bucket)
        answer.save(f"{bucket}/", overwrite=True)
        counts = workers.sql(f"SELECT count(*) AS n, count(late) AS late FROM '{bucket}/'").arrow().to_pylist()
        assert (counts, answer.reused_rows) == ([{"n": 9_000, "late": 808}], reused)


def test_programs_are_reused_until_a_file_changes_or_a_purge(
    workers: shoal.Mesh, peers: LocalMesh, bucket: str, folder: Path
) -> None:
    def check(output: str, reused: str) -> None:
        done = cli(peers, f"run --input {bucket}/ --map 'cat - extra' -f extra --reduce uniq --reducers 1 --reuse")
        assert done.stdout.split() == list(output)
        assert f"reused the results of {reused} processes" in done.stderr

    for name, line in {"a": "a", "b": "b", "extra": "x"}.items():
        (folder / name).write_text(f"{line}\n")
    workers.put(folder / "b", f"{bucket}/b.txt")
    check("bx", "0 of 2")
    check("bx", "2 of 2")
    workers.put(folder / "a", f"{bucket}/a.txt")
    check("abx", "1 of 3")
    (folder / "extra").write_text("y\n")
    check("aby", "0 of 3")
    workers.put(folder / "a", f"{bucket}-other/a.txt")
    cli(peers, f"rm --purge {bucket}-other/a.txt")
    check("aby", "3 of 3")
    cli(peers, f"rm --purge {bucket}/a.txt")
    check("by", "0 of 2")


def test_only_failed_processes_run_again(workers: shoal.Mesh, peers: LocalMesh, bucket: str, folder: Path) -> None:
    (folder / "list").write_text("1\n2\n")
    (folder / "1").write_text("one" * 1_000_000)
    run = f"run --each list --map 'cat {folder}/{{}} >copy' --collect . --keep-going --reuse --output {bucket}"
    cli(peers, f"{run}/first", code=1)
    (folder / "1").unlink()
    (folder / "2").write_text("two")
    assert "of 1 of 2 processes" in cli(peers, f"{run}/second").stderr
    assert [workers.get(f"{bucket}/second/{line}/copy") for line in (1, 2)] == [b"one" * 1_000_000, b"two"]


def test_without_a_mesh_results_are_files_and_a_damaged_one_is_not_used(folder: Path) -> None:
    (folder / "a.csv").write_text("n,text\n1,a\n")
    here = shoal.connect()
    first, _ = mapped(here, stamp, "a.csv")
    assert mapped(here, stamp, "a.csv") == (first, 1)
    (kept,) = (folder / ".shoal-results").iterdir()
    kept.write_bytes(kept.read_bytes()[:-40])
    assert mapped(here, stamp, "a.csv")[1] == 0


@pytest.mark.slow
def test_another_version_of_a_peers_package_prevents_reuse(peers: LocalMesh, folder: Path, bucket: str) -> None:
    python = folder / "python"
    python.write_text(f'#!/bin/sh\nPYTHONPATH={folder} exec {sys.executable} "$@"\n')
    python.chmod(0o755)
    mesh, package = shoal.connect(peers.gateways[0], python=str(python)), folder / "model-1.dist-info"
    package.mkdir()
    assert [mapped(mesh, stamp, numbers(0, 5), version=bucket)[1] for _ in range(2)] == [0, 5]
    package = package.rename(folder / "model-2.dist-info")
    assert mapped(mesh, stamp, numbers(0, 5), version=bucket)[1] == 0
    # As `pip install .` leaves it.
    (package / "direct_url.json").write_text("{}")
    for code, script, reused in (("a", "a", 0), ("a", "b", 5), ("b", "b", 0)):
        (package / "RECORD").write_text(f"model.py,sha256={code},1\n../bin/model,sha256={script},1\n")
        assert mapped(mesh, stamp, numbers(0, 5), version=bucket)[1] == reused


def test_an_edit_to_a_peers_module_prevents_reuse(peers: LocalMesh, folder: Path, bucket: str) -> None:
    python = folder / "python"
    python.write_text(f'#!/bin/sh\nPYTHONPATH={folder} exec {sys.executable} "$@"\n')
    python.chmod(0o755)
    mesh, seen = shoal.connect(peers.gateways[0], python=str(python)), []
    for gain in (1, 1, 300):
        (folder / "optics.py").write_text(f"GAIN = {gain}")
        seen.append(mapped(mesh, lambda _: {"gain": __import__("optics").GAIN}, numbers(0, 1), version=bucket))
    assert seen == [({"gain": [1]}, 0), ({"gain": [1]}, 1), ({"gain": [300]}, 0)]


@pytest.mark.slow
def test_results_beyond_the_budget_are_removed(folder: Path) -> None:
    mesh = LocalMesh(1, "--allow-exec")

    def is_reused(version: str) -> bool:
        return "1 of 1" in cli(mesh, f"run --each list --map 'echo {{}}' --reuse --reuse-version {version}").stderr

    try:
        (folder / "list").write_text("1\n")
        cli(mesh, "bucket set _shoal-results --quota 32KiB")
        assert [is_reused(its) for its in "abacc"] == [False, False, True, False, True]
        wait("the removal of the oldest result", lambda: not is_reused("a"))
        run = "run --each list --map 'echo {}' --reuse --reuse-version "
        wait("a warning", lambda: "exceed their budget" in cli(mesh, run + uuid.uuid4().hex).stderr)
        assert [is_reused("d"), is_reused("d")] == [False, True]
        cli(mesh, "bucket set _shoal-results --quota 1B")
        assert not is_reused("d")
    finally:
        mesh.end()


@pytest.mark.slow
@pytest.mark.parametrize("rows_per_task", [None, 16])
def test_random_changes_cost_their_rows_and_give_no_stale_one(
    workers: shoal.Mesh, bucket: str, rows_per_task: int | None
) -> None:
    draw, files, seen = random.Random(1), dict[int, range](), set[tuple[int, int]]()
    for step in range(25):
        file, factor = draw.randrange(6), draw.choice([2, 3])
        files[file] = range(100 * step, 100 * step + draw.randrange(2, 60))
        workers.put(numbers(files[file].start, files[file].stop), f"{bucket}/{file}.parquet")

        def scale(batch: pa.RecordBatch, factor: int = factor) -> Any:
            return {"n": [n * factor for n in batch["n"].to_pylist()]}

        given = [(n, factor) for its in sorted(files) for n in files[its] if n % 5]
        sql = f"SELECT *, n % 3 = 0 AS flag, [text] AS texts FROM '{bucket}/' WHERE n % 5 > 0"
        expected = {"n": [n * factor for n, _ in given]}, len(seen.intersection(given))
        assert mapped(workers, scale, sql=sql, rows_per_task=rows_per_task) == expected, step
        seen.update(given)
