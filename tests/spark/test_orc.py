"""ORC files of Spark and pyarrow give their rows, to Spark's clients and in SQL."""

# mypy: allow-untyped-defs, allow-untyped-calls
from __future__ import annotations

import random
from decimal import Decimal

import orc_samples
import pyarrow as pa
import pytest
from orc_samples import COMPRESSIONS, FOLDER
from pyarrow import orc
from server import owner, session


def sql(folder, query):
    return owner(folder).run("sql", "--local", "--format", "csv", query).splitlines()[1:]


def drawn_table(seed, rows):
    """Runs of all kinds and widths, with NULLs."""
    draw = random.Random(seed)
    numbers: list[int] = []
    while len(numbers) < rows:
        bits, length, kind = draw.randrange(1, 54), draw.choice([1, 4, 30, 600]), draw.randrange(4)
        run = [draw.getrandbits(bits + 9 * (draw.random() < 0.03)) - 2 ** (bits - 1) for _ in range(length)]
        numbers += [run, sorted(run), sorted(run, reverse=True), run[:1] * length][kind]

    def column(convert, kind=None):
        return pa.array([None if draw.random() < 0.1 else convert(n) for n in numbers[:rows]], kind)

    return pa.table(
        {
            "id": range(rows),
            "number": column(int),
            "flag": column(lambda n: n % 2 == 0),
            "text": column(str),
            "word": column(lambda n: "é" * (n % 7)),
            "price": column(lambda n: Decimal(n).scaleb(-3), pa.decimal128(25, 3)),
            "day": column(lambda n: n % 1_400_000 - 700_000, pa.date32()),
            "instant": column(lambda n: n // 1000, pa.timestamp("us", "UTC")),
            "items": column(lambda n: [{"a": n / 3}, None][: n % 3]),
        }
    )


@pytest.mark.parametrize("name", [*COMPRESSIONS, "version-0"])
def test_a_file_of_spark_has_the_rows_that_were_written(spark, name):
    read, written = spark.read.orc(str(FOLDER / f"{name}.orc")), orc_samples.rows(spark)
    assert read.dtypes == written.dtypes
    assert read.collect() == written.collect()


@pytest.mark.parametrize(("seed", "version", "compression"), [(1, "0.11", "zlib"), (2, "0.12", "lz4")])
def test_a_file_of_pyarrow_has_the_rows_that_were_written(spark, tmp_path, seed, version, compression):
    table, path = drawn_table(seed, 20_000), str(tmp_path / "t.orc")
    layout = {"stripe_size": 1 << 16, "batch_size": 9000, "dictionary_key_size_threshold": 0.3}
    orc.write_table(table, path, file_version=version, compression=compression, **layout)
    assert orc.ORCFile(path).nstripes > 1
    assert spark.read.orc(path).toArrow().cast(table.schema).sort_by("id").equals(table)


def test_spark_gets_the_instant_and_sql_the_clock_of_the_writer(spark, tmp_path):
    path = FOLDER / "local-times.orc"
    assert spark.sql(f"SELECT * FROM orc.`{path}`").collect() == orc_samples.local_times(spark).collect()
    times = ", ".join(f"TIMESTAMP '{time}'" for time in orc_samples.LOCAL_TIMES)
    assert sql(tmp_path, f"SELECT count(*) FROM '{path}' WHERE col1 IN ({times})") == ["3"]


def test_a_folder_of_hive_is_a_table(spark, tmp_path):
    for year, columns in [(2025, {"_col0": [1]}), (2026, {"_col0": [2], "_col1": ["b"]})]:
        folder = tmp_path / f"t/year={year}"
        folder.mkdir(parents=True)
        (folder / "000000_0").touch()
        orc.write_table(pa.table(columns), folder / "000001_0")
    assert sql(tmp_path, "FROM 't/' ORDER BY 1") == ["1,,2025", "2,b,2026"]
    assert sql(tmp_path, "SELECT _col1 FROM read_orc('t/') WHERE year = 2026") == ["b"]
    assert sql(tmp_path, "CREATE EXTERNAL TABLE s.e STORED AS ORC LOCATION 't/'; SELECT count(*) FROM s.e")[-1] == "2"
    path = str(tmp_path / "t")
    assert spark.read.orc(path).columns == ["_col0", "year"]
    assert spark.read.orc(path, mergeSchema=True).columns == ["_col0", "_col1", "year"]
    assert sorted(spark.read.schema("id long, name string").orc(path).collect()) == [(1, None, 2025), (2, "b", 2026)]


def write(path, **columns):
    path.parent.mkdir(parents=True, exist_ok=True)
    orc.write_table(pa.table(columns), path)


def test_files_with_and_without_names_need_a_schema(spark, tmp_path):
    write(tmp_path / "t/0", id=[1], name=["a"])
    write(tmp_path / "t/1", _col0=[2], _col1=["b"])
    path = str(tmp_path / "t")
    assert sorted(spark.read.schema("id long, name string").orc(path).collect()) == [(1, "a"), (2, "b")]
    for read in [lambda: spark.read.orc(path).collect(), lambda: sql(tmp_path, "FROM 't/'")]:
        with pytest.raises(Exception, match="only numbers them"):
            read()


def test_a_transactional_table_is_refused_and_its_base_is_read(spark, tmp_path):
    ids = {name: [1] for name in ["originalTransaction", "bucket", "rowId", "currentTransaction"]}
    write(tmp_path / "t/base_0000001/bucket_00000", operation=[0], **ids, row=[{"n": 7}])
    write(tmp_path / "t/delete_delta_0000002_0000002_0000/bucket_00000", operation=[2], **ids, row=[{"n": 7}])
    with pytest.raises(Exception, match="transactional Hive table"):
        sql(tmp_path, "SELECT count(*) FROM 't/'")
    with pytest.raises(Exception, match="transactional Hive table"):
        spark.read.orc(str(tmp_path / "t/*")).count()
    assert sql(tmp_path, "SELECT row.* FROM 't/base_0000001/'") == ["7"]


@pytest.mark.parametrize("compacted", ["base_0000002_v0000009", "delta_0000001_0000002"])
def test_an_insert_only_table_is_refused_unless_its_writes_are_named_and_differ(tmp_path, compacted):
    for folder in ["delta_0000001_0000001_0000", "delta_0000001_0000001_0001", "delta_0000002_0000002_0000"]:
        write(tmp_path / f"t/p=1/{folder}/000000_0", n=[1])
    write(tmp_path / f"t/p=2/{compacted}/000000_0", n=[1])
    with pytest.raises(Exception, match="may have been aborted"):
        sql(tmp_path, "SELECT sum(n) FROM 't/'")
    assert sql(tmp_path, f"SELECT sum(n) FROM read_orc(['t/p=1/delta_*/*', 't/p=2/{compacted}/'])") == ["4"]
    write(tmp_path / f"t/p=1/{compacted}/000000_0", n=[1, 1, 1])
    with pytest.raises(Exception, match=f"{compacted}.* replaces"):
        sql(tmp_path, "SELECT sum(n) FROM 't/'")


def test_times_beyond_the_listed_rules_of_a_zone_keep_their_hour(tmp_path):
    # Sydney's times count from a day in summer. So in winter, and before 1900, its clocks are an hour behind the count.
    path, counted = tmp_path / "t.orc", ["1899-12-30 01:00", "2200-01-01 12:00", "2200-07-01 13:00"]
    write(path, time=pa.array(counted).cast(pa.timestamp("s")))
    path.write_bytes(path.read_bytes().replace(b"GMT", b"AET").replace(b"UTC", b"AET"))
    assert sql(tmp_path, "SELECT hour(time) FROM 't.orc' ORDER BY time") == ["0", "12", "12"]


def test_a_char_equals_its_text_without_the_padding(tmp_path):
    path, string, char_of_4 = tmp_path / "t.orc", b"\x08\x07\x20\x00", b"\x08\x11\x20\x04"
    write(path, code=["ab  ", " ab ", None])
    path.write_bytes(path.read_bytes().replace(string, char_of_4))
    assert sql(tmp_path, "SELECT count(*) FROM 't.orc' WHERE code = 'ab'") == ["1"]


def test_a_union_is_a_struct_of_its_tag_and_branches(tmp_path):
    union = pa.UnionArray.from_sparse(pa.array([0, 1], pa.int8()), [pa.array([5, 6]), pa.array(["a", "b"])])
    orc.write_table(pa.table({"u": union}), tmp_path / "u.orc")
    assert sql(tmp_path, "SELECT u.tag, u.field0, u.field1 FROM 'u.orc'") == ["0,5,", "1,,b"]


def test_only_a_query_that_wants_a_damaged_column_fails(spark, tmp_path):
    path = tmp_path / "t.orc"
    orc.write_table(pa.table({"id": range(9000), "text": [str(n**3) for n in range(9000)]}), path, compression="snappy")
    whole = path.read_bytes()
    path.write_bytes(whole[:5000] + b"\xff" * 500 + whole[5500:])
    assert spark.read.orc(str(path)).selectExpr("max(id)").first()[0] == 8999
    with pytest.raises(Exception, match=r"t\.orc.*no valid ORC file"):
        spark.read.orc(str(path)).collect()


def test_the_stripes_of_an_object_are_read_by_several_tasks(mesh, tmp_path):
    draw, path = random.Random(3), tmp_path / "t.orc"
    table = pa.table({"id": range(8000), "filler": [draw.randbytes(1000) for _ in range(8000)]})
    orc.write_table(table, path, stripe_size=1 << 19)
    mesh.run("put", str(path), "orc/t.orc")
    with session(mesh.remote) as spark:
        rows = spark.read.orc("orc/t.orc").selectExpr("id", "spark_partition_id()").collect()
    assert sorted(row[0] for row in rows) == list(range(8000))
    assert len({row[1] for row in rows}) > 1
