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


def test_with_ansi_off_keys_wrap_and_a_calendar_interval_is_divided_by_zero(spark):
    spark.conf.set("spark.sql.ansi.enabled", False)
    row = spark.sql("SELECT CAST(map(300, 1) AS map<tinyint, int>), string(make_interval(1) / 0)").first()
    assert row == ({44: 1}, None)


def test_decode_gives_the_result_after_the_first_equal_value(spark):
    calls = "decode(n, 1, 'one', NULL, 'none', 'other'), decode(n, '02', 5)"
    rows = spark.sql(f"SELECT {calls} FROM VALUES (1), (2), (NULL) t(n) ORDER BY n").collect()
    assert rows == [("none", None), ("one", None), ("other", 5)]


def test_a_small_decimal_is_written_with_an_exponent_and_read_back(spark, tmp_path):
    frame, path = spark.sql("SELECT 0.00000001 d, 0.00000000 zero"), str(tmp_path / "out")
    assert frame.selectExpr("format_string('%s', d)", "to_csv(struct(d))").first() == ("1E-8", "1E-8")
    frame.write.csv(path)
    assert spark.read.csv(path, frame.schema).collect() == frame.collect()
