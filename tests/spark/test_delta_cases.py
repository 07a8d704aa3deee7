"""Shoal gives the answers that Apache Spark with Delta Lake has given. `cases.py` describes the files.

python test_delta_cases.py TOPIC…    records them; it needs the packages pyspark and delta-spark, and Java
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest
from cases import answer, differences, read
from server import Server

FOLDER = Path(__file__).parent / "delta_cases"


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.txt")), ids=lambda path: path.stem)
def test_answers_are_those_of_delta(path: Path, server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SPARK_CONNECT_MODE_ENABLED", "1")
    found = differences(path, server.remote)
    assert not found, "\n\n".join(found)


def record(path: Path, spark: Any) -> None:
    from pyspark.sql import functions

    cases = read(path)
    with tempfile.TemporaryDirectory() as folder:
        names = {"spark": spark, "F": functions, "folder": folder}
        for case in cases:
            if case.kind in ("sql", "py"):
                case.answer, _ = answer(case, names)
    path.write_text("\n\n".join("\n".join(case.head + case.answer) for case in cases) + "\n")


if __name__ == "__main__":
    from delta import configure_spark_with_delta_pip
    from pyspark.sql import SparkSession

    settings: dict[str, Any] = {
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        "spark.sql.warehouse.dir": tempfile.mkdtemp(),
        "spark.sql.catalogImplementation": "hive" if "hive" in sys.argv else "in-memory",
    }
    builder = configure_spark_with_delta_pip(SparkSession.builder.master("local[1]").config(map=settings))
    for topic in sys.argv[1:]:
        record(FOLDER / f"{topic}.txt", builder.getOrCreate())
