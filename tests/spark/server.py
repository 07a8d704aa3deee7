"""Servers of Spark Connect on loopback, and sessions at them."""

from __future__ import annotations

import json
import logging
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

#: Runs inside a server's command: prints its variables, and keeps the server until its input ends.
HOLD = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"

# The client turns timestamps into the local time of its process.
os.environ["TZ"] = "UTC"
time.tzset()
# It logs each error that it raises, with the server's whole stack.
logging.disable(logging.ERROR)


@dataclass(frozen=True)
class Server:
    home: Path
    #: What the server gives its command. Of the caller's variables it has only PATH.
    variables: dict[str, str]

    @property
    def remote(self) -> str:
        return self.variables["SPARK_REMOTE"]

    def run(self, *args: str, stdin: bytes = b"") -> str:
        """What a command of Shoal prints. It must succeed."""
        done = subprocess.run(
            [os.environ["SHOAL"], *args],
            env=self.variables,
            cwd=self.home,
            input=stdin,
            capture_output=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )
        assert done.returncode == 0, f"shoal {' '.join(args)}\n{done.stderr.decode()[-4000:]}"
        return done.stdout.decode()

    def new_key(self, name: str, *rights: str) -> str:
        return str(json.loads(self.run("key", "new", name, "--json", *rights))["token"])


def eventually(condition: Callable[[], Any]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


@contextmanager
def started(home: Path, *args: str, **more: str) -> Iterator[Server]:
    variables = {"PATH": os.environ["PATH"], "HOME": str(home), "PYSPARK_PYTHON": sys.executable, **more}
    command = [os.environ["SHOAL"], *args, "--", sys.executable, "-c", HOLD]
    with subprocess.Popen(command, env=variables, cwd=home, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        line = next((line for line in process.stdout if line.startswith(b"{")), None)
        assert line, "the server did not start"
        yield Server(home, json.loads(line))


@contextmanager
def local(home: Path, **variables: str) -> Iterator[Server]:
    """`shoal spark` over the files of this machine, with `home` as its working directory."""
    with started(home, "spark", "--listen", "127.0.0.1:0", **variables) as server:
        yield server


@contextmanager
def dev(home: Path, *options: str, peers: int = 3) -> Iterator[Server]:
    """Peers named peer-1, peer-2 and so on."""
    with started(home, "dev", "-n", str(peers), "--spark", "--dir", str(home / "mesh"), *options) as server:
        yield server


@contextmanager
def session(remote: str) -> Iterator[Any]:
    """A new session. It gives up after a few seconds on a server that is gone, not after ten minutes."""
    from pyspark.sql import SparkSession
    from pyspark.sql.connect.client.retries import DefaultPolicy

    spark = SparkSession.builder.remote(remote).create()
    spark.client.set_retry_policies([DefaultPolicy(max_retries=3)])
    try:
        yield spark
    finally:
        spark.stop()
