"""Kills a peer while it runs a call."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh, wait


@contextmanager
def mesh_that_loses_a_peer(gate: Path) -> Iterator[tuple[shoal.Mesh, Callable[[], None]]]:
    """Gives a mesh of three, and a function for its calls. That returns once a peer was killed under such a call."""
    folder, patience = str(gate), PATIENCE_SECONDS

    def hold() -> None:
        Path(folder, f"{os.getpid()}.held").write_text(os.environ["HOME"])
        until = time.monotonic() + patience
        while not Path(folder, "open").exists() and time.monotonic() < until:
            time.sleep(0.02)

    def kill() -> None:
        # The first peer is the one that is asked.
        others = [its for its in members if its["gateway"] != peers.gateways[0]]

        def holder() -> int | None:
            homes = "".join(file.read_text() for file in gate.glob("*.held"))
            return next((its["pid"] for its in others if f"/{its['name']}/" in homes), None)

        try:
            os.kill(wait("a call at another peer", holder), signal.SIGKILL)
        finally:
            (gate / "open").touch()

    peers = LocalMesh(3, "--allow-exec")
    try:
        mesh = shoal.connect(peers.gateways[0], python=sys.executable)
        assert isinstance(mesh, shoal.Mesh)
        members = mesh.status().details["members"]
        with ThreadPoolExecutor(1) as thread:
            killed = thread.submit(kill)
            yield mesh, hold
            killed.result()
    finally:
        peers.end()
