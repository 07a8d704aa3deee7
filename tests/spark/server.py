"""Servers of Spark Connect on loopback, and sessions at them."""

from __future__ import annotations

import json
import logging
import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

# The programs cases.py and doctests.py have no pytest to find the harness.
sys.path.append(str(Path(__file__).parents[1]))
import harness

# The client turns timestamps into the local time of its process.
os.environ["TZ"] = "UTC"
time.tzset()
# It logs each error that it raises, with the server's whole stack.
logging.disable(logging.ERROR)


class Server(harness.Shoal):
    """Runs commands with the variables that the server gives its own."""

    @property
    def remote(self) -> str:
        return self.variables["SPARK_REMOTE"]

    def new_key(self, name: str, *rights: str) -> str:
        return str(json.loads(self.run("key", "new", name, "--json", *rights))["token"])


def owner(home: Path, **variables: str) -> harness.Shoal:
    return harness.Shoal(home, {"PYSPARK_PYTHON": sys.executable, **variables})


@contextmanager
def local(home: Path, **variables: str) -> Iterator[Server]:
    """`shoal spark` over the files of this machine, with `home` as its working directory."""
    with harness.serving_command(owner(home, **variables), "spark", "--listen", "127.0.0.1:0") as told:
        yield Server(home, told)


@contextmanager
def dev(home: Path, *options: str, peers: int = 3) -> Iterator[Server]:
    """Peers named peer-1, peer-2 and so on."""
    with harness.dev(owner(home), peers, "--spark", *options) as told:
        yield Server(home, told)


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
