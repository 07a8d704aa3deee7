"""Builds examples/dbt twice, and compares its rows with those that PostgreSQL gives.

To record them, point PGHOST and PGPORT at a PostgreSQL with the user `shoal` and an empty database `shoal`,
and run in tests/: python -m dbt_postgres.test_example
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Callable
from contextlib import ExitStack, closing
from decimal import Decimal
from pathlib import Path

import psycopg2  # type: ignore[import-untyped,unused-ignore]
from harness import Shoal, free_port, is_settled, peer, wait

PROJECT = Path(__file__).parents[2] / "examples" / "dbt"
RECORDED = Path(__file__).with_name("rows_of_postgres.txt")
RELATIONS = ["stations", "reports", "rides", "daily_revenue", "station_ranking", "station_history"]
HOST = os.environ["PGHOST"] if __name__ == "__main__" else "127.0.0.1"


def build(port: int, today: str, scratch: Path, midway: Callable[[], None] = lambda: None) -> None:
    command = ["dbt", "build", "--vars", f"today: {today}", "--target-path", str(scratch), "--log-path", str(scratch)]
    variables = {"PATH": os.environ["PATH"], "DO_NOT_TRACK": "1", "PGHOST": HOST, "PGPORT": str(port)}
    log = ""
    with subprocess.Popen(command, cwd=PROJECT, env=variables, stdout=subprocess.PIPE, text=True) as dbt:
        for line in dbt.stdout or []:
            log += line
            if "START sql incremental model rentals.rides" in line:
                midway()
    assert dbt.returncode == 0, log


def contents(port: int) -> str:
    lines = []
    with closing(psycopg2.connect(host=HOST, port=port, user="shoal", dbname="shoal")) as connection:
        cursor = connection.cursor()
        for name in RELATIONS:
            cursor.execute(f"SELECT * FROM rentals.{name}")
            lines.append(f"# {name}: " + " | ".join(column.name for column in cursor.description))
            # In PostgreSQL each value has its own scale.
            rows = ([f"{it.normalize():f}" if isinstance(it, Decimal) else str(it) for it in row] for row in cursor)
            lines += sorted(" | ".join(row) for row in rows)
    return "\n".join(lines) + "\n\n"


def build_twice(port: int, scratch: Path, midway: Callable[[], None] = lambda: None) -> str:
    build(port, "2026-05-02", scratch)
    first = contents(port)
    build(port, "2026-05-03", scratch, midway)
    return first + contents(port)


def test_the_example_gives_the_rows_of_postgres_while_a_peer_is_killed(tmp_path: Path) -> None:
    owner, first, port = Shoal(tmp_path, {}), f"127.0.0.1:{free_port()}", free_port()
    joining = ["--listen", "127.0.0.1:0", "--join", first]
    places = [["--listen", first, "--new"], joining, [*joining, "--postgres", f"{HOST}:{port}"]]
    with ExitStack() as stack:
        peers = [stack.enter_context(peer(owner, f"peer-{at}", *place)) for at, place in enumerate(places)]
        wait("one mesh", lambda: all(is_settled(it, len(peers)) for it in peers))
        assert build_twice(port, tmp_path / "dbt", peers[0].process.kill) == RECORDED.read_text()
        assert peers[0].process.poll() is not None


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        RECORDED.write_text(build_twice(int(os.environ["PGPORT"]), Path(folder)))
