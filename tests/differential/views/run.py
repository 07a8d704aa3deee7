"""Compares generated materialized views and their sinks with DuckDB, while rows arrive, change and go.

Start it with .ci/views. The views and rows of a trial follow from the options and its number.
"""

import argparse
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from random import Random

from dialects import for_shoal
from mortal_mesh import MortalMesh
from shapes import SHAPES
from trial import Trial


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/views", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--trials", type=int, default=1)
    parser.add_argument("--first", type=int, default=0, help="the number of the first trial")
    parser.add_argument("--views", type=int, default=9, help="in each trial")
    parser.add_argument("--appends", type=int, default=28, help="in each trial")
    parser.add_argument("--shapes", nargs="+", choices=list(SHAPES), help="generate only these")
    parser.add_argument("--kills", type=float, default=0, help="the chance that one of three peers dies at an append")
    parser.add_argument("--pauses", type=float, default=0, help="the chance that sinks are compared after an append")
    options = parser.parse_args()

    counts: Counter[str] = Counter()
    with tempfile.TemporaryDirectory() as home, ExitStack() as stack:
        mesh = MortalMesh(stack, Path(home), 3 if options.kills else 1, Random(options.seed))
        for number in range(options.first, options.first + options.trials):
            trial = Trial(mesh, Random(f"seed {options.seed}, trial {number}"), f"trial{number}", counts)
            trial.run(options.views, options.appends, options.kills, options.pauses, options.shapes)
            counts["faults"] += len(trial.faults)
            if trial.faults:
                print("WRONG:", parser.prog, *sys.argv[1:], f"--first {number} --trials 1")
                report(trial)
        counts["kills"] = mesh.kills
    print(f"seed {options.seed}:", ", ".join(f"{count} {what}" for what, count in sorted(counts.items())))
    return int(counts["faults"] > 0 or not counts["right reads"])


def report(trial: Trial) -> None:
    """Prints the faults, after the statements that lead to them."""
    needed = list(trial.faults)
    for name, statement in reversed(trial.statements.items()):
        if any(name in text for text in needed):
            needed.append(for_shoal(statement))
    for statement in reversed(needed[len(trial.faults) :]):
        print(f"  {statement};")
    for name, fault in sorted(trial.faults.items()):
        print(f"  {name} {fault}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
