"""A mesh of `shoal dev --s3 --webhdfs`, and the programs that run beside it."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

#: How long anything may take on a loaded machine.
PATIENCE_SECONDS = 300

#: Runs inside `shoal dev`: prints its variables, and keeps the mesh until its input ends.
HOLD = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"


def installed(name: str) -> Path:
    """The folder in which `.ci/clients` has installed something."""
    return Path(os.environ["SHOAL_TEST_CLIENTS"]) / name


def wait(what: str, look: Callable[[], Any]) -> Any:
    """Waits until `look` gives something."""
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        if found := look():
            return found
        time.sleep(0.05)
    raise AssertionError(f"{what} did not happen")


@dataclass(frozen=True)
class Key:
    id: str
    secret: str


@dataclass(frozen=True)
class Mesh:
    home: Path
    #: What `shoal dev` gives its command. Of the caller's variables it has only PATH.
    variables: dict[str, str]

    @property
    def s3(self) -> str:
        return self.variables["AWS_ENDPOINT_URL"]

    @property
    def s3_of_peers(self) -> list[str]:
        return self.variables["SHOAL_DEV_S3"].split(",")

    @property
    def webhdfs(self) -> str:
        return self.variables["SHOAL_WEBHDFS"]

    @property
    def key(self) -> Key:
        return Key(self.variables["AWS_ACCESS_KEY_ID"], self.variables["AWS_SECRET_ACCESS_KEY"])

    def attempt(self, *command: str | Path, stdin: bytes = b"", **variables: str) -> subprocess.CompletedProcess[bytes]:
        """Runs a program as `shoal dev` would."""
        return subprocess.run(
            command,
            env=self.variables | variables,
            cwd=self.home,
            input=stdin,
            capture_output=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def output(self, *command: str | Path, stdin: bytes = b"", **variables: str) -> bytes:
        """What a program prints. It must succeed."""
        done = self.attempt(*command, stdin=stdin, **variables)
        assert done.returncode == 0, f"{' '.join(map(str, command))}\n{done.stderr.decode()[-4000:]}"
        return done.stdout

    def run(self, *args: str, stdin: bytes = b"") -> str:
        """What a command of Shoal prints."""
        return self.output(os.environ["SHOAL"], *args, stdin=stdin).decode()

    def sql(self, statements: str) -> str:
        """The answer as CSV, without its header."""
        return self.run("sql", "--format", "csv", statements).partition("\n")[2].strip()

    def new_key(self, name: str, *options: str) -> Key:
        lines = self.run("key", "new", name, "--env", *options).splitlines()
        pairs = [line.removeprefix("export ").split("=", 1) for line in lines if "=" in line]
        found = {variable: value.strip("'") for variable, value in pairs}
        return Key(found["AWS_ACCESS_KEY_ID"], found["AWS_SECRET_ACCESS_KEY"])

    def pid(self, name: str) -> int:
        members = json.loads(self.run("status", "--json"))["members"]
        return next(int(member["pid"]) for member in members if member["name"] == name)

    def log(self, name: str) -> str:
        return (self.home / "mesh" / name / "log").read_text()


@contextmanager
def dev(home: Path, *options: str) -> Iterator[Mesh]:
    """Three peers, named peer-1 to peer-3."""
    command = [os.environ["SHOAL"], "dev", "-n", "3", "--dir", str(home / "mesh"), *options]
    variables = {"PATH": os.environ["PATH"], "HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true"}
    with subprocess.Popen(
        [*command, "--", sys.executable, "-c", HOLD], env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout
        line = process.stdout.readline()
        assert line, "the mesh did not start"
        yield Mesh(home, json.loads(line))
