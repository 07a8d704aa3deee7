"""Times the queries of `shoal bench breadth`, and prints the report. Its argument is the settings, as JSON."""

import datetime
import decimal
import json
import math
import re
import statistics
import sys
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import pyarrow
from breadth_calls import SAMPLE_ROWS, Calls, find_calls
from breadth_engines import SECONDS_MAX, Engines, QueryError
from breadth_queries import Query, all_queries

#: A shorter query is among neither the worst ratios nor the steepest growth.
SECONDS_MIN = 0.05
#: A longer query runs only once.
REPEATED_SECONDS_MAX = 2.0
#: Growth counts only where DuckDB's is at most this.
DUCKDB_GROWTH_MAX = 12
LISTED_MAX = 25


@dataclass
class Result:
    family: str
    name: str
    #: On a tenth of the rows, and on all.
    mesh_seconds: list[float]
    duckdb_seconds: list[float]
    #: The first value that differs, or the mesh's error.
    difference: str | None

    @property
    def ratio(self) -> float:
        return self.mesh_seconds[1] / self.duckdb_seconds[1]


def main(gateway: str, folder: str, rows: int, runs: int, pattern: str, as_json: bool) -> None:
    engines, sizes = Engines(gateway, Path(folder)), [rows // 10, rows]
    print("generating the tables, and finding the calls that both engines accept", file=sys.stderr)
    for size in {SAMPLE_ROWS, *sizes}:
        engines.load(size)
    calls = find_calls(engines, pattern)
    queries = [its for its in all_queries(calls) if re.search(pattern, f"{its.family} {its.name}")]
    results = []
    for number, query in enumerate(queries, 1):
        if result := measure(engines, query, sizes, runs):
            results.append(result)
            print(f"{number}/{len(queries)} {_row(result)}  {result.difference or ''}", file=sys.stderr)
    if as_json:
        missing = {"missing_functions": calls.missing_functions, "missing_signatures": calls.missing_signatures}
        print(json.dumps({"rows": sizes, "runs": runs, "queries": [asdict(its) for its in results], **missing}))
    else:
        print(f"Warm, from Parquet, on {sizes[0]:,} and {sizes[1]:,} rows: the median of {runs} runs after a first.")
        report(results, calls)


def measure(engines: Engines, query: Query, sizes: list[int], runs: int) -> Result | None:
    """Returns ``None`` for a query that DuckDB refuses."""
    try:
        expected = engines.in_duckdb(query.sql, SAMPLE_ROWS)
    except QueryError:
        return None
    try:
        found = engines.on_mesh(query.sql, SAMPLE_ROWS)
    except QueryError as error:
        return Result(query.family, query.name, [], [], str(error))
    result = Result(query.family, query.name, [], [], compare(found, expected) if query.is_comparable else None)
    sql = query.sql
    if not sql.startswith("COPY"):
        # Only a summary is sent, so that the time is that of computing the values.
        is_nested = any(pyarrow.types.is_nested(its.schema[0].type) for its in (found, expected))
        sql = f"SELECT {'count' if is_nested else 'max'}(v) FROM ({sql})"
    for size in sizes:
        times: list[list[float]] = [[], []]
        for _ in range(1 + runs):
            for run, own in zip((engines.on_mesh, engines.in_duckdb), times):
                if not own or own[-1] <= REPEATED_SECONDS_MAX:
                    own.append(_seconds_of(run, sql, size))
        result.mesh_seconds.append(statistics.median(times[0][1:] or times[0]))
        result.duckdb_seconds.append(statistics.median(times[1][1:] or times[1]))
    return result


def compare(found: Any, expected: Any) -> str | None:
    """Compares the rows in any order, and numbers within rounding."""
    ours, theirs = (sorted(_plain_values(its.column(0)), key=_sort_key) for its in (found, expected))
    if len(ours) != len(theirs):
        return f"{len(ours)} rows, and {len(theirs)} in DuckDB"
    return next((f"{a!r:.60}, and {b!r:.60} in DuckDB" for a, b in zip(ours, theirs) if not _is_close(a, b)), None)


def report(results: list[Result], calls: Calls) -> None:
    timed = [its for its in results if its.mesh_seconds]
    print(f"\n{'FAMILY':12}{'QUERIES':>8}  GEOMETRIC MEAN OVER DUCKDB")
    for family in dict.fromkeys(its.family for its in timed):
        ratios = [its.ratio for its in timed if its.family == family]
        print(f"{family:12}{len(ratios):8}  {statistics.geometric_mean(ratios):.2f}")
    long = [its for its in timed if its.mesh_seconds[1] > SECONDS_MIN]
    scaling = [its for its in long if _growth(its.duckdb_seconds) <= DUCKDB_GROWTH_MAX]
    for title, worst in (
        ("The worst ratios", sorted(long, key=lambda its: -its.ratio)),
        ("The steepest growth", sorted(scaling, key=lambda its: -_growth(its.mesh_seconds))),
    ):
        print(f"\n{title}:\n{'MESH_S':>8}{'DUCKDB_S':>9}{'RATIO':>7}{'GROWTH':>7}  QUERY")
        print(*map(_row, worst[:LISTED_MAX]), sep="\n")
    print("\nAnswers that differ:")
    print(*(f"  {its.name}: {its.difference}" for its in results if its.difference), sep="\n")
    print("\nCalls that only DuckDB accepts:", "; ".join(calls.missing_signatures))
    print("\nFunctions that only DuckDB has:", ", ".join(calls.missing_functions))


def _seconds_of(run: Callable[[str, int], Any], sql: str, rows: int) -> float:
    """A query that fails counts as one that was stopped."""
    started = time.perf_counter()
    try:
        run(sql, rows)
    except QueryError:
        return SECONDS_MAX
    return time.perf_counter() - started


def _growth(seconds: list[float]) -> float:
    return seconds[1] / seconds[0]


def _row(result: Result) -> str:
    if not result.mesh_seconds:
        return f"{'failed':>31}  {result.name}"
    ours, theirs = result.mesh_seconds, result.duckdb_seconds
    return f"{ours[1]:8.3f}{theirs[1]:9.3f}{result.ratio:7.2f}{_growth(ours):7.1f}  {result.name}"


def _plain_values(column: Any) -> list[Any]:
    try:
        return [_plain(its) for its in column.to_pylist()]
    except (OverflowError, ValueError):
        # Python has neither years beyond 9999 nor nanoseconds.
        return list(column.cast(pyarrow.string()).to_pylist())


def _plain(value: Any) -> Any:
    """The engines may give the same value in different types."""
    match value:
        case bool() | int() | decimal.Decimal():
            return float(value)
        case datetime.datetime():
            return value.replace(tzinfo=None).isoformat()
        case datetime.date():
            return f"{value}T00:00:00"
        case list() | tuple():
            return [_plain(its) for its in value]
        case dict():
            return [_plain(its) for its in value.values()]
    return value


def _sort_key(value: Any) -> tuple[float, str]:
    return (value, "") if isinstance(value, float) and not math.isnan(value) else (math.inf, repr(value))


def _is_close(one: Any, other: Any) -> bool:
    if isinstance(one, float) and isinstance(other, float):
        return math.isclose(one, other, rel_tol=1e-6, abs_tol=1e-9) or (math.isnan(one) and math.isnan(other))
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(_is_close, one, other))
    return bool(one == other)


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
