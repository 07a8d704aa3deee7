"""Long chains of calls, the plans that Spark's queries get, and the benchmark."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from pyspark.sql import functions as F
from server import Server

#: Each kind of call, on a DataFrame and on the list of its values.
CALLS: dict[str, tuple[Any, Any]] = {
    "when": (
        lambda df, at: df.withColumn("x", F.when(F.col("x") > at, F.col("x") - 1).otherwise(F.col("x") + 2)),
        lambda xs, at: [x - 1 if x > at else x + 2 for x in xs],
    ),
    "filter": (lambda df, at: df.filter(F.col("x") != at * 7), lambda xs, at: [x for x in xs if x != at * 7]),
    "select": (lambda df, _: df.select((F.col("x") + 1).alias("x")), lambda xs, _: [x + 1 for x in xs]),
    "union": (lambda df, at: df.union(df.sparkSession.range(at, at + 1)), lambda xs, at: [*xs, at]),
}


@pytest.fixture(autouse=True)
def deep_recursion() -> Iterator[None]:
    """PySpark encodes a chain recursively."""
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(20_000)
    yield
    sys.setrecursionlimit(limit)


def check_chain(spark: Any, kinds: list[str]) -> None:
    chain, values = spark.range(0, 1_000, 50).toDF("x"), list(range(0, 1_000, 50))
    for at, kind in enumerate(kinds):
        on_frame, on_values = CALLS[kind]
        chain, values = on_frame(chain, at), on_values(values, at)
    assert values
    assert sorted(row.x for row in chain.collect()) == sorted(values)


def test_a_chain_of_500_calls_works(spark: Any) -> None:
    # If the expressions of its columns were copied into the last filter, it would have 3^40 terms.
    check_chain(spark, [*["select"] * 112, "filter", "union"] * 4 + ["when"] * 40 + ["select"] * 3 + ["filter"])


@pytest.mark.slow
@pytest.mark.parametrize("kinds", ["when", "union", "when filter", "select filter", "when filter select union"])
def test_500_calls_of_any_usual_kind_work(spark: Any, kinds: str) -> None:
    check_chain(spark, [*(kinds.split() * 499)[:499], "filter"])


def test_a_column_is_cleaned_by_hundreds_of_calls(spark: Any) -> None:
    chain = spark.createDataFrame([(1, "<0>"), (2, "<7>"), (3, None), (4, "<x>")], "k int, text string")
    for at in range(200):
        chain = chain.withColumn("text", F.regexp_replace("text", f"<{at}>", f"<{at + 1}>"))
    assert chain.filter("k > 1 AND text <> '<x>'").collect() == [(2, "<200>")]


def test_more_joins_in_a_task_than_it_has_turns_before_it_yields(spark: Any) -> None:
    chain = spark.range(3)
    for _ in range(130):
        chain = chain.join(spark.range(1, 9), "id", "semi")
    assert sorted(chain.collect()) == [(1,), (2,)]


def test_each_task_of_a_wide_union_reads_its_own_branch(spark: Any) -> None:
    union = spark.range(0, 20_000, 1, 3).select(F.lit(0).alias("branch"), "id")
    for at in range(1, 10):
        union = union.union(spark.range(0, 20_000 + at, 1, 1 + at % 2).select(F.lit(at if at < 9 else None), "id"))
    counts = dict(union.groupBy("branch").count().collect())
    assert counts == {at if at < 9 else None: 20_000 + at for at in range(10)}


def test_a_comparison_with_a_correlated_average_needs_no_outer_join(spark: Any) -> None:
    spark.range(9).selectExpr("id % 3 AS k", "CAST(nullif(id, 4) AS DECIMAL(9, 2)) AS x").createTempView("t")
    below = spark.sql("SELECT x FROM t a WHERE x < (SELECT 0.9 * avg(x) FROM t b WHERE b.k = a.k + 1)")
    assert sorted(row.x for row in below.collect()) == [0, 1, 3]
    plan = below._explain_string()
    assert "HashJoinExec" in plan and "join_type=Left," not in plan and "join_type=Right," not in plan


def test_a_plan_that_is_built_again_is_the_same(spark: Any) -> None:
    def joined(side: int) -> Any:
        both = spark.range(3), spark.range(3)
        return both[0].join(both[1], both[0].id < both[1].id).select(both[side].id)

    assert joined(0).sameSemantics(joined(0))
    assert not joined(0).sameSemantics(joined(1))


def test_the_benchmark_gets_the_answers_of_sql(server: Server) -> None:
    options = ["--python", sys.executable, "--sf", "0.001", "--queries", "6", "--runs", "1", "--json", "--versus"]
    engines = json.loads(server.run("bench", "spark", *options))["engines"]
    measured = [(it["engine"], len(it["seconds"]), it["unequal"]) for it in engines]
    assert measured == [("shoal", 1, []), ("sql", 1, [])]


@pytest.mark.parametrize("how", ["inner", "left"])
def test_a_function_gets_the_partitions_of_keys_across_a_join(spark: Any, how: str) -> None:
    def count_keys(batches: Any) -> Any:
        import pandas as pd

        if frames := list(batches):
            assert list(frames[0]) == ["id", "k"]
            yield pd.concat(frames).groupby("k", as_index=False).count()

    rows = spark.range(0, 60, 1, 4).withColumn("k", F.col("id") % 3).repartition(5, "k").alias("a")
    joined = rows.join(F.broadcast(spark.range(0, 20_000, 1, 4)), "id", how).select("a.*")
    assert sorted(joined.mapInPandas(count_keys, "k long, id long").collect()) == [(0, 20), (1, 20), (2, 20)]


def test_a_filter_on_a_deep_column_guards_a_later_division(spark: Any) -> None:
    chain = spark.range(4).withColumn("x", F.col("id"))
    for _ in range(40):
        chain = chain.withColumn("x", F.abs(F.col("x") + 1))
    assert chain.filter("x <> 40").filter("6 div id = 3").collect() == [(2, 42)]
