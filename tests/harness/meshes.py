"""Meshes on loopback, which end with their block."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .command import Shoal
from .processes import free_port, wait

#: Runs inside a server's command: prints its variables, and keeps the server until its input ends.
HOLD = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"


def dev(owner: Shoal, count: int, *options: str) -> AbstractContextManager[dict[str, str]]:
    """The mesh of `shoal dev`. Its peers are named peer-1, peer-2 and so on, and have their folders in `mesh`."""
    return serving_command(owner, "dev", "-n", str(count), "--dir", str(owner.home / "mesh"), *options)


@contextmanager
def serving_command(owner: Shoal, *args: str) -> Iterator[dict[str, str]]:
    """Runs a command that serves as long as the program after `--` runs. It yields that program's variables."""
    command = [owner.binary, *args, "--", sys.executable, "-c", HOLD]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, env=owner.variables, cwd=owner.home, stdin=pipe, stdout=pipe) as process:
        assert process.stdout
        line = next((line for line in process.stdout if line.startswith(b"{")), None)
        assert line, f"shoal {args[0]} did not start"
        yield json.loads(line)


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
    command = [owner.binary, "up", "--dir", str(folder / "data"), "--name", name, "--no-mdns"]
    command += [] if "--zone" in options else ["--zone", name]
    command += ["--gateway", gateway, "--slots", "2", *options]
    command += [] if "--memory" in options else ["--memory", "2GiB"]
    variables = owner.given(SHOAL_SECRET="the secret of a mesh under test").variables
    with (folder / "output").open("w") as out:
        process = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
    try:
        started = Peer(process, folder, Shoal(folder, {"SHOAL_PEER": gateway}, binary=owner.binary))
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
