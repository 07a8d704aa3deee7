"""The ETL jobs of `examples/spark` print what Apache Spark prints, while a peer dies."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from harness import PATIENCE_SECONDS
from server import Server, dev

EXAMPLES = Path(__file__).parents[2] / "examples" / "spark"


def kill_during_a_job(mesh: Server, name: str) -> None:
    """Stops a peer, so that the next job waits for it, and then kills it."""
    members = json.loads(mesh.run("status", "--json"))["members"]
    pid = next(int(member["pid"]) for member in members if member["name"] == name)
    os.kill(pid, signal.SIGSTOP)
    # This lets the job reach the stopped peer. The test holds whenever the kill comes.
    time.sleep(1.5)
    os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize(("runner", "program"), [(sys.executable, "etl.py"), (str(EXAMPLES / "java.sh"), "Etl.java")])
def test_an_etl_job_gives_sparks_answers_while_a_peer_is_killed(runner: str, program: str, tmp_path: Path) -> None:
    with dev(tmp_path) as mesh, (tmp_path / "errors").open("w") as errors:
        variables = mesh.variables | {
            "SPARK_JARS": os.environ["SPARK_JARS"],
            "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1",
        }
        command = [runner, str(EXAMPLES / program), "lake"]
        with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, stderr=errors, text=True) as job:
            assert job.stdout
            # The raw files are stored by then, and all other work is still to come.
            printed = job.stdout.readline()
            kill_during_a_job(mesh, "peer-3")
            assert job.poll() is None, (tmp_path / "errors").read_text()[-4000:]
            printed += job.stdout.read()
            assert job.wait(PATIENCE_SECONDS) == 0, (tmp_path / "errors").read_text()[-4000:]
        assert printed == (EXAMPLES / f"{program}.out").read_text()
        table = "shop.fares" if program == "etl.py" else "shop.sales"
        assert int(mesh.run("sql", "--format", "csv", f"SELECT count(*) FROM {table}").split()[-1]) > 0
