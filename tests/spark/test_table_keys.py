"""Spark's writers obey the keys of a table."""

from __future__ import annotations

from typing import Any

import pytest
from pyspark.errors import PySparkException
from server import Server


def test_an_overwrite_keeps_the_keys_and_a_new_definition_does_not(spark: Any, server: Server) -> None:
    spark.range(1).write.saveAsTable("keyed")
    location = spark.sql("DESCRIBE DETAIL keyed").first()["location"].removeprefix("file:")
    server.run("sql", "--local", f"ALTER TABLE '{location}' ADD PRIMARY KEY (id)")
    spark.sql("SELECT 'a' AS name, 1 AS id").write.mode("overwrite").saveAsTable("keyed")
    twice = "SELECT explode(array(1, 1)) AS id"
    for query, refusal in [(twice, "duplicate key"), ("SELECT 1 AS other", "lack the column id")]:
        with pytest.raises(PySparkException, match=refusal):
            spark.sql(query).write.mode("overwrite").saveAsTable("keyed")
    spark.sql(f"CREATE OR REPLACE TABLE keyed USING delta AS {twice}")
    assert spark.table("keyed").count() == 2
    spark.sql("DROP TABLE keyed PURGE")
