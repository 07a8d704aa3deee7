"""Finds calls of every function that both engines have, by trying arguments for each of DuckDB's signatures."""

import itertools
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from breadth_engines import Engines, QueryError

#: The rows on which calls are tried, and answers are compared value by value.
SAMPLE_ROWS = 2_000
#: So many lists of arguments are tried for one signature.
ATTEMPTS_MAX = 60

_LISTS = (["numbers"], ["[1, 2]"])
_ANY = (["x", "text", "n", "numbers", "moment", "document", "flag"], ["2", "'a'"])
#: The columns and the constants that are tried for each type. Signatures with other types are left out.
ARGUMENTS: dict[str | None, tuple[list[str], list[str]]] = {
    "BIGINT": (["n", "small"], ["2"]),
    "INTEGER": (["small"], ["2"]),
    "DOUBLE": (["x", "y"], ["0.5"]),
    "DECIMAL": (["price"], ["0.5"]),
    "BOOLEAN": (["flag"], ["true"]),
    "VARCHAR": (["text", "iso", "document"], ["'month'", "'%Y-%m-%d'", "'a'", "'$.a'", "'UTC'"]),
    "JSON": (["document"], ["'2'"]),
    "BLOB": (["encode(text)"], []),
    "DATE": (["day"], ["DATE '2022-03-04'"]),
    "TIMESTAMP": (["moment"], ["TIMESTAMP '2022-03-04'"]),
    "INTERVAL": ([], ["INTERVAL 1 DAY"]),
    "DOUBLE[]": (["floats"], ["[1.0, 2.0, 3.0]"]),
    "VARCHAR[]": (["words"], []),
    "LAMBDA": ([], ["lambda v: v > 2"]),
    "ANY[]": _LISTS,
    "T[]": _LISTS,
    "T": (["n"], ["2"]),
    "ANY": _ANY,
    None: _ANY,
}

SIGNATURES = """
SELECT DISTINCT function_name, parameter_types, varargs FROM duckdb_functions()
WHERE function_type IN ('scalar', 'aggregate', 'macro') AND regexp_full_match(function_name, '[a-z]\\w*')
  AND NOT coalesce(has_side_effects, false) AND coalesce(stability, 'CONSISTENT') = 'CONSISTENT'
  AND function_name NOT SIMILAR TO '(collate_|icu_|pg_|st_|has_|variant_).*'
ORDER BY ALL
"""


@dataclass
class Calls:
    scalar: list[str] = field(default_factory=list)
    aggregate: list[str] = field(default_factory=list)
    window: list[str] = field(default_factory=list)
    #: What only DuckDB has.
    missing_functions: list[str] = field(default_factory=list)
    missing_signatures: list[str] = field(default_factory=list)


def find_calls(engines: Engines, pattern: str) -> Calls:
    """Tries only the functions whose name or family matches the pattern."""
    kinds: dict[str, set[str]] = {}
    for function in engines.on_mesh("SHOW FUNCTIONS").to_pylist():
        kinds.setdefault(function["name"], set()).add(function["kind"])
    engines.in_duckdb("CREATE TABLE sample AS FROM '@t.parquet' LIMIT 100", SAMPLE_ROWS)
    calls, tried = Calls(), set()
    for name, types, varying in (row.values() for row in engines.in_duckdb(SIGNATURES).to_pylist()):
        types = types + [varying] * (2 - len(types)) * (varying is not None)
        if name not in kinds:
            calls.missing_functions += [name] * (name not in calls.missing_functions)
            continue
        is_aggregate = "aggregate" in kinds[name]
        if not re.search(pattern, f"{'aggregates windows' if is_aggregate else 'scalars'} {name}("):
            continue
        # An aggregate such as arg_max has a signature for each pair of types.
        if is_aggregate and len(types) > 1 and not {"DOUBLE", "VARCHAR", "ANY", None}.issuperset(types):
            continue
        candidates = (f"{name}({', '.join(arguments)})" for arguments in _argument_lists(types, is_aggregate))
        call = next((its for its in itertools.islice(candidates, ATTEMPTS_MAX) if _has_values(engines, its)), None)
        if call is None or call in tried:
            continue
        # The same call on a column with few distinct values, and a generic aggregate on texts.
        is_generic = not is_aggregate or types[0] == "ANY"
        variant = re.sub(r"\bx\b", "text", call, count=1) if is_aggregate else re.sub(r"\btext\b", "word", call)
        for its in (call, variant) if is_generic and _has_values(engines, variant) else (call,):
            if its not in tried:
                tried.add(its)
                accepted = calls.aggregate if is_aggregate else calls.scalar
                (accepted if _is_accepted(engines, its) else calls.missing_signatures).append(its)
    for name in sorted(name for name in kinds if "window" in kinds[name]):
        candidates = (
            f"{name}({arguments})" for arguments in ("", "x, 2", "4", "x") if arguments != "4" or name == "ntile"
        )
        calls.window += itertools.islice((its for its in candidates if _has_values(engines, f"{its} OVER ()")), 1)
    return calls


def _argument_lists(types: list[str | None], is_aggregate: bool) -> Iterator[list[str]]:
    """An aggregate gets columns where it takes them. A scalar function gets one, as early as it takes it."""
    if not types or any(its not in ARGUMENTS for its in types):
        return
    columns, constants = zip(*(ARGUMENTS[its] for its in types))
    if is_aggregate:
        later = [[{"x": "y"}.get(its, its) for its in own] + others for own, others in zip(columns[1:], constants[1:])]
        yield from map(list, itertools.product(columns[0], *later))
        return
    for at in range(len(types)):
        yield from map(list, itertools.product(*constants[:at], columns[at], *constants[at + 1 :]))


def _has_values(engines: Engines, call: str) -> bool:
    try:
        values = engines.in_duckdb(f"SELECT {call} FROM sample").column(0)
    except QueryError:
        return False
    return bool(values.null_count < len(values))


def _is_accepted(engines: Engines, call: str) -> bool:
    try:
        engines.on_mesh(f"SELECT {call} FROM '@t.parquet' WHERE id < 100", SAMPLE_ROWS)
    except QueryError:
        return False
    return True
