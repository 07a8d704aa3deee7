"""A mesh whose peers run either release, and can change it."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness import PATIENCE_SECONDS, Peer, Shoal, free_port, is_settled, peer, wait

OLD, NEW = os.environ["OLD_SHOAL"], os.environ["SHOAL"]


def release_of(binary: str) -> tuple[int, ...]:
    """The numbers of a binary's version, such as (0, 4, 0)."""
    version = subprocess.check_output([binary, "--version"], text=True).split()[1]
    return tuple(map(int, version.split(".")))


def eventually(what: str, look: Callable[[], Any]) -> Any:
    """Like `wait`, with pauses that leave the processors to the peers."""

    def slowly() -> Any:
        if not (found := look()):
            time.sleep(0.5)
        return found

    return wait(what, slowly)


class MixedMesh:
    """Peers are known by their numbers, and keep their folders and ports."""

    def __init__(self, home: Path, stack: ExitStack) -> None:
        self.owner = Shoal(home, {})
        self.peers: dict[int, Peer] = {}
        #: What all peers are started with.
        self.options = ["--allow-exec"]
        #: The zone of each peer that does not have one of its own.
        self.zones: dict[int, str] = {}
        self._addresses: dict[int, str] = {}
        self._stack = stack

    def __getitem__(self, number: int) -> Shoal:
        """A peer's client, of the peer's own release."""
        return self.peers[number].shoal

    def clients(self) -> list[Shoal]:
        """A client of each release for each peer."""
        return [replace(it.shoal, binary=binary) for it in list(self.peers.values()) for binary in (OLD, NEW)]

    def form(self, *binaries: str) -> None:
        for number, binary in enumerate(binaries):
            self.start(number, binary)
        eventually("one mesh", lambda: all(is_settled(it, len(binaries)) for it in self.peers.values()))

    def start(self, number: int, binary: str, *options: str) -> None:
        if number not in self._addresses:
            options += ("--join", self._addresses[0]) if number else ("--new",)
            self._addresses[number] = f"127.0.0.1:{free_port()}"
        options += ("--listen", self._addresses[number], *self.options)
        options += ("--zone", self.zones[number]) if number in self.zones else ()
        started = peer(replace(self.owner, binary=binary), f"peer-{number}", *options)
        self.peers[number] = self._stack.enter_context(started)

    def stop(self, number: int) -> None:
        stopped = self.peers.pop(number)
        stopped.process.terminate()
        stopped.process.wait(PATIENCE_SECONDS)
        assert "panicked" not in stopped.log()
        with (stopped.folder / "earlier-output").open("a") as earlier:
            earlier.write(stopped.log())

    def kill(self, number: int) -> None:
        self.peers[number].process.kill()
        self.stop(number)

    def restart(self, number: int, binary: str) -> None:
        """The manual's steps for one machine."""
        self.stop(number)
        self.start(number, binary)
        self.until_healthy(number)

    def until_healthy(self, number: int) -> None:
        eventually("full health", lambda: self[number].attempt("health").returncode == 0)

    def json(self, number: int, *command: str) -> Any:
        return json.loads(self[number].run(*command, "--json"))

    def chunks(self, number: int) -> set[Path]:
        return set(self.owner.home.glob(f"peer-{number}/data/**/chunks/??/*"))
