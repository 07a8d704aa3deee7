"""A mesh on loopback in which one peer at a time may be dead."""

import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import TypeVar

import shoal
from harness import PATIENCE_SECONDS, Peer, Shoal, free_port, is_settled, peer, wait

T = TypeVar("T")

#: The kinds of errors that a death may cause.
PASSING = ("no_quorum", "not_ready", "timeout", "busy", "stale_layout", "unreachable")


class MortalMesh:
    def __init__(self, stack: ExitStack, home: Path, count: int, dice: Random) -> None:
        self.stack, self.owner, self.dice, self.kills = stack, Shoal(home, {}), dice, 0
        self.addresses = [f"127.0.0.1:{free_port()}" for _ in range(count)]
        self.living: dict[int, tuple[Peer, shoal.Mesh]] = {}
        for number in range(count):
            self.start(number, *(["--join", self.addresses[0]] if number else ["--new"]))
        wait("one mesh", lambda: all(is_settled(it, count) for it, _ in self.living.values()))

    def start(self, number: int, *options: str) -> None:
        started = peer(self.owner, f"peer-{number}", "--listen", self.addresses[number], *options)
        process = self.stack.enter_context(started)
        self.living[number] = process, shoal.connect(process.shoal.environment["SHOAL_PEER"])

    def kill_one(self) -> None:
        victim, _ = self.living.pop(self.dice.choice(list(self.living)))
        victim.process.kill()
        victim.process.wait()
        self.kills += 1

    def revive(self) -> None:
        for number in set(range(len(self.addresses))) - set(self.living):
            self.start(number)

    def ask(self, request: Callable[[shoal.Mesh], T]) -> T:
        """Asks any living peer. Before the first death, no error is forgiven."""
        until = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                return request(self.dice.choice(list(self.living.values()))[1])
            except shoal.Error as error:
                if not self.kills or error.kind not in PASSING or time.monotonic() > until:
                    raise
                time.sleep(0.2)
