"""Where no peer runs: the program's own folder."""

from __future__ import annotations

import gc
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pandas
import pytest

import shoal
from shoal._transport.process import engine

from .conftest import run_python, wait


def test_without_a_peer_the_folder_answers_and_it_says_so(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    mesh = shoal.connect()
    assert str(folder) in capsys.readouterr().err
    frame = pandas.DataFrame({"city": ["Oslo", "Rome"], "fare": [12.5, 7.0]})
    for name in ["trips/a.parquet", "trips/a.csv", "trips/a.arrow"]:
        assert mesh.put(frame, name).name == name
        assert mesh.sql(f"SELECT sum(fare) FROM '{name}'").rows() == [(19.5,)]
    assert [found.name for found in mesh.ls("trips/")] == ["trips/a.arrow", "trips/a.csv", "trips/a.parquet"]
    mesh.put("trips/a.csv", "copies/")
    assert mesh.get("copies/a.csv") == (folder / "trips/a.csv").read_bytes()
    mesh.rm("copies/a.csv")
    assert mesh.ls("copies/") == []
    assert mesh.jobs()[0].state == "done"
    with pytest.raises(shoal.Error, match="no file"):
        mesh.rm("copies/a.csv")


def test_paths_begin_where_the_program_is_now(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ["one", "two"]:
        (folder / name).mkdir()
        (folder / name / "t.csv").write_text(f"name\n{name}\n")
    answers = []
    for name in ["one", "two", "one"]:
        monkeypatch.chdir(folder / name)
        answers.append(shoal.sql("SELECT name FROM 't.csv'"))
        assert [batch["name"].to_pylist() for batch in answers[-1].batches()] == [[name]]
    # For more, a query runs again, where it ran before.
    assert answers[1].rows() == [("two",)]


def unpack(source: Path, target: Path) -> None:
    """Overwrites files in place, as from an archive that gives them all one time."""
    shutil.copytree(source, target, dirs_exist_ok=True)
    for path in target.rglob("*"):
        os.utime(path, (1e9, 1e9))


@pytest.mark.parametrize("name", ["t.parquet", "t.csv", "t.arrow"])
def test_a_file_that_is_replaced_with_its_size_and_time_gives_its_new_rows(folder: Path, name: str) -> None:
    sizes = set()
    for value in [1, 2]:
        sizes.add(shoal.connect().put(pandas.DataFrame({"x": [value] * 1000}), f"v{value}/{name}").bytes)
        unpack(folder / f"v{value}", folder / "now")
        for _ in range(3):
            assert shoal.sql(f"SELECT sum(x) FROM 'now/{name}'").rows() == [(1000 * value,)]
    assert len(sizes) == 1


def test_a_table_that_is_replaced_with_its_sizes_and_times_gives_its_new_rows(folder: Path) -> None:
    for value in [1, 2]:
        shoal.sql(f"CREATE TABLE 'v{value}/' AS SELECT {value} AS x").rows()
        shoal.sql(f"INSERT INTO 'v{value}/' VALUES ({value})").rows()
        for entry in folder.glob(f"v{value}/_delta_log/*.json"):
            entry.write_text(entry.read_text().rjust(10_000))
        unpack(folder / f"v{value}", folder / "t")
        assert shoal.sql("SELECT sum(x) FROM 't/'").rows() == [(2 * value,)]
        assert shoal.sql("SELECT sum(x) FROM 't/' VERSION AS OF 0").rows() == [(value,)]


def test_a_process_that_was_killed_is_started_again(folder: Path) -> None:
    assert shoal.sql("SELECT 1").rows() == [(1,)]
    process = engine(str(folder)).process
    process.kill()
    process.wait()
    assert shoal.sql("SELECT 2").rows() == [(2,)]


def test_a_process_for_another_folder_ends_once_its_answers_are_read(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (folder / "other").mkdir()
    answer = shoal.sql("SELECT 1 AS n")
    process = engine(str(folder)).process
    monkeypatch.chdir(folder / "other")
    assert shoal.sql("SELECT 2").rows() == [(2,)]
    assert process.poll() is None
    assert answer.rows() == [(1,)]
    del answer
    gc.collect()
    wait("the process to end", lambda: process.poll() is not None)


def test_the_process_and_its_files_go_with_the_program(folder: Path) -> None:
    program = run_python(
        "import shoal, os, time\n"
        "from shoal._transport.process import engine\n"
        "shoal.sql('SELECT 1')\n"
        "found = engine(os.getcwd())\n"
        "print(found.scratch, found.process.pid, flush=True)\n"
        "time.sleep(600)"
    )
    assert program.stdout is not None
    scratch, pid = program.stdout.readline().split()
    assert Path(scratch).exists()
    assert Path(scratch).stat().st_mode & 0o077 == 0, "only this user may ask"
    program.kill()
    program.communicate()
    wait("the process to end", lambda: not Path(scratch).exists() and not _runs(int(pid)))


def test_ctrl_c_ends_a_query_and_the_next_one_is_answered(folder: Path) -> None:
    program = run_python(
        "import shoal, threading, time\n"
        "endless = 'SELECT count(*) FROM generate_series(1, 1000000) a JOIN generate_series(1, 1000000) b'\n"
        "def tell():\n"
        "    while not shoal.Folder().jobs():\n"
        "        time.sleep(0.05)\n"
        "    print('running', flush=True)\n"
        "threading.Thread(target=tell).start()\n"
        "try:\n"
        "    shoal.sql(endless + ' ON a.value < b.value')\n"
        "except KeyboardInterrupt:\n"
        "    jobs = shoal.Folder().jobs()\n"
        "    while jobs[0].state != 'cancelled':\n"
        "        jobs = shoal.Folder().jobs()\n"
        "    print(shoal.sql('SELECT 7').rows())"
    )
    assert program.stdout is not None
    program.stdout.readline()
    with pytest.raises(subprocess.TimeoutExpired):
        program.wait(1)
    program.send_signal(signal.SIGINT)
    output, stderr = program.communicate(timeout=60)
    assert output == "[(7,)]\n", stderr


def test_the_command_runs_as_a_module() -> None:
    said = subprocess.run(
        [sys.executable, "-m", "shoal", "sql", "SELECT 7 AS n", "--format", "csv"], check=True, capture_output=True
    )
    assert said.stdout == b"n\n7\n"


def test_a_command_that_is_none_is_told(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOAL", "/no/such/command")
    with pytest.raises(shoal.Error, match="/no/such/command"):
        shoal.sql("SELECT 1")
    monkeypatch.setenv("SHOAL", "/bin/false")
    with pytest.raises(shoal.Error, match="does not start"):
        shoal.sql("SELECT 1")


def _runs(pid: int) -> bool:
    stat = Path(f"/proc/{pid}/stat")
    return stat.exists() and stat.read_text().rsplit(")", 1)[1].split()[0] != "Z"
