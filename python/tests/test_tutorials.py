"""Runs the tutorials and the README's examples as a reader does, and compares with the output that they show.

- In a `console` block, `$ ` starts a command, which goes on while a double quote is open. Its output follows.
- `…` stands for any text in a line, and alone for any lines.
- After the line `<!-- figures vary -->`, a block's numbers stand for any numbers.
- The block after "Save this as `NAME`:" is written to that file.
- A `rust` block is a part of the example that its page links to. Commands of cargo are left to that example's tests.
- The README's `sh` blocks show no output, and must succeed.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS

ROOT = Path(__file__).parents[2]

#: A block of code: the last line of text before it, its language and its lines.
BLOCK = re.compile(r"([^\n]*)\n+```(\w+)\n(.*?)^```$", re.DOTALL | re.MULTILINE)

#: A command of a `console` block, and its output.
COMMAND = re.compile(r'^\$ ((?:[^"\n]|"[^"]*")*)\n((?:(?!\$ ).*\n)*)', re.MULTILINE)

#: Follows each command's output, with its exit code.
END = "end of the command:"


@dataclass
class Step:
    """A command, and the output that its page shows, if any."""

    typed: str
    shown: str | None = None
    figures_vary: bool = False

    def accepts(self, output: str, code: int) -> bool:
        if self.shown is None:
            return code == 0
        pattern = ""
        for line in self.shown.splitlines():
            text = ".*".join(re.escape(part) for part in line.split("…"))
            if self.figures_vary:
                text = re.sub(r"(\\ )+", " +", re.sub(r"\d(\d|,\d|\\\.\d)*", "[0-9.,]+", text))
            pattern += r"(?:.*\n)*" if line == "…" else text + r" *\n"
        return (code != 0) == self.shown.startswith("error:") and re.fullmatch(pattern, output) is not None


def read_tutorial(page: Path) -> list[Step]:
    text, steps = page.read_text(), []
    for before, language, block in BLOCK.findall(text):
        if saved := re.search(r"Save this as `(.+)`:$", before):
            steps.append(Step(f"cat > {saved[1]} <<'EOF'\n{block}EOF"))
        elif language == "rust":
            example = re.findall(r"\]\((\S+\.rs)\)", text)[0]
            assert block in (page.parent / example).read_text(), f"{page.name}: {example} lacks\n{block}"
        else:
            assert language == "console" and not COMMAND.sub("", block), f"{page.name}: nothing checks\n{block}"
            for typed, shown in COMMAND.findall(block):
                if not typed.startswith("cargo "):
                    steps.append(Step(typed, shown, before == "<!-- figures vary -->"))
    assert steps, f"{page.name} has no commands"
    return steps


def read_readme() -> list[list[Step]]:
    """Each simulation by itself, so that they run side by side, and then all other commands on one mesh."""
    blocks = [block for _, language, block in BLOCK.findall((ROOT / "README.md").read_text()) if language == "sh"]
    lines = [line for block in blocks if "cargo " not in block for line in block.splitlines()]
    simulations = [[Step(line)] for line in lines if line.startswith("shoal sim ")]
    others = [Step(line) for line in lines if not line.startswith("shoal sim ")]
    assert simulations and others
    return [*simulations, [Step("shoal dev -n 3 -- bash"), *others, Step("exit")]]


def run_in_shell(steps: list[Step], home: Path) -> str:
    """Types the commands into one shell in an empty folder, and gives all that they print."""
    folder, programs = home / "work", home / "bin"
    folder.mkdir(parents=True)
    programs.mkdir()
    (programs / "shoal").symlink_to(Path(command()).resolve())
    environment = {
        "HOME": str(home),
        "PATH": os.pathsep.join([str(programs), str(Path(sys.executable).parent), os.defpath]),
        "LC_ALL": "C.UTF-8",
        # As on a terminal, prints and errors come in their order.
        "PYTHONUNBUFFERED": "1",
        **{name: os.environ[name] for name in ("MIMALLOC_ALLOW_THP", "PYTHONPATH", "TMPDIR") if name in os.environ},
    }
    script, transcript = "".join(f'{step.typed}\necho "{END} $?"\n' for step in steps), home / "transcript"
    # A shell reads a pipe line by line, so that of `shoal dev -- bash` takes just the commands up to `exit`.
    with transcript.open("w") as screen:
        shell = subprocess.Popen(
            ["bash"],
            stdin=subprocess.PIPE,
            stdout=screen,
            stderr=screen,
            cwd=folder,
            env=environment,
            start_new_session=True,
        )
    try:
        shell.communicate(script.encode(), 3 * PATIENCE_SECONDS)
    except subprocess.TimeoutExpired:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
    finally:
        for peer in folder.glob("*/peer.json"):
            down = [command(), "down", "--dir", str(peer.parent)]
            subprocess.run(down, env=environment, capture_output=True, check=False)
    return transcript.read_text()


def find_differences(name: str, steps: list[Step], home: Path) -> list[str]:
    *parts, rest = re.split(rf"{END} (\d+)\n", run_in_shell(steps, home))
    outputs, codes = parts[::2], parts[1::2]
    differences = [
        f"{name}: $ {step.typed}\nshows:\n{step.shown or ''}but printed, with exit code {code}:\n{output}"
        for step, output, code in zip(steps, outputs, codes)
        if not step.accepts(output, int(code))
    ]
    if len(outputs) < len(steps):
        differences.append(f"{name}: $ {steps[len(outputs)].typed}\ndid not end, and printed:\n{rest}")
    return differences


def test_the_tutorials_and_the_readme_print_what_they_show(tmp_path: Path) -> None:
    pages = sorted((ROOT / "docs/start").glob("first-*.md"))
    assert len(pages) >= 6
    readings = [("README.md", steps) for steps in read_readme()] + [(page.name, read_tutorial(page)) for page in pages]
    # The README's first simulation takes as long as much of the rest together.
    with ThreadPoolExecutor(3) as pool:
        runs = [pool.submit(find_differences, *reading, tmp_path / str(n)) for n, reading in enumerate(readings)]
    differences = [difference for run in runs for difference in run.result()]
    assert not differences, "\n".join(differences)
