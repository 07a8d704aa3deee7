"""Cases with the answers of Apache Spark below them.

A file in `cases/` has blocks between blank lines. A block begins with `sql> `, `py> ` or `refused> ` and goes on with
`...> `; its other lines are the recorded answer. The last line of Python is an expression, and names stay defined
within the file. Rows are compared in order only if the case sorts them. A refused case must fail as unsupported.

    python cases.py --record --remote sc://ADDRESS-OF-SPARK joins    writes Spark's answers into cases/joins.txt
    python cases.py joins                                            compares those of `shoal spark` with them
"""

from __future__ import annotations

import argparse
import ast
import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from server import local, session

FOLDER = Path(__file__).parent / "cases"
PROMPT = re.compile(r"(sql|py|refused|\.\.\.)> ?(.*)")
REFUSED = ["error UNSUPPORTED_FEATURE"]

#: Sums of floats depend on their order, and the last digit of a sine on the library.
FLOAT_DIGITS = 13


@dataclass
class Case:
    #: Comments and source, as they stand in the file.
    head: list[str]
    answer: list[str]

    @property
    def prompted(self) -> list[re.Match[str]]:
        return [found for line in self.head if (found := PROMPT.fullmatch(line))]

    @property
    def kind(self) -> str:
        return self.prompted[0][1] if self.prompted else "comment"

    @property
    def source(self) -> str:
        return "\n".join(found[2] for found in self.prompted)


def read(path: Path) -> list[Case]:
    cases = []
    for block in re.split(r"\n\n+", path.read_text().strip()):
        lines = block.split("\n")
        ends = next((at for at, line in enumerate(lines) if not line.startswith("#") and not PROMPT.match(line)), None)
        cases.append(Case(lines[:ends], lines[ends:] if ends is not None else []))
    return cases


def shown(value: Any) -> str:
    """A value on one line."""
    if isinstance(value, float):
        return repr(float(f"{value:.{FLOAT_DIGITS}g}"))
    if isinstance(value, dict):
        return "{" + ", ".join(sorted(f"{shown(key)}: {shown(it)}" for key, it in value.items())) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(shown, value)) + "]"
    if isinstance(value, tuple):
        return "(" + ", ".join(map(shown, value)) + ")"
    return (repr(value) if isinstance(value, str) else str(value)).replace("\n", "\\n")


def evaluate(case: Case, names: dict[str, Any]) -> Any:
    if case.kind == "sql" or (case.kind == "refused" and re.match(r"[A-Z]{2,} ", case.source)):
        return names["spark"].sql(case.source)
    *statements, last = ast.parse(case.source).body
    if not isinstance(last, ast.Expr):
        statements, last = [*statements, last], ast.parse("None").body[0]
    assert isinstance(last, ast.Expr)
    exec(compile(ast.Module(statements, []), "<case>", "exec"), names)  # noqa: S102
    return eval(compile(ast.Expression(last.value), "<case>", "eval"), names)


def answer(case: Case, names: dict[str, Any]) -> tuple[list[str], str]:
    """The lines of a case's answer, and the message if it is an error."""
    from pyspark.errors import PySparkException
    from pyspark.sql import DataFrame

    try:
        value = evaluate(case, names)
        if not isinstance(value, DataFrame):
            return [shown(value).replace(names["folder"], "FOLDER")], ""
        rows = [shown(tuple(row)).replace(names["folder"], "FOLDER") for row in value.collect()]
        columns = "columns " + " | ".join(f"{name}: {kind}" for name, kind in value.dtypes).replace("\n", "\\n")
        is_sorted = re.search(r"ORDER BY|orderBy|\.sort\(", case.source)
        return [columns.rstrip(), *(rows if is_sorted else sorted(rows))], ""
    except PySparkException as error:
        name = type(error).__name__
        condition = name if name == "PythonException" else (error.getCondition() or name)
        return [f"error {condition.split('.')[0]}"], str(error).split("\n\nJVM stacktrace")[0][:1000]


def answers(cases: list[Case], remote: str, is_spark: bool = False) -> Iterator[tuple[Case, list[str], str]]:
    """Runs the cases of one file in a session of their own."""
    from pyspark.sql import Row, Window, functions, types

    with session(remote) as spark, tempfile.TemporaryDirectory() as folder:
        names = {"spark": spark, "F": functions, "T": types, "Window": Window, "Row": Row, "folder": folder}
        for case in cases:
            if case.kind != "comment" and not (is_spark and case.kind == "refused"):
                yield case, *answer(case, names)


def differences(path: Path, remote: str) -> list[str]:
    """One text for each case whose answer is not Spark's."""
    found = []
    for case, lines, message in answers(read(path), remote):
        wanted = REFUSED if case.kind == "refused" else case.answer
        if lines != wanted:
            found.append("\n".join([*case.head, "-- Spark:", *wanted, "-- Shoal:", *lines, message]))
    return found


def record(path: Path, remote: str) -> None:
    """Writes Spark's answers into a file. It is left as it was unless Spark answers all cases."""
    check_is_spark(remote)
    cases = read(path)
    for case, lines, _ in answers(cases, remote, is_spark=True):
        case.answer = lines
        if lines[0].startswith("error"):
            # The client reports a server that is gone as an error like any other.
            check_is_spark(remote)
    path.write_text("\n\n".join("\n".join(case.head + case.answer) for case in cases) + "\n")


def check_is_spark(remote: str) -> None:
    with session(remote) as spark:
        if "shoal" in spark.sql("SELECT version()").first()[0].lower():
            sys.exit(f"{remote} is Shoal, and answers are recorded from Apache Spark")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("topics", nargs="+")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--remote")
    options = parser.parse_args()
    if options.record and not options.remote:
        parser.error("--record needs --remote, the address of Apache Spark")
    failures = 0
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        remote = options.remote or stack.enter_context(local(home)).remote
        for topic in options.topics:
            if options.record:
                record(FOLDER / f"{topic}.txt", remote)
                continue
            found = differences(FOLDER / f"{topic}.txt", remote)
            print(*found, f"{topic}: {len(found)} differ", sep="\n\n")
            failures += len(found)
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
