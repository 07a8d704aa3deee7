"""A verified job names the peer that differs, and no peer where none does."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, wait
from .secure_mesh import Peer, attempt, start_mesh

pytestmark = pytest.mark.filterwarnings("ignore:verify. all peers are on one machine", "error:verify. peer")

EXEC = ("--allow-exec", "--local-access", "owner")
ITEMS = "".join(f"{n}\n" for n in range(1, 7))
#: Rows in three partitions.
ROWS = "({}) AS t".format(" UNION ALL ".join(f"SELECT * FROM 'v/{n}.parquet'" for n in range(3)))


@pytest.fixture(scope="module")
def trio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Peer]]:
    with start_mesh(tmp_path_factory.mktemp("verify"), ["127.0.0.1"] * 3, *EXEC) as peers:
        for n in range(3):
            ids = range(n * 1000, (n + 1) * 1000)
            rows = {"id": ids, "k": [i % 7 for i in ids], "x": [i / 7 for i in ids], "s": [f"s{i % 97}" for i in ids]}
            # Queries over less than 4 MiB are not shuffled.
            padding = [os.urandom(1500) for _ in ids]
            connect(peers[0]).put(pa.table({**rows, "padding": padding}), f"v/{n}.parquet")
        yield peers


def connect(peer: Peer) -> shoal.Mesh:
    mesh = shoal.connect(peer.gateway, python=sys.executable)
    assert isinstance(mesh, shoal.Mesh)
    return mesh


def verified(peer: Peer, command: str, *args: str, stdin: str = ITEMS) -> subprocess.CompletedProcess[str]:
    return attempt(command, "--verify", *args, stdin=stdin, SHOAL_DIR=str(peer.folder))


def wrong_on(peer: Peer) -> str:
    """A program that prints its item, except on that peer."""
    return f'case "$PWD" in */{peer.folder.name}/*) echo wrong;; *) echo {{}};; esac'


def outvoted(text: str) -> list[str]:
    return re.findall(r"verify: peer (\S+) \(\w+\) differs", text)


def counters_of(mesh: shoal.Mesh, answer: shoal.Answer) -> dict[str, int]:
    answer.arrow()
    assert answer.job is not None
    return dict(mesh.job(answer.job["id"]).report()["counters"]["verified"])


@pytest.mark.parametrize(
    "query",
    [
        f"SELECT k, sum(x), median(x), stddev(x), count(DISTINCT s), sum(DISTINCT id) FROM {ROWS} GROUP BY k",
        f"SELECT count(DISTINCT x), count(DISTINCT s), approx_distinct(s), approx_median(x) FROM {ROWS}",
        f"SELECT k, count(DISTINCT (id, s)), count(DISTINCT [x]) FROM {ROWS} GROUP BY k",
        f"SELECT t.s, sum(u.x) FROM {ROWS} JOIN 'v/*.parquet' AS u ON t.id = u.k GROUP BY t.s",
        f"SELECT id, rank() OVER (PARTITION BY k ORDER BY s) FROM {ROWS} ORDER BY s, id LIMIT 50",
        f"SELECT id, [k, id], struct(s, x), map([s], [k]) FROM {ROWS} ORDER BY x DESC",
        f"SELECT count(*) FROM {ROWS} WHERE x > (SELECT avg(x) FROM 'v/*.parquet')",
        "WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r WHERE n < 9) SELECT * FROM r",
    ],
)
def test_sound_peers_agree_on_the_usual_answer(trio: list[Peer], query: str) -> None:
    mesh = connect(trio[0])
    usual, answer = mesh.sql(query).rows(), mesh.sql(query, verify=True)
    assert answer.rows() == usual
    assert counters_of(mesh, answer).keys() == {"tasks"}


def test_random_values_and_the_time_raise_no_alarm(trio: list[Peer]) -> None:
    done = verified(trio[1], "sql", "--stats", f"SELECT uuid(), now(), random() AS r FROM {ROWS} ORDER BY r LIMIT 3")
    assert done.returncode == 0 and "all peers are on one machine" in done.stderr, done.stderr
    (tasks,) = re.findall(r"^tasks +(\d+)$", done.stderr, re.MULTILINE)
    assert int(tasks) > 1 and f"verified     tasks: {tasks}\n" in done.stderr


def test_the_rows_of_a_write_are_verified_and_stored_once(trio: list[Peer]) -> None:
    mesh = connect(trio[0])
    for statement in [
        f"CREATE TABLE w.t PARTITIONED BY (k) AS SELECT id, k, random() AS r FROM {ROWS}",
        "INSERT INTO w.t VALUES (-1, 0, random())",
        "UPDATE w.t SET r = 2 + random() WHERE id < 9",
        "DELETE FROM w.t WHERE id >= 2000",
    ]:
        assert counters_of(mesh, mesh.sql(statement, verify=True)).keys() == {"tasks", "tasks run once"}
    recursive = "WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r WHERE n < 9) SELECT n, n, n FROM r"
    with pytest.raises(shoal.Error, match=r"^this write cannot be verified"):
        mesh.sql(f"INSERT INTO w.t {recursive}", verify=True)
    assert mesh.sql("SELECT count(*), count(*) FILTER (WHERE r >= 2) FROM w.t").rows() == [(2001, 10)]


@pytest.mark.parametrize("faulty", range(3))
def test_the_peer_whose_program_differs_is_named(trio: list[Peer], faulty: int) -> None:
    done = verified(trio[0], "run", "--each", "-", wrong_on(trio[faulty]))
    assert (done.returncode, done.stdout, outvoted(done.stderr)) == (0, ITEMS, [trio[faulty].folder.name]), done.stderr


@pytest.mark.parametrize("options", [(), ("--keep-going",), ("--reduce", "cat")])
def test_only_the_majoritys_output_is_stored(trio: list[Peer], options: tuple[str, ...]) -> None:
    folder = f"out/{len(options)}/"
    done = verified(trio[0], "run", "--each", "-", "--output", folder, *options, "--map", wrong_on(trio[1]))
    assert (done.returncode, outvoted(done.stderr)) == (0, ["peer-2"]), done.stderr
    assert trio[0].run("run", "--input", folder, "cat") == ITEMS.strip()


def test_a_program_that_never_agrees_stores_nothing(trio: list[Peer]) -> None:
    done = verified(trio[0], "run", "--each", "-", "--output", "out/none/", "echo {} $PWD", stdin="1\n")
    assert done.returncode != 0 and "all differ" in done.stderr, done.stderr
    assert not connect(trio[0]).ls("out/none/")


def test_it_does_not_matter_how_output_comes_through_the_pipe(trio: list[Peer]) -> None:
    program = "seq 400000 | dd bs=$((1000 + $$ % 3000)) && echo {}"
    done = verified(trio[0], "run", "--each", "-", program, stdin="1\n")
    assert (done.returncode, done.stdout.count("\n"), outvoted(done.stderr)) == (0, 400001, []), done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("is_saved", [False, True])
def test_python_warns_of_the_peer_whose_function_differs(trio: list[Peer], is_saved: bool) -> None:
    def shifted(batch: pa.RecordBatch) -> Any:
        print(os.getpid())
        return batch.select(["id"]).slice(int("/peer-3/" in os.getcwd()))

    mesh = connect(trio[0])
    rows = mesh.map(shifted, sql=f"SELECT * FROM {ROWS}", verify=True)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        if is_saved:
            rows.save("out/rows/")
        table = (mesh.sql("SELECT * FROM 'out/rows/'") if is_saved else rows).arrow()
    assert sorted(table["id"].to_pylist()) == list(range(3000))
    assert outvoted("\n".join(str(its.message) for its in caught)) == ["peer-3"]


@pytest.mark.parametrize("odd", [("at", "ms"), pytest.param(("time", "s"), marks=pytest.mark.slow)])
def test_equal_bits_under_another_name_or_type_differ(trio: list[Peer], odd: tuple[str, str]) -> None:
    def times(batch: pa.RecordBatch) -> Any:
        print(os.getpid())
        name, unit = odd if "/peer-3/" in os.getcwd() else ("at", "s")
        return {name: batch["id"].cast(pa.timestamp(unit))}

    with pytest.warns(RuntimeWarning) as caught:
        table = connect(trio[0]).map(times, sql=f"SELECT * FROM {ROWS}", verify=True, on_error="skip").arrow()
    assert table.schema == pa.schema({"at": pa.timestamp("s")})
    assert outvoted("\n".join(str(its.message) for its in caught)) == ["peer-3"]


def test_a_repeated_request_is_verified_or_refused(trio: list[Peer]) -> None:
    mesh, insert = connect(trio[0]), "INSERT INTO w.once VALUES (1)"
    mesh.sql("CREATE TABLE w.once (n INT)")
    mesh.sql(insert, request_id="plain")
    with pytest.raises(shoal.Error, match="is not verified"):
        mesh.sql(insert, request_id="plain", verify=True)
    for verify in (True, True, False):
        mesh.sql(insert, request_id="checked", verify=verify)
    assert mesh.sql("SELECT count(*) FROM w.once").rows() == [(2,)]


def test_the_peer_on_which_a_program_fails_is_named(trio: list[Peer]) -> None:
    program = 'case "$PWD" in */peer-2/*) exit 3;; *) : {};; esac'
    done = verified(trio[0], "run", "--each", "-", program)
    assert done.returncode == 1 and "failed on peer-2" in done.stderr, done.stderr
    done = verified(trio[0], "run", "--each", "-", "--keep-going", "--map", program, "--reduce", "cat")
    assert (done.returncode, outvoted(done.stderr)) == (0, ["peer-2"]), done.stderr


def test_a_detached_script_tells_the_findings_of_its_statements(trio: list[Peer]) -> None:
    script = "CREATE TABLE w.script AS SELECT 1 AS n; INSERT INTO w.script VALUES (2)"
    job = connect(trio[0]).sql(script, detach=True, verify=True)
    with pytest.warns(RuntimeWarning, match="one machine"):
        job.wait(PATIENCE_SECONDS)
    assert job.report()["counters"]["verified"]["tasks"] == 2
    assert "one machine" in attempt("job", "result", job.id, SHOAL_DIR=str(trio[1].folder)).stderr


def test_one_process_cannot_verify(tmp_path: Path) -> None:
    done = attempt("sql", "--local", "--verify", "SELECT sum(value) FROM range(9)", SHOAL_DIR=str(tmp_path))
    assert done.returncode != 0 and "verify needs a second peer" in done.stderr, done.stderr


@pytest.mark.slow
def test_two_peers_that_differ_fail_the_job(tmp_path: Path) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"] * 2, *EXEC) as peers:
        done = verified(peers[0], "run", "--each", "-", wrong_on(peers[1]))
    assert done.returncode != 0 and not done.stdout
    assert all(word in done.stderr for word in ("peer-1", "peer-2", "no third machine")), done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("killed", [0, 2])
def test_a_death_lets_no_wrong_output_through(tmp_path: Path, killed: int) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"] * 4, *EXEC) as peers:
        begun = tmp_path / "begun"
        begun.touch()
        program = f"echo >> {begun}; sleep 1; {wrong_on(peers[1])}"
        done = verified(peers[0], "run", "--detach", "--each", "-", "--output", "out/all/", program)
        wait("a second run", lambda: len(begun.read_text()) > 7)
        peers[killed].kill()
        job = connect(peers[3]).job(done.stdout.strip())
        job.wait(PATIENCE_SECONDS)
        assert peers[3].run("run", "--input", "out/all/", "cat") == ITEMS.strip()
        assert outvoted(peers[3].run("job", "logs", job.id)) == ["peer-2"]
