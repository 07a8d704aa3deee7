"""ANSI mode and the pandas API where they meet tables, sorts and several peers."""

# mypy: allow-untyped-defs, allow-untyped-calls
from __future__ import annotations

import pytest
from server import session


def test_with_ansi_off_tasks_give_null_and_tables_still_refuse_what_does_not_fit(mesh):
    with session(mesh.remote) as spark:
        spark.conf.set("spark.sql.ansi.enabled", False)
        spark.sql("CREATE DATABASE lenient")
        spark.range(0, 2, 1, 2).selectExpr("tinyint(id + 127) n", "1 / id x").write.saveAsTable("lenient.t")
        with pytest.raises(Exception, match="CAST_OVERFLOW"):
            spark.sql("INSERT INTO lenient.t VALUES (300, 1)")
        assert sorted(spark.table("lenient.t").collect()) == [(-128, 1.0), (127, None)]
        spark.sql("DROP DATABASE lenient CASCADE")


def test_a_select_names_its_columns_after_a_sort_as_argmax_needs(spark):
    frame = spark.range(3).selectExpr("id * 2 n")
    assert frame.orderBy(frame.n.desc()).select(frame.n).first() == (4,)
