"""A PostgreSQL server as Shoal meets one in the field: with passwords and TLS."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import harness
import psycopg

PASSWORD = "hush-hush"

CERTIFICATE = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout server.key -out server.crt "
    "-subj /CN=localhost -addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE"
)

#: A transaction that turns synchronous_commit on is committed, and its answer waits for a standby that never comes.
SETTINGS = ["fsync=off", "ssl=on", "synchronous_commit=local", "synchronous_standby_names=nobody"]


@dataclass(frozen=True)
class Database:
    folder: Path
    port: int
    admin: psycopg.Connection[Any]

    @property
    def url(self) -> str:
        return f"postgres://127.0.0.1:{self.port}/postgres"

    def table(self, name: str) -> str:
        """The table as Shoal's SQL names it. Further parameters may follow the name."""
        return f"'{self.url}?table={name}'"

    def run(self, statements: str) -> None:
        """Runs statements as `app`, the user that Shoal has."""
        self.admin.execute(f"SET LOCAL ROLE app; {statements}")

    def rows(self, query: str) -> harness.Rows:
        return list(self.admin.execute(query))

    def sessions(self, condition: str = "true") -> list[int]:
        """The process ids of Shoal's connections."""
        query = f"SELECT pid FROM pg_stat_activity WHERE application_name = 'shoal' AND {condition}"
        return [pid for (pid,) in self.rows(query)]


@contextmanager
def database_server() -> Iterator[Database]:
    # PostgreSQL does not run as root.
    user, port = "nobody" if os.geteuid() == 0 else None, harness.free_port()
    with tempfile.TemporaryDirectory() as folder:
        if user:
            shutil.chown(folder, user)
        initdb = ["initdb", ".", "-N", "-Uadmin", "-EUTF8", "--no-locale", "--auth-host=scram-sha-256"]
        for command in initdb, CERTIFICATE.split():
            subprocess.run(command, cwd=folder, user=user, check=True, capture_output=True)
        command = ["postgres", "-D.", "-h127.0.0.1", f"-p{port}", f"-k{folder}"]
        with subprocess.Popen(command + [f"-c{it}" for it in SETTINGS], cwd=folder, user=user) as server:
            try:
                address = f"host={folder} port={port} user=admin dbname=postgres"
                harness.wait("PostgreSQL", lambda: server.poll() or psycopg.pq.PGconn.ping(address.encode()) == 0)
                with psycopg.connect(address, autocommit=True) as admin:
                    admin.execute(f"CREATE USER app PASSWORD '{PASSWORD}'; ALTER DATABASE postgres OWNER TO app")
                    yield Database(Path(folder), port, admin)
            finally:
                server.send_signal(signal.SIGQUIT)
