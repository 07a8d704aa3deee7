"""The two servers that the suite compares: a mesh, and PostgreSQL. Both have the user and database `shoal`."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
from harness import Shoal, dev, free_port, wait


class Server(Shoal):
    """Runs programs with PGHOST, PGPORT, PGUSER and PGDATABASE."""

    @property
    def url(self) -> str:
        return "postgresql://{PGUSER}@{PGHOST}:{PGPORT}/{PGDATABASE}".format(**self.environment)

    def connect(self, **options: Any) -> Any:
        """A connection of psycopg, by default with autocommit."""
        return psycopg.connect(self.url, **{"autocommit": True, **options})

    def psql(self, script: str, *options: str) -> str:
        return self.run_program("psql", "-X", "-v", "ON_ERROR_STOP=1", *options, stdin=script.encode()).decode()


@contextmanager
def mesh_of(home: Path, peers: int) -> Iterator[Server]:
    with dev(Shoal(home, {}), peers, "--postgres") as variables:
        yield Server(home, variables)


@contextmanager
def postgresql(home: Path) -> Iterator[Server]:
    port, user = str(free_port()), "nobody" if os.geteuid() == 0 else None
    server = Server(home, {"PGHOST": "127.0.0.1", "PGPORT": port, "PGUSER": "shoal", "PGDATABASE": "shoal"})
    with tempfile.TemporaryDirectory() as data, (home / "log").open("w") as log:
        if user:
            shutil.chown(data, user)
        how: dict[str, Any] = {"user": user, "cwd": data, "stdout": log, "stderr": log}
        subprocess.run(["initdb", "--no-sync", "--no-locale", "-EUTF8", "-Ushoal", "-Atrust", data], check=True, **how)
        command = ["postgres", "-D", data, "-k", "", "-h", "127.0.0.1", "-p", port, "-F", "--timezone=UTC"]
        with subprocess.Popen(command, **how) as process:
            try:
                wait("PostgreSQL", lambda: process.poll() or server.attempt_program("pg_isready").returncode == 0)
                server.run_program("createdb")
                yield server
            finally:
                process.send_signal(signal.SIGQUIT)
