"""The example `embed.py` goes on after the whole mesh was killed. It needs a package index and Hugging Face."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections import Counter
from contextlib import suppress
from pathlib import Path

import pytest

import shoal

from .conftest import LocalMesh

EXAMPLE = Path(__file__).parents[1] / "examples" / "embed.py"
#: The example runs two tasks at once, and a file has two of its batches.
CONCURRENCY, FILES, LINES_PER_FILE = 2, 8, 70
QUESTION, ANSWER = "what do whales eat?", "Humpbacks feed on krill and small fish."
#: A run includes the downloads, and an installation on each peer.
RUN_SECONDS_MAX = 900

#: Goes into the model's call. It logs each row, and holds the tasks half way until the gate opens.
PROBE = """
        import time

        with open("GATE/rows", "a") as log:
            log.write("".join(line + "\\n" for line in batch["line"].to_pylist()))
        while not Path("GATE/open").exists() and Path("GATE/rows").read_text().count("\\n") > HALF:
            Path("GATE/held").touch()
            time.sleep(0.1)
"""


def connect(peers: LocalMesh) -> shoal.Mesh:
    mesh = shoal.connect(peers.gateways[0])
    assert isinstance(mesh, shoal.Mesh)
    return mesh


@pytest.mark.slow
def test_a_killed_mesh_computes_each_row_once_more_at_most(folder: Path) -> None:
    lines = [ANSWER, *(f"Invoice {number} is due." for number in range(1, FILES * LINES_PER_FILE))]
    before, call, after = EXAMPLE.read_text().partition("        import numpy\n")
    assert call
    probe = PROBE.replace("HALF", str(len(lines) // 2)).replace("GATE", str(folder))
    Path("embed.py").write_text(before + call + probe + after)
    subprocess.run([sys.executable, "-m", "pip", "install", "-q", "--target", "hub", "huggingface_hub"], check=True)
    path = os.pathsep.join([str(Path(shoal.__file__).parents[1]), str(folder / "hub")])

    def start_example(peers: LocalMesh) -> subprocess.Popen[str]:
        env = {**os.environ, "SHOAL_PEER": peers.gateways[0], "PYTHONPATH": path, "HF_HUB_DISABLE_TELEMETRY": "1"}
        return subprocess.Popen([sys.executable, "embed.py", QUESTION], env=env, stdout=subprocess.PIPE, text=True)

    options = ("--allow-exec", "--dir", str(folder / "mesh"))
    peers = LocalMesh(3, *options)
    try:
        mesh = connect(peers)
        for number in range(FILES):
            Path("part.txt").write_text("\n".join(lines[number::FILES]) + "\n")
            mesh.put("part.txt", f"texts/{number}.txt")
        example = start_example(peers)
        for _ in range(RUN_SECONDS_MAX):
            if Path("held").exists():
                break
            with suppress(subprocess.TimeoutExpired):
                pytest.fail(f"the example ended early, with {example.wait(1)}")
        for pid in [*(member["pid"] for member in mesh.status().details["members"]), example.pid]:
            os.kill(pid, signal.SIGKILL)
        example.communicate()
    finally:
        peers.end()
    assert len(lines) // 2 < len(Path("rows").read_text().splitlines()) < len(lines)

    peers = LocalMesh(3, *options)
    try:
        Path("open").touch()
        example = start_example(peers)
        printed, _ = example.communicate(timeout=RUN_SECONDS_MAX)
        assert example.returncode == 0
        assert printed.splitlines()[0].endswith(ANSWER)
        stored = connect(peers).sql("SELECT line, cardinality(vector) FROM 'vectors/'").rows()
        assert sorted(map(tuple, stored)) == sorted((line, 384) for line in lines)
    finally:
        peers.end()
    computed = Counter(Path("rows").read_text().splitlines())
    assert computed.keys() == {*lines, QUESTION}
    assert max(computed.values()) == 2
    assert sum(count == 2 for count in computed.values()) <= CONCURRENCY * LINES_PER_FILE
