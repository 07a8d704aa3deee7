"""A mesh of `shoal dev --s3 --webhdfs`, and the programs that run beside it."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import harness


def installed(name: str) -> Path:
    """The folder in which `.ci/clients` has installed something."""
    return Path(os.environ["SHOAL_TEST_CLIENTS"]) / name


@dataclass(frozen=True)
class Key:
    id: str
    secret: str


class Mesh(harness.Shoal):
    """Runs commands and programs with the variables that `shoal dev` gives its own."""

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

    def answer(self, statements: str) -> str:
        """The answer as CSV, without its header."""
        return self.sql(statements).partition("\n")[2].strip()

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
    with harness.dev(harness.Shoal(home, {"AWS_EC2_METADATA_DISABLED": "true"}), 3, *options) as variables:
        yield Mesh(home, variables)
