"""PostgreSQL on loopback with logical replication, passwords and TLS. It can be stopped, and started again."""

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
from harness import Rows, free_port, wait
from postgres.database_server import CERTIFICATE, PASSWORD, SETTINGS
from streams import Streams

#: PostgreSQL does not run as root.
ACCOUNT = "nobody" if os.geteuid() == 0 else None

#: The defaults of the user `app` must change no value.
SETUP = f"""
CREATE USER app REPLICATION PASSWORD '{PASSWORD}'; ALTER DATABASE postgres OWNER TO app;
ALTER USER app SET DateStyle = German; ALTER USER app SET TimeZone = 'Asia/Kolkata';
ALTER USER app SET bytea_output = escape; ALTER USER app SET extra_float_digits = -3
"""


class Postgres:
    def __init__(self, folder: Path) -> None:
        self.folder, self.port = folder, free_port()
        self.url = f"postgres://127.0.0.1:{self.port}/postgres"
        self.address = f"host={folder} port={self.port} user=admin dbname=postgres"
        self.program("initdb data -N -Uadmin -EUTF8 --no-locale --auth-host=scram-sha-256")
        self.program(f"cd data && {CERTIFICATE}")
        self.start()

    def program(self, command: str) -> None:
        subprocess.run(command, shell=True, cwd=self.folder, user=ACCOUNT, check=True, capture_output=True)

    def start(self, *settings: str) -> None:
        command = ["postgres", "-Ddata", "-h127.0.0.1", f"-p{self.port}", f"-k{self.folder}"]
        command += [f"-c{it}" for it in (*SETTINGS, "wal_level=logical", "log_min_messages=fatal", *settings)]
        self.process = subprocess.Popen(command, cwd=self.folder, user=ACCOUNT)
        wait("PostgreSQL", lambda: self.process.poll() or psycopg.pq.PGconn.ping(self.address.encode()) == 0)
        self.admin = self.connect()

    def stop(self, how: signal.Signals = signal.SIGINT) -> None:
        self.admin.close()
        self.process.send_signal(how)
        self.process.wait()

    def connect(self) -> Any:
        return psycopg.connect(self.address, autocommit=True)

    def run(self, statements: str) -> None:
        """Runs statements in one transaction as `app`, the user that Shoal has."""
        self.admin.execute(f"SET LOCAL ROLE app; {statements}")

    def rows(self, query: str) -> Rows:
        return list(self.admin.execute(query))

    def options(self, table: str) -> str:
        return f"connector = 'postgres', url = '{self.url}', table = '{table}'"

    def admit(self, mesh: Streams) -> None:
        mesh.run("credentials", "add", "shop", self.url, "user=app", f"password={PASSWORD}", "sslmode=require")


@contextmanager
def postgres_server() -> Iterator[Postgres]:
    with tempfile.TemporaryDirectory() as folder:
        if ACCOUNT:
            shutil.chown(folder, ACCOUNT)
        server = Postgres(Path(folder))
        try:
            server.admin.execute(SETUP)
            yield server
        finally:
            server.stop(signal.SIGQUIT)
