"""A mesh of an x86 peer and an ARM peer gives the fingerprints of x86 alone. `.ci/platforms arm` runs this."""

from __future__ import annotations

import json
import math
import re
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness import Shoal
from key_table import KEYS

TPCH_QUERIES = Path(__file__).parents[2] / "node/sql/engine/queries/tpch"

#: Each peer computes the NaN of its own processor, in every third row.
NANS = "WITH t AS (SELECT id, k_int8 AS k, (id % 3 * id)::DOUBLE / (id % 3)::DOUBLE AS x FROM 'keys/') "

SHUFFLES = {
    "distinct": "SELECT DISTINCT k_string, k_int64, k_float64, k_date FROM 'keys/'",
    "count_distinct": "SELECT k_boolean, count(DISTINCT k_view), approx_distinct(k_string) FROM 'keys/' GROUP BY 1",
    "window": "SELECT id, rank() OVER w, sum(k_float64) OVER w FROM 'keys/' "
    "WINDOW w AS (PARTITION BY k_string ORDER BY id)",
    "full_join": "SELECT a.id, b.id AS other FROM 'keys/' a FULL JOIN 'keys/' b "
    "ON a.id = b.id + 101 AND a.k_view = b.k_view",
    "except": "SELECT k_string FROM 'keys/' EXCEPT SELECT k_string FROM 'keys/' WHERE id % 97 = 1",
    "mathematics": "SELECT k_int8, sum(exp(x)), sum(sin(x)), sum(ln(x)), sum(power(x, 1.5)), stddev(x), corr(x, id) "
    "FROM (SELECT id, k_int8, (id + 1) / 499e0 AS x FROM 'keys/') GROUP BY 1",
    "nan_groups": NANS + "SELECT x, [x] AS list, count(*) FROM t GROUP BY 1, 2",
    "nan_join": NANS + "SELECT a.id, b.x FROM t a JOIN t b ON a.x = b.x WHERE a.id % 97 = 1",
    "nan_window": NANS + "SELECT id, x, rank() OVER (PARTITION BY k ORDER BY x) FROM t",
    "nan_aggregates": NANS + "SELECT k, sum(x), min(x), max([x]), median(x), approx_median(x) FROM t GROUP BY k",
    "nan_lists": NANS + "SELECT id, array_union([x], [-x]), array_positions([x, 1], 'NaN'::DOUBLE) FROM t",
    "infinities": "SELECT k_int8, sum(x), stddev(x), median(x), approx_median(x) "
    "FROM (SELECT k_int8, (id - 500.5)::DOUBLE / (id % 3)::DOUBLE AS x FROM 'keys/') GROUP BY 1",
}


@dataclass(frozen=True)
class Job:
    #: The lines of `--stats`.
    stats: dict[str, str]
    coordinator: str
    #: The peers whose outputs of the first stage were used.
    producers: set[str]


def run(shoal: Shoal, sql: str, *options: str) -> Job:
    done = shoal.attempt("sql", "--stats", "--format", "arrow", *options, "--", sql)
    assert done.returncode == 0, done.stderr.decode()
    stats = dict(re.findall(r"^(\w+) +(.*)$", done.stderr.decode(), re.MULTILINE))
    job = json.loads(shoal.run("job", "show", "--json", stats["job"]))
    producers = {it["peer"] for it in job["events"] if it["event"] == "finished" and it["attempt"].startswith("0.")}
    return Job(stats, job["coordinator"], producers)


def compare(alone: Shoal, mixed: dict[str, Shoal], sql: str) -> list[Job]:
    """Runs a query with each peer as its coordinator. Verification makes both peers run every task."""
    expected = run(alone, sql).stats
    verified = run(mixed["x86"], sql, "--verify")
    # The tasks of scalar subqueries count only as verified.
    assert int(verified.stats["verified"].removeprefix("tasks: ")) >= int(verified.stats["tasks"])
    jobs = [verified, run(mixed["arm"], sql)]
    assert jobs[0].coordinator != jobs[1].coordinator, "a client has failed over to the other peer"
    for job in jobs:
        assert (job.stats["rows"], job.stats["fingerprint"]) == (expected["rows"], expected["fingerprint"])
    return jobs


def compare_shuffle(alone: Shoal, mixed: dict[str, Shoal], sql: str) -> None:
    jobs = compare(alone, mixed, sql)
    assert jobs[0].stats["rows"] != "0"
    assert any(len(job.producers) == 2 for job in jobs), "no job combined the outputs of both peers"


def test_the_peers_compute_different_nans(mixed: dict[str, Shoal]) -> None:
    """Otherwise the tests of NaN would prove nothing."""
    for name, sign in (("x86", -1), ("emulated", 1)):
        [(nan,)] = mixed[name].rows("SELECT value::DOUBLE / 0e0 FROM range(1)")
        assert math.isnan(nan)
        assert math.copysign(1, nan) == sign


@pytest.mark.parametrize("name", SHUFFLES)
def test_shuffles_agree(alone: Shoal, mixed: dict[str, Shoal], name: str) -> None:
    compare_shuffle(alone, mixed, SHUFFLES[name])


@pytest.mark.parametrize("key", KEYS)
def test_groups_joins_and_bloom_filters_agree_on_each_key(alone: Shoal, mixed: dict[str, Shoal], key: str) -> None:
    sql = f"SELECT b.k_{key}, count(*) FROM 'keys/' a JOIN 'keys/' b USING (k_{key}) WHERE a.id % 97 = 1 GROUP BY 1"
    plan = alone.sql(f"EXPLAIN {sql}")
    assert "mode=Partitioned" in plan
    assert "Bloom filter" in plan
    compare_shuffle(alone, mixed, sql)


@pytest.mark.parametrize("number", range(1, 23))
def test_tpch_agrees(alone: Shoal, mixed: dict[str, Shoal], tables: Path, number: int) -> None:
    query = (TPCH_QUERIES / f"q{number}.sql").read_text()
    used = [file for file in sorted((tables / "tpch").iterdir()) if re.search(rf"\b{file.stem}\b", query)]
    names = ", ".join(f"{file.stem} AS (FROM 'tpch/{file.name}')" for file in used)
    compare(alone, mixed, f"WITH {names} " + re.sub(r"^with\b", ",", query, flags=re.MULTILINE))


def test_a_table_that_one_peer_writes_is_read_by_the_other(alone: Shoal, mixed: dict[str, Shoal]) -> None:
    for shoal in (alone, mixed["emulated"]):
        shoal.sql(f"CREATE TABLE written.nans AS {NANS} FROM t")
    compare(alone, mixed, "FROM written.nans WHERE x > 500")
