"""Runs the doctests in PySpark's wheel against `shoal spark`, or against any server.

A docstring passes if all its examples do. `doctests.txt` lists those that pass, and only grows. One of which
only the set-up runs is counted apart, as not tested.

    python doctests.py                  all of them; it fails if a listed one does
    python doctests.py --update         also adds new ones to the list, and rewrites docs/reference/spark-coverage.md
    python doctests.py DataFrame.join   those whose names match, with their differences
"""

from __future__ import annotations

import argparse
import doctest
import importlib
import io
import os
import re
import sys
import tempfile
import warnings
from contextlib import ExitStack, chdir, redirect_stderr
from pathlib import Path

from server import local, session

LIST = Path(__file__).with_suffix(".txt")
PAGE = Path(__file__).parents[2] / "docs/reference/spark-coverage.md"

#: The modules of `pyspark.sql`, by the heading under which they are counted.
PARTS = {
    "DataFrame": ["dataframe"],
    "Column, groups and windows": ["column", "group", "window"],
    "Readers and writers": ["readwriter"],
    "Catalog": ["catalog"],
    "Functions": ["functions.builtin"],
    "Session and others": ["session", "conf", "udf", "observation"],
}

#: Examples that start a stream, or a Spark of their own.
LEFT_OUT = re.compile(r"readStream|writeStream|\.streams\b|SparkSession\.builder|\.newSession\(")

FLAGS = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.IGNORE_EXCEPTION_DETAIL


def collect() -> dict[str, tuple[str, doctest.DocTest]]:
    """Each docstring that runs something, by its name, with its part."""
    os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
    found = {}
    for part, modules in PARTS.items():
        for module in modules:
            for test in doctest.DocTestFinder().find(importlib.import_module(f"pyspark.sql.{module}")):
                source = "".join(it.source for it in test.examples if not it.options.get(doctest.SKIP))
                if source and not LEFT_OUT.search(source):
                    name = test.name.removeprefix(f"pyspark.sql.{module}.")
                    found[f"functions.{name}" if part == "Functions" else name] = (part, test)
    return found


def difference(test: doctest.DocTest, remote: str) -> str:
    """The report of the first example that fails, or nothing."""
    report = io.StringIO()
    with session(remote) as spark, redirect_stderr(io.StringIO()), warnings.catch_warnings(action="ignore"):
        test.globs["spark"] = spark
        # Later examples run too, since they drop the tables that earlier ones made.
        runner = doctest.DocTestRunner(verbose=False, optionflags=FLAGS | doctest.REPORT_ONLY_FIRST_FAILURE)
        runner.run(test, out=report.write)
    return re.sub(r"(?s)    Traceback \(most.*\n(?=    pyspark\.)", "", report.getvalue()).partition(
        "Failed example:\n"
    )[2]


def is_only_setup(test: doctest.DocTest) -> bool:
    """Whether PySpark skips some of the examples, and the others have no output to compare."""
    running = [it for it in test.examples if not it.options.get(doctest.SKIP)]
    return len(running) < len(test.examples) and not any(it.want for it in running)


def page(tests: dict[str, tuple[str, doctest.DocTest]], passing: set[str]) -> str:
    untested = {name for name, (_, test) in tests.items() if is_only_setup(test)}
    verdicts = {"Pass": passing, "Do not pass": tests.keys() - passing - untested, "Not tested": untested}
    parts = {part: {name for name, (its, _) in tests.items() if its == part} for part in PARTS}
    lines = [
        "# Spark: what is tested",
        "",
        "This page is generated from a run of the examples in the docstrings of PySpark 4.2.",
        "A name passes if all its examples print what Spark prints. One that does not pass may still work in part:",
        "see [Coming from Spark](../guides/spark/migrating.md).",
        "",
        "A name is *not tested* if PySpark skips the examples that would show its result, so that only their set-up",
        "runs. It may work, or be refused.",
        "",
        "| part | pass | do not pass | not tested |",
        "|---|---|---|---|",
    ]
    for part, names in parts.items():
        lines.append(f"| {part} | {' | '.join(str(len(names & judged)) for judged in verdicts.values())} |")
    lines.append(f"| **all** | {' | '.join(f'**{len(judged)}**' for judged in verdicts.values())} |")
    for part, names in parts.items():
        lines += ["", f"## {part}"]
        for verdict, judged in verdicts.items():
            if chosen := [f"`{name.removeprefix('functions.')}`" for name in sorted(names & judged)]:
                lines += ["", f"**{verdict}:** {', '.join(chosen)}"]
    return "\n".join(lines) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pattern", nargs="?")
    parser.add_argument("--update", action="store_true")
    parser.add_argument("--remote")
    options = parser.parse_args()
    tests, listed, passing = collect(), set(LIST.read_text().split()), set()
    matching = [name for name in tests if re.search(options.pattern or "", name)]
    chosen = [name for name in matching if not is_only_setup(tests[name][1])]
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        remote = options.remote or stack.enter_context(local(home)).remote
        stack.enter_context(chdir(home))
        for name in chosen:
            if not (found := difference(tests[name][1], remote)):
                passing.add(name)
            elif options.pattern or name in listed:
                print(f"=== {name}\n{found[:2500]}", flush=True)
    broken = listed.intersection(chosen) - passing
    print(f"{len(passing)} of {len(chosen)} pass; {len(passing - listed)} are new, {len(broken)} listed ones fail")
    print(f"{len(matching) - len(chosen)} more are not tested: PySpark skips their examples")
    if options.update:
        LIST.write_text("".join(f"{name}\n" for name in sorted(listed | passing)))
        PAGE.write_text(page(tests, listed | passing))
    return int(bool(broken))


if __name__ == "__main__":
    sys.exit(main())
