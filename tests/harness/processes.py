"""Servers on loopback: their ports, their processes, and waiting for them."""

from __future__ import annotations

import os
import random
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

#: How long anything may take on a loaded machine, before a test gives up on it.
PATIENCE_SECONDS = 300.0


def free_port() -> int:
    """A port below those that the system hands out, so that no connection takes it before its server does."""
    while True:
        port = random.randrange(20_000, 32_000)
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port


def wait(what: str, look: Callable[[], Any]) -> Any:
    """Waits until `look` gives something."""
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        if found := look():
            return found
        time.sleep(0.05)
    raise AssertionError(f"{what} did not happen")


@contextmanager
def running(command: list[str], log: Path, ready: Callable[[], object], **environment: str) -> Iterator[None]:
    """Runs a server for the length of the block, which begins once `ready` no longer raises `OSError`."""
    own = {"PATH": os.environ["PATH"], "HOME": str(log.parent), **environment}
    with log.open("w") as out:
        process = subprocess.Popen(command, env=own, cwd=log.parent, stdin=subprocess.DEVNULL, stdout=out, stderr=out)

    def answers() -> bool:
        assert process.poll() is None, f"{command[0]} has ended:\n{log.read_text()[-4000:]}"
        try:
            ready()
        except OSError:
            return False
        return True

    try:
        wait(f"the start of {command[0]}", answers)
        yield
    finally:
        process.kill()
        process.wait()
