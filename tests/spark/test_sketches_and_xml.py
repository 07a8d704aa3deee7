"""Sketches and XML from elsewhere, whole and damaged."""

import random
from typing import Any
from xml.etree import ElementTree

import pytest
from pyspark.errors import PySparkException
from pyspark.sql import functions as F


def element(draw: random.Random, depth: int) -> ElementTree.Element:
    def text() -> str:
        return "".join(draw.choices("x é<&>\"'", k=draw.randrange(4)))

    made = ElementTree.Element(draw.choice("ab"), {"k": text()})
    made.text = text()
    for _ in range(draw.randrange(4) if depth else 0):
        made.append(element(draw, depth - 1))
        made[-1].tail = text()
    return made


def test_xpath_agrees_with_element_tree(spark: Any) -> None:
    trees = [element(random.Random(seed), 4) for seed in range(200)]
    rows = spark.createDataFrame([(ElementTree.tostring(tree).decode(),) for tree in trees], "x string")
    found = rows.selectExpr("xpath_string(x, '.')", "xpath(x, '//b/@k')", "xpath_int(x, 'count(*/a/b[2])')").collect()
    assert found == [
        ("".join(tree.itertext()), [it.get("k") for it in tree.iter("b")], len(tree.findall("a/b[2]")))
        for tree in trees
    ]


def test_xml_may_nest_deep_and_a_path_may_not(spark: Any) -> None:
    deep = spark.sql("SELECT repeat('<a>', 50000) || '7' || repeat('</a>', 50000) AS x")
    assert deep.selectExpr("xpath_int(x, 'a')").first()[0] == 7
    assert deep.select(F.xpath_int("x", F.lit("(" * 99 + "a" + ")" * 99))).first()[0] == 7
    with pytest.raises(PySparkException, match="100 operands"):
        deep.select(F.xpath_int("x", F.lit("(" * 5000))).first()


@pytest.mark.parametrize(
    ("whole", "call"),
    [
        ("hll_sketch_agg(id, 4)", "hll_sketch_estimate(hll_union(:it, :it))"),
        ("hll_sketch_agg(id)", "hll_sketch_estimate(hll_union(:it, :it))"),
        ("theta_sketch_agg(id, 4)", "theta_union(:it, :it)"),
        ("tuple_sketch_agg_integer(id, 1, 4)", "tuple_union_integer(:it, :it)"),
        ("kll_sketch_agg_bigint(id, 8)", "kll_sketch_get_quantile_bigint(kll_sketch_merge_bigint(:it, :it), 1.0)"),
        ("""binary('<a k="&lt;"><!--c--><b/><![CDATA[d]]></a>')""", "xpath(string(:it), '//@*')"),
        ("""binary('(//a[@k = "v"]/../b | .)[last() - 1]')""", "xpath('<a/>', string(:it))"),
    ],
)
def test_damaged_input_gives_a_value_or_an_error_of_its_class(spark: Any, whole: str, call: str) -> None:
    draw, original, classes = random.Random(1), spark.range(60).selectExpr(whole).first()[0], []
    for _ in range(20):
        damaged = bytearray(original[: draw.choice([None, draw.randrange(1, len(original))])])
        damaged[draw.randrange(min(len(damaged), 40))] = draw.choice(original)
        try:
            spark.sql(f"SELECT {call}", {"it": damaged}).collect()
        except PySparkException as error:
            classes.append(error.getCondition())
    assert classes
    assert all("INVALID" in name or "UNSUPPORTED" in name for name in classes)


def test_hll_sketches_of_spark_give_its_estimates(spark: Any) -> None:
    listed = "0201070C03000308CBD7C2042BF2FB06862FF90D0000000000000000000000000000000000000000"
    hashed = (
        "0301070C050000090A0000000000000081BC5D0600000000000000000000000000000000862FF90D00000000000000000000"
        "000000000000CBD7C20400000000000000000000000000000000C1E9170500000000D21673070000000034A2610E75816607"
        "00000000000000000000000000000000FC2D420A7B65E6082BF2FB06000000000000000000000000"
    )
    dense = "0A0107040000000AC65A5653F5BE40400000000000F00E400000000000000000000000000000000004010101030103060303050202020701"
    estimates = [F.hll_sketch_estimate(F.unhex(F.lit(it))) for it in (listed, hashed, dense)]
    assert spark.range(1).select(estimates).first() == (3, 10, 33)
