"""Programs for classic Spark: RDDs, `shoal spark submit`, and `shoal.spark.install`."""

# mypy: allow-untyped-defs, allow-untyped-calls
import shutil
import sys
import zipfile
from pathlib import Path

import pytest
from server import owner

CLASSIC = Path(__file__).parent / "classic"

SUBMITTED = """
import os, sys, pytest, zipped
from pyspark import SparkFiles
from pyspark.sql import SparkSession, functions as F

spark = SparkSession.builder.enableHiveSupport().getOrCreate()
sc = spark.sparkContext
sc.setJobGroup("a, b", "the whole night")
assert isinstance(spark, SparkSession)
print(sys.argv[1:], sc.appName, sc.defaultParallelism, spark.conf.get("spark.a"), spark.conf.get("spark.b"))

def read(n):
    import late
    return zipped.double(n), late.WORD, open(SparkFiles.get("note")).read(), os.environ["COLOUR"]

print(sc.parallelize([2]).map(read).first())
sc.range(1).foreach(lambda _: print("from a task"))
table = spark.read.csv(sc.parallelize(["a,b", "1,x"]), header=True, inferSchema=True)
assert [row.asDict() for row in table.collect()] == [{"a": 1, "b": "x"}]
calls = sc.accumulator(0)
spark.range(5).select(F.udf(lambda n: calls.add(n))("id")).collect()
sc.range(5).saveAsTextFile("out")
assert open("out/part-00001").read().split() == ["1", "2"]
print(calls, sc.textFile("out").map(int).collect())
with pytest.raises(Exception, match="StopIteration"):
    sc.range(3).map(lambda _: next(iter([]))).collect()
with pytest.raises(NotImplementedError, match="MLlib.*Python functions"):
    from pyspark.ml.feature import Tokenizer
    Tokenizer()
sys.exit(7)
"""

SPILLING = """
import operator, shoal.spark
shoal.spark.install()
from pyspark import SparkConf, SparkContext, shuffle

sc = SparkContext("local", conf=SparkConf().set("spark.python.worker.memory", "1m"))
pairs = sc.range(6000).map(lambda n: (n % 3000, str(n % 10) * 10_000)).partitionBy(1)

def summary(items):
    before = shuffle.DiskBytesSpilled
    sizes = [sum(map(len, [value] if isinstance(value, str) else value)) for _, value in items]
    yield len(sizes), sum(sizes), shuffle.DiskBytesSpilled > before

print(*pairs.{}.mapPartitions(summary).first())
"""


@pytest.mark.slow
def test_rdds_on_a_mesh_have_sparks_partitions_and_order(mesh, tmp_path):
    mesh.run("put", str(CLASSIC / "texts/sea.txt"), "texts/sea.txt")
    program = shutil.copytree(CLASSIC, tmp_path / "program") / "rdds.py"
    printed = owner(tmp_path).run("spark", "submit", "--remote", mesh.remote, str(program))
    assert printed.splitlines() == (CLASSIC / "rdds.out").read_text().splitlines()


@pytest.mark.slow
def test_a_worker_gets_the_modules_of_each_program(mesh):
    program = "import edited, pyspark; print(set(pyspark.SparkContext().range(9).map(edited.f).collect()))"
    for value in (1, 22):
        (mesh.home / "edited.py").write_text(f"from pyspark import SparkContext\ndef f(_): return {value}")
        assert mesh.run_program(sys.executable, "-c", program).decode() == f"{{{value}}}\n"


def test_a_frame_keeps_its_meaning_and_paths_start_at_the_program(tmp_path):
    user = owner(tmp_path, PYSPARK_DRIVER_PYTHON=sys.executable)
    assert user.run("spark", "submit", str(CLASSIC / "fixed_frames.py")).split() == ["fixed"]


def test_a_frame_keeps_its_variables_and_its_time_zone(tmp_path):
    assert owner(tmp_path).run("spark", "--", sys.executable, str(CLASSIC / "frame_variables.py")).split() == ["kept"]


def test_submit_takes_the_options_of_spark_submit(tmp_path):
    files = {"job.py": SUBMITTED, "late.py": "WORD = 'late'", "a.txt": "hi", "conf": "# No\nspark.a 1\nspark.b = 2"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    with zipfile.ZipFile(tmp_path / "library.zip", "w") as library:
        library.writestr("zipped.py", "def double(n): return 2 * n")
    options = (
        "--master local[3] --name nightly --properties-file conf --conf spark.a=x=y -c spark.executorEnv.COLOUR=red "
        "--py-files library.zip --files a.txt#note --executor-memory 4g --num-executors 2 job.py --name -v"
    )
    user = owner(tmp_path, PYSPARK_DRIVER_PYTHON=sys.executable).without("PYSPARK_PYTHON")
    done = user.attempt("spark", "submit", *options.split())
    assert done.returncode == 7, done.stderr.decode()
    lines = ["['--name', '-v'] nightly 3 x=y 2", "(4, 'late', 'hi', 'red')", "10 [0, 1, 2, 3, 4]"]
    assert done.stdout.decode().splitlines() == lines
    assert done.stderr.count(b"have no effect") == done.stderr.count(b"from a task") == 1


@pytest.mark.parametrize(
    ("options", "hint"),
    [("--master yarn a.py", "--remote"), ("--class Main a.jar", "java"), ("--deploy-mode cluster a.py", "runs here")],
)
def test_submit_refuses_what_it_cannot_do(tmp_path, options, hint):
    done = owner(tmp_path).attempt("spark", "submit", *options.split())
    assert done.returncode == 2
    assert hint in done.stderr.decode()


@pytest.mark.parametrize(
    ("call", "count"),
    [
        ("groupByKey()", 3000),
        pytest.param("reduceByKey(operator.add, 1, abs)", 3000, marks=pytest.mark.slow),
        pytest.param("sortByKey()", 6000, marks=pytest.mark.slow),
    ],
)
def test_the_package_starts_a_server_and_large_partitions_spill(tmp_path, call, count):
    user = owner(tmp_path, PYTHONPATH=str(Path(__file__).parents[2] / "python/src"), PYTHONDONTWRITEBYTECODE="1")
    printed = user.given(SHOAL=user.binary).run_program(sys.executable, "-c", SPILLING.format(call))
    assert printed.decode() == f"{count} 60000000 True\n"


SUBFOLDERS = """
import pyspark, pytest
sc = pyspark.SparkContext()
for path in ("nest/logs", "nest/l*"):
    with pytest.raises(Exception, match="Not a file.*subfolder old"):
        sc.textFile(path).count()
print([sorted(sc.textFile(path).collect()) for path in ("nest/logs/*", "nest/logs/old")])
"""


@pytest.mark.slow
def test_text_file_fails_on_a_subfolder_unless_it_is_hidden(server, mesh):
    for name in ("nest/logs/a", "nest/logs/old/b", "nest/logs/old/_temporary/c"):
        (server.home / name).parent.mkdir(parents=True)
        (server.home / name).write_text(name[-1])
        mesh.run("put", str(server.home / name), name)
    for place in (server, mesh):
        assert place.run_program(sys.executable, "-c", SUBFOLDERS) == b"[['a', 'b'], ['b']]\n"
