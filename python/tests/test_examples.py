"""Each example gives its answer though a peer is killed while it works there."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

import shoal
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, LocalMesh, need, wait

ROOT = Path(__file__).parents[2]

#: Stands before the commands of the examples where peers look for them. The first tasks run. Later ones
#: tell where they are and wait, but for those of the first peer: it is the one that is asked.
GATE = """#!/bin/sh
PATH=${PATH#*:}
if [ -n "$mapreduce_task_attempt_id" ] && mkdir "GATE/$mapreduce_task_attempt_id" 2>/dev/null; then
  turn=1
  until mkdir "GATE/$turn" 2>/dev/null; do turn=$((turn + 1)); done
  if [ "$turn" -gt FREE ] && [ "$HOME" = "${HOME#*/peer-1/}" ]; then
    echo "$HOME" >"GATE/$turn.new" && mv "GATE/$turn.new" "GATE/$turn.held"
    until [ -e GATE/open ]; do sleep 0.05; done
  fi
fi
exec "${0##*/}" "$@"
"""


@dataclass
class Example:
    """What somebody types for an example, and where."""

    folder: str
    command: list[str]
    #: Local files that it reads, and the folder of the mesh where it finds them.
    input: tuple[str, str] | None = None
    #: The end of what it prints; by default what its folder promises.
    end: str | None = None
    #: Tasks that run before a peer is killed.
    free: int = 1


def over_texts(folder: str) -> Example:
    return Example(f"examples/programs/{folder}", ["sh", "run.sh", "texts/"], ("../texts/*", "texts/"))


EXAMPLES = [
    over_texts("word-count-shell"),
    over_texts("word-count-python"),
    over_texts("word-count-java"),
    over_texts("inverted-index"),
    Example("examples/programs/pi", ["sh", "run.sh"]),
    Example(
        "examples/programs/page-rank",
        ["sh", "run.sh", "pages/links.txt", "pages/ranks"],
        ("links.txt", "pages/"),
        free=5,
    ),
    Example("python/examples", [sys.executable, "pi.py"], end="after 2,000,000 darts: 3.1431\n"),
    Example("python/examples", [sys.executable, "kmeans.py"], end="[(0.0, 0.0), (5.0, 8.0), (10.0, 0.0)]\n"),
]


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda its: f"{Path(its.folder).name} {its.command[1]}")
def test_the_answer_is_right_though_a_peer_dies(
    example: Example, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if example.folder.endswith("java"):
        need("javac")
    gate, folder = tmp_path / "gate", ROOT / example.folder
    gate.mkdir()
    for name in ["tr", "sh", "python3", "java"]:
        (gate / name).write_text(GATE.replace("GATE", str(gate)).replace("FREE", str(example.free)))
        (gate / name).chmod(0o755)
    with monkeypatch.context() as patch:
        patch.setenv("PATH", str(gate), prepend=os.pathsep)
        peers = LocalMesh(3, "--allow-exec")
    try:
        mesh = shoal.connect(peers.gateways[0])
        assert isinstance(mesh, shoal.Mesh)
        if example.input:
            for file in folder.glob(example.input[0]):
                mesh.put(file, example.input[1])
        path = os.pathsep.join([os.path.dirname(os.path.abspath(command())), os.environ["PATH"]])
        running = subprocess.Popen(
            example.command,
            cwd=folder,
            env={**os.environ, "PATH": path, "SHOAL_PEER": peers.gateways[0]},
            stdout=subprocess.PIPE,
            text=True,
        )

        def held() -> str | None:
            """Where a task waits while others are done."""
            if running.poll() is not None:
                # Once in a while, small jobs one after the other all run at the first peer.
                return "/peer-2/"
            stages = [stage for job in mesh.jobs() for stage in job.details["stages"]]
            homes = [file.read_text() for file in gate.glob("*.held")]
            return homes[0] if homes and any(stage["done"] for stage in stages) else None

        home = wait("a task at another peer", held)
        [victim] = [its for its in mesh.status().details["members"] if f"/{its['name']}/" in home]
        os.kill(victim["pid"], signal.SIGKILL)
        (gate / "open").touch()
        printed, _ = running.communicate(timeout=3 * PATIENCE_SECONDS)
        assert running.returncode == 0
        assert printed.endswith(example.end) if example.end else printed == (folder / "expected.txt").read_text()
    finally:
        peers.end()
