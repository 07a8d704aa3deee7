"""Asks a mesh and DuckDB the same generated queries, and reports each answer that differs.

Start it with .ci/differential. The tables follow from the seed, and a query from the seed and its number.
"""

import argparse
import collections
import enum
import random
import sys
import tempfile
from pathlib import Path

import duckdb
import pyarrow as pa
import shoal
from answers import describe_difference
from queries import Query, generate
from tables import SCALES, create

#: The run fails if the mesh refuses a larger share of the queries.
REFUSED_SHARE_MAX = 0.01

#: An empty answer shows little, so this share of such queries is replaced.
EMPTY_SKIPPED_SHARE = 0.8


class Verdict(enum.Enum):
    RIGHT = "right"
    WRONG = "wrong"
    REFUSED = "refused"
    #: DuckDB has no answer, or another one without its optimizer.
    UNDECIDED = "undecided"


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/differential", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--queries", type=int, default=100, help="how many to ask")
    parser.add_argument("--first", type=int, default=0, help="the number of the first query")
    parser.add_argument("--scale", choices=[scale.name for scale in SCALES], help="skip the queries of other scales")
    options = parser.parse_args()

    mesh, oracle = shoal.connect(), duckdb.connect(config={"threads": 1, "integer_division": True})
    verdicts: collections.Counter[Verdict] = collections.Counter()
    loaded = set()
    for number in range(options.first, options.first + options.queries):
        dice = random.Random(f"seed {options.seed}, query {number}")
        [scale] = dice.choices(SCALES, [scale.weight for scale in SCALES])
        if options.scale not in (None, scale.name):
            continue
        if scale.name not in loaded:
            with tempfile.TemporaryDirectory() as folder:
                for path, name in create(oracle, scale, options.seed, Path(folder)):
                    mesh.put(path, name)
            loaded.add(scale.name)
        query = generate(dice, scale)
        while dice.random() < EMPTY_SKIPPED_SHARE and is_empty(oracle, query):
            query = generate(dice, scale)
        verdict, details = judge(mesh, oracle, query)
        verdicts[verdict] += 1
        if verdict is not Verdict.RIGHT:
            replay = f"{parser.prog} --seed {options.seed} --first {number} --queries 1"
            print(f"{verdict.name}: {replay}\n  {query.sql}\n{details}\n", flush=True)

    print(f"seed {options.seed}:", ", ".join(f"{verdicts[verdict]} {verdict.value}" for verdict in Verdict))
    has_many_refusals = verdicts[Verdict.REFUSED] > REFUSED_SHARE_MAX * sum(verdicts.values())
    return int(verdicts[Verdict.WRONG] > 0 or has_many_refusals or not verdicts[Verdict.RIGHT])


def is_empty(oracle: duckdb.DuckDBPyConnection, query: Query) -> bool:
    try:
        return not oracle.sql(query.sql).to_arrow_table()
    except duckdb.Error:
        return False


def judge(mesh: shoal.Mesh, oracle: duckdb.DuckDBPyConnection, query: Query) -> tuple[Verdict, str]:
    try:
        theirs = oracle.sql(query.sql).to_arrow_table()
    except duckdb.Error as error:
        return Verdict.UNDECIDED, f"  DuckDB: {error}"
    try:
        ours = mesh.sql(query.sql).arrow()
    except shoal.Error as error:
        return Verdict.REFUSED, f"  Shoal: {error}"
    difference = describe_difference(ours, theirs, query.is_ordered)
    if difference is None:
        return Verdict.RIGHT, ""
    unoptimized = ask_unoptimized(oracle, query)
    if unoptimized is not None and describe_difference(ours, unoptimized, query.is_ordered) is None:
        return Verdict.UNDECIDED, f"  Without its optimizer, DuckDB agrees with Shoal.\n{difference}"
    return Verdict.WRONG, difference


def ask_unoptimized(oracle: duckdb.DuckDBPyConnection, query: Query) -> pa.Table | None:
    oracle.execute("PRAGMA disable_optimizer")
    try:
        return oracle.sql(query.sql).to_arrow_table()
    except duckdb.Error:
        return None
    finally:
        oracle.execute("PRAGMA enable_optimizer")


if __name__ == "__main__":
    sys.exit(main())
