"""The binary that `SHOAL` names: as a command, and as the peers of a mesh."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pyarrow.ipc
from servers import PATIENCE_SECONDS, free_port, wait

Rows = list[tuple[Any, ...]]


def rows_of(table: pyarrow.Table) -> Rows:
    return list(zip(*(column.to_pylist() for column in table.columns)))


@dataclass(frozen=True)
class Shoal:
    """Runs commands in a home of their own, with no variables but these."""

    home: Path
    environment: dict[str, str]

    def given(self, **variables: str) -> Shoal:
        return replace(self, environment=self.environment | variables)

    def without(self, *names: str) -> Shoal:
        return replace(self, environment={k: v for k, v in self.environment.items() if k not in names})

    def variables(self) -> dict[str, str]:
        return {"PATH": os.environ["PATH"], "HOME": str(self.home), **self.environment}

    def attempt(self, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            [os.environ["SHOAL"], *args],
            env=self.variables(),
            cwd=self.home,
            input=stdin,
            capture_output=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def output(self, *args: str, stdin: bytes = b"") -> bytes:
        done = self.attempt(*args, stdin=stdin)
        assert done.returncode == 0, f"shoal {' '.join(args)}\n{done.stderr.decode()}"
        return done.stdout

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


@dataclass(frozen=True)
class Peer:
    process: subprocess.Popen[bytes]
    folder: Path
    #: Runs commands that ask this peer. They have no credentials themselves.
    shoal: Shoal

    def log(self) -> str:
        return (self.folder / "output").read_text()


@contextmanager
def peers(owner: Shoal, count: int, *options: str) -> Iterator[list[Peer]]:
    """A mesh whose peers have the owner's variables."""
    first = f"127.0.0.1:{free_port()}"
    with ExitStack() as stack:
        started = []
        for number in range(count):
            place = ["--listen", "127.0.0.1:0", "--join", first] if number else ["--listen", first, "--new"]
            started.append(stack.enter_context(peer(owner, f"peer-{number}", *place, *options)))
        wait("one mesh", lambda: all(is_settled(it, count) for it in started))
        yield started


@contextmanager
def peer(owner: Shoal, name: str, *options: str) -> Iterator[Peer]:
    folder, gateway = owner.home / name, f"127.0.0.1:{free_port()}"
    folder.mkdir(exist_ok=True)
    command = [os.environ["SHOAL"], "up", "--dir", str(folder / "data"), "--name", name, "--zone", name, "--no-mdns"]
    command += ["--gateway", gateway, "--slots", "2", "--memory", "2GiB", *options]
    variables = owner.given(SHOAL_SECRET="the mesh of the tests of remote data").variables()
    with (folder / "output").open("w") as out:
        process = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
    try:
        started = Peer(process, folder, Shoal(folder, {"SHOAL_PEER": gateway}))
        wait(f"the start of {name}", lambda: status(started))
        yield started
    finally:
        process.kill()
        process.wait()


def status(of: Peer) -> Any:
    assert of.process.poll() is None, f"a peer has ended:\n{of.log()}"
    done = of.shoal.attempt("status", "--json")
    return json.loads(done.stdout) if done.returncode == 0 else None


def is_settled(of: Peer, count: int) -> bool:
    seen = status(of)
    layout = seen and seen["layout"]
    return bool(layout) and not layout["joint"] and len(layout["members"]) == count
