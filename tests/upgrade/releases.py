"""The last release and this one, and a mesh whose peers run either."""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness import PATIENCE_SECONDS, Peer, Shoal, free_port, is_settled, peer, wait


@dataclass(frozen=True)
class Release:
    binary: str
    #: The folder of the Python package.
    package: str
    #: `shipped_actor.rs`, built with this release.
    program: str

    def command_line(self, shoal: Shoal) -> Shoal:
        """The same commands, with this release's binary and Python package."""
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        return replace(shoal, binary=self.binary).given(PATH=path, PYTHONPATH=self.package)


OLD = Release(os.environ["OLD_SHOAL"], os.environ["OLD_PACKAGE"], os.environ["OLD_PROGRAM"])
NEW = Release(os.environ["SHOAL"], str(Path(__file__).parents[2] / "python/src"), os.environ["NEW_PROGRAM"])


def eventually(what: str, look: Callable[[], Any]) -> Any:
    """Like `wait`, with pauses that leave the processors to the peers."""

    def slowly() -> Any:
        if not (found := look()):
            time.sleep(0.5)
        return found

    return wait(what, slowly)


def run_python(shoal: Shoal, script: str) -> str:
    """What a script prints that is connected to a peer as `mesh`. It must succeed."""
    return shoal.run_program(sys.executable, "-c", f"import shoal\nmesh = shoal.connect()\n{script}").decode()


class Mesh:
    """Peers are known by their numbers, and keep their folders and ports."""

    def __init__(self, home: Path, stack: ExitStack) -> None:
        self.home = home
        #: The running peers.
        self.peers: dict[int, Peer] = {}
        #: What all peers are started with.
        self.options = ["--allow-exec"]
        #: The zone of each peer that does not have one of its own.
        self.zones: dict[int, str] = {}
        self.addresses: dict[int, str] = {}
        self._releases: dict[int, Release] = {}
        self._clients: dict[int, Shoal] = {}
        self._stack = stack

    def __getitem__(self, number: int) -> Shoal:
        """A peer's client, of the release that the peer runs or last ran."""
        return self._clients[number]

    def form(self, count: int = 3, release: Release = OLD) -> None:
        self.start(0, release, "--new")
        for number in range(1, count):
            self.start(number, release, "--join", self.addresses[0])
        self.until_settled()

    def upgrade(self, how: signal.Signals = signal.SIGTERM) -> None:
        """The manual's steps: stop all peers, upgrade them, and start them."""
        numbers = list(self.addresses)
        self.stop(*self.peers, how=how)
        for number in numbers:
            self.start(number, NEW)
        self.until_settled()

    def start(self, number: int, release: Release, *options: str) -> None:
        address = self.addresses.setdefault(number, f"127.0.0.1:{free_port()}")
        options += ("--listen", address, *self.options)
        options += ("--zone", self.zones[number]) if number in self.zones else ()
        owner = release.command_line(Shoal(self.home, {}))
        self.peers[number] = self._stack.enter_context(peer(owner, f"peer-{number}", *options))
        self._releases[number] = release
        self._clients[number] = release.command_line(self.peers[number].shoal)

    def stop(self, *numbers: int, how: signal.Signals = signal.SIGTERM) -> None:
        stopped = [self.peers.pop(number) for number in numbers]
        for it in stopped:
            it.process.send_signal(how)
        for it in stopped:
            it.process.wait(PATIENCE_SECONDS)
            assert "panicked" not in it.log(), it.log()
            with (it.folder / "earlier-output").open("a") as earlier:
                earlier.write(it.log())

    def until_settled(self) -> None:
        """Waits until the running peers are the members, and all replicas are there."""
        eventually("one mesh", lambda: all(is_settled(it, len(self.peers)) for it in self.peers.values()))
        eventually("full health", lambda: self[min(self.peers)].attempt("health").returncode == 0)

    def until_rows(self, number: int, query: str, count: int) -> None:
        """Waits until a query gives at least that number of rows."""
        command = ("sql", "--format", "csv", f"SELECT count(*) >= {count} AS whole FROM ({query})")
        eventually(f"row {count} of {query}", lambda: b"true" in self[number].attempt(*command).stdout)

    def json(self, number: int, *command: str) -> Any:
        return json.loads(self[number].run(*command, "--json"))

    def actor(self, name: str) -> Any:
        """An actor's entry in the listing, which does not call it."""
        [entry] = [it for it in self.json(0, "actor", "ls", name)["named"] if it["name"] == name]
        return entry

    def invite(self) -> str:
        return self[0].run("invite", "--dir", str(self.peers[0].folder / "data")).strip()

    def run_program(self, *commands: str) -> list[str]:
        """Runs `shipped_actor.rs` of the first peer's release. Returns the answer to each command."""
        shoal = self[0].given(SHOAL_INVITE=self.invite())
        return shoal.run_program(self._releases[0].program, *commands).decode().splitlines()
