"""What the functions of classic programs capture, their files, and settings from outside."""

# mypy: allow-untyped-defs, allow-untyped-calls
import sys
from pathlib import Path

import pytest
from server import owner

CLASSIC = Path(__file__).parent / "classic"

FILES = """
import gzip, os, pathlib, pytest
from pyspark import SparkContext
os.environ["PYSPARK_SUBMIT_ARGS"] = "--master local[3] --packages a:b:1 --conf 'spark.a=x y' pyspark-shell"
sc = SparkContext()
assert (sc.defaultParallelism, sc.getConf().get("spark.a")) == (3, "x y")

items = sc.parallelize([{1}, b"x"])
items.saveAsPickleFile("one")
sc.range(2, numSlices=1).saveAsPickleFile("two")
assert sc.pickleFile("one,two").glom().collect() == [[], [{1}], [b"x"], [0, 1]]

items.saveAsTextFile("a b", "org.apache.hadoop.io.compress.GzipCodec")
texts = {f"file:{os.getcwd()}/a b/part-0000{at}.gz": text for at, text in enumerate(["", "{1}\\n", "x\\n"])}
assert sc.binaryFiles("a b").mapValues(lambda data: gzip.decompress(data).decode()).collectAsMap() == texts
assert sorted(sc.wholeTextFiles("a b").collect()) == sorted(texts.items())
with pytest.raises(NotImplementedError, match="that Spark has written"):
    sc.pickleFile("a b")

os.mkdir("empty")
for path in ("empty", "one", "one/_SUCCESS"):
    with pytest.raises(Exception, match="already exists. Delete it"):
        items.saveAsTextFile(path)
"""

SETTINGS = """
from pyspark import SparkContext
sc = SparkContext()
print(sc.appName, sc.parallelize("a", 1).map(hash).first() == hash("a"))
"""


def test_an_rdd_keeps_the_versions_of_its_tables(tmp_path):
    assert owner(tmp_path).run("spark", "--", sys.executable, str(CLASSIC / "rdd_versions.py")).split() == ["kept"]


def test_functions_capture_variables_and_hash_keys_as_in_spark(tmp_path):
    user = owner(tmp_path, COLOUR="red", TZ="Asia/Tokyo")
    printed = user.run("spark", "--", sys.executable, str(CLASSIC / "captures.py"))
    assert printed.splitlines() == (CLASSIC / "captures.out").read_text().splitlines()


@pytest.mark.slow
def test_saved_files_are_read_again_and_never_replaced(tmp_path):
    done = owner(tmp_path).attempt("spark", "--", sys.executable, "-c", FILES)
    assert done.returncode == 0, done.stderr.decode()


@pytest.mark.slow
def test_submit_follows_the_default_settings(tmp_path):
    (tmp_path / "job.py").write_text(SETTINGS)
    defaults = f"spark.app.name nightly\nspark.pyspark.python {sys.executable}\nspark.submit.deployMode cluster"
    (tmp_path / "spark-defaults.conf").write_text(defaults)
    user = owner(tmp_path, SPARK_CONF_DIR=str(tmp_path), PYSPARK_PYTHON="missing")
    assert b"--deploy-mode client" in user.attempt("spark", "submit", "job.py").stderr
    assert user.run("spark", "submit", "--deploy-mode", "client", "job.py").split() == ["nightly", "True"]
