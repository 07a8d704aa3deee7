"""The command `shoal`, and other programs beside it."""

from __future__ import annotations

import os
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pyarrow.ipc

from .processes import PATIENCE_SECONDS

Rows = list[tuple[Any, ...]]


def rows_of(table: pyarrow.Table) -> Rows:
    return list(zip(*(column.to_pylist() for column in table.columns)))


@dataclass(frozen=True)
class Shoal:
    """Runs commands in a home of their own, with no variables but these."""

    home: Path
    environment: dict[str, str]
    binary: str = field(default_factory=lambda: os.environ["SHOAL"], kw_only=True)

    def given(self, **variables: str) -> Shoal:
        return replace(self, environment=self.environment | variables)

    def without(self, *names: str) -> Shoal:
        return replace(self, environment={k: v for k, v in self.environment.items() if k not in names})

    @property
    def variables(self) -> dict[str, str]:
        # Tests repeat queries to see them computed again, as after a death.
        return {"PATH": os.environ["PATH"], "HOME": str(self.home), "SHOAL_ANSWER_CACHE": "0", **self.environment}

    def attempt_program(self, *command: str | Path, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            command,
            env=self.variables,
            cwd=self.home,
            input=stdin,
            capture_output=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def run_program(self, *command: str | Path, stdin: bytes = b"") -> bytes:
        """What a program prints. It must succeed."""
        done = self.attempt_program(*command, stdin=stdin)
        assert done.returncode == 0, f"{' '.join(map(str, command))}\n{done.stderr.decode()[-4000:]}"
        return done.stdout

    def attempt(self, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return self.attempt_program(self.binary, *args, stdin=stdin)

    def output(self, *args: str, stdin: bytes = b"") -> bytes:
        return self.run_program(self.binary, *args, stdin=stdin)

    def run(self, *args: str, stdin: bytes = b"") -> str:
        """What a command prints. It must succeed."""
        return self.output(*args, stdin=stdin).decode()

    def sql(self, statements: str) -> str:
        return self.run("sql", "--format", "csv", statements)

    def rows(self, query: str) -> Rows:
        return rows_of(pyarrow.ipc.open_stream(self.output("sql", "--format", "arrow", query)).read_all())

    def error(self, query: str) -> str:
        """The message of a query that must fail as a request does, with exit code 1."""
        done = self.attempt("sql", "--format", "csv", query)
        assert done.returncode == 1, f"{query}\nexit code {done.returncode}: {done.stdout!r}\n{done.stderr.decode()}"
        return done.stderr.decode()
