"""The package `deltalake` reads the tables that Shoal writes, and the reverse."""

from __future__ import annotations

import math
import time
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from deltalake import DeltaTable, QueryBuilder, write_deltalake

import shoal

pytestmark = pytest.mark.usefixtures("folder")


#: Two values and NULL of each type, the lesser first.
SCALARS = {
    "truth": pa.array([False, True, None]),
    "i8": pa.array([-128, 127, None], pa.int8()),
    "i16": pa.array([-32_768, 32_767, None], pa.int16()),
    "i32": pa.array([-(2**31), 2**31 - 1, None], pa.int32()),
    "i64": pa.array([-(2**63), 2**63 - 1, None], pa.int64()),
    "f32": pa.array([-0.1, 0.1, None], pa.float32()),
    "f64": pa.array([-1e300, 0.1, None], pa.float64()),
    "price": pa.array([Decimal("0.05"), Decimal("12345.67"), None], pa.decimal128(7, 2)),
    "wide": pa.array([Decimal("0.0000000001"), Decimal("9" * 28 + ".0123456789"), None], pa.decimal128(38, 10)),
    "text": pa.array(["a" * 100 + "b", "ü\"'\\\n" + "🐟" * 100, None]),
    "day": pa.array([date(1900, 1, 1), date(9999, 12, 31), None]),
    "clock": pa.array(
        [datetime.fromisoformat(its) for its in ("1969-12-31 23:59:59.999999", "2500-01-01 00:00:00.000001")] + [None]
    ),
    "moment": pa.array([datetime(1950, 1, 1, tzinfo=UTC), datetime(2026, 3, 1, 1, 2, 3, 456_789, UTC), None]),
}
NESTED = {
    "bytes": pa.array([b"", b"\x00\xff", None]),
    "numbers": pa.array([[], [1, None], None]),
    "point": pa.array([{"x": 1, "tags": ["a"]}, {"x": None, "tags": None}, None]),
    "points": pa.array([[{"at": datetime(2026, 1, 1, tzinfo=UTC)}], [None], None]),
    "lookup": pa.array([[("a", 1), ("b", None)], [], None], pa.map_(pa.string(), pa.int64())),
}
ALL_TYPES = pa.table({"id": [0, 1, 2], **SCALARS, **NESTED})

ODD_TEXTS = ["a b", "a/b", "a=b", "100%", "%20", "a+b", "a:b", "#?*[]", "ü🐟", "it's", '"', "a\\b", "..", "null", None]
ODD_PARTITIONS = pa.table({"id": range(len(ODD_TEXTS)), "part": ODD_TEXTS})
#: Types that are written as texts where they are partition values.
PARTITION_TYPES = ["truth", "i8", "i64", "f64", "price", "day", "clock", "moment"]


def by_id(table: Any) -> list[dict[str, Any]]:
    return sorted(pa.table(table).to_pylist(), key=lambda row: row["id"])


def ours(table: str = "shop.t") -> list[dict[str, Any]]:
    return by_id(shoal.sql(f"SELECT * FROM {table}").arrow())


def theirs(version: int | None = None, where: str = "true") -> list[dict[str, Any]]:
    table = DeltaTable("shop/t", version=version)
    return by_id(QueryBuilder().register("t", table).execute(f"SELECT * FROM t WHERE {where}").read_all())


def put(rows: Any, **options: Any) -> None:
    shoal.Folder().put(rows, table="shop.t", **options)


def test_deltalake_reads_every_type() -> None:
    put(ALL_TYPES)
    assert theirs() == ours() == by_id(ALL_TYPES)
    assert by_id(DeltaTable("shop/t").to_pyarrow_dataset().to_table()) == by_id(ALL_TYPES)


def test_put_obeys_keys_and_deltalake_reads_the_table() -> None:
    shoal.sql("CREATE TABLE shop.t (id SERIAL PRIMARY KEY, mail VARCHAR UNIQUE)")
    put(pa.table({"mail": ["a", "b"]}), mode="append")
    Path("more.csv").write_text("id,mail\n3,c\n2,d\n")
    for source, key in [(pa.table({"mail": ["c", "a"]}), "t_mail_key"), ("more.csv", "t_pkey")]:
        with pytest.raises(shoal.Error, match=key):
            put(source, mode="append")
    with pytest.raises(shoal.Error, match="t_pkey"):
        shoal.sql("SELECT 1 AS id, 'e' AS mail").save(table="shop.t", mode="append")
    assert theirs() == ours() == [{"id": 1, "mail": "a"}, {"id": 2, "mail": "b"}]


def test_deltalake_goes_on_with_a_table_that_was_undropped_and_restored() -> None:
    put(ODD_PARTITIONS, partition_by="part")
    shoal.sql("DELETE FROM shop.t WHERE id % 2 = 0")
    shoal.sql("DROP TABLE shop.t")
    assert [it.name for it in Path("shop").iterdir()] == ["_shoal-trash"]
    shoal.sql("UNDROP TABLE shop.t")
    assert [it.name for it in Path("shop").iterdir()] == ["t"]
    assert theirs() == ours() == by_id(ODD_PARTITIONS)[1::2]
    shoal.sql("RESTORE TABLE shop.t TO VERSION AS OF 0")
    DeltaTable("shop/t").create_checkpoint()
    DeltaTable("shop/t").delete("id = 0")
    assert theirs() == ours() == [row for row in by_id(ODD_PARTITIONS) if row["id"] != 0]


def test_vacuum_deletes_what_a_killed_write_left_beside_its_table() -> None:
    put(pa.table({"id": [1]}))
    left, of_another = Path("shop/.t.abc.partial/p=1/part-0.parquet"), Path("shop/.t.old.abc.partial/part-0.parquet")
    for file in (left, of_another):
        file.parent.mkdir(parents=True)
        file.write_text("rows")
    shoal.sql("VACUUM shop.t")
    assert left.exists()
    shoal.sql("VACUUM shop.t RETAIN 0 HOURS FORCE")
    assert sorted(it.name for it in Path("shop").iterdir()) == [".t.old.abc.partial", "t"]


def test_shoal_reads_every_type_and_appends_to_it() -> None:
    write_deltalake("shop/t", ALL_TYPES.slice(0, 1))
    put(ALL_TYPES.slice(1), mode="append")
    assert theirs() == ours() == ours("delta_scan('shop/t')") == ours("'shop/t'") == by_id(ALL_TYPES)


@pytest.mark.parametrize("writer", ["shoal", "deltalake"])
def test_partition_values_keep_odd_characters_and_null(writer: str) -> None:
    if writer == "shoal":
        put(ODD_PARTITIONS, partition_by="part")
    else:
        write_deltalake("shop/t", ODD_PARTITIONS, partition_by="part")
    assert theirs() == ours() == by_id(ODD_PARTITIONS)
    # A file is removed by its path, which both must spell alike.
    shoal.sql("DELETE FROM shop.t WHERE id % 2 = 0")
    assert theirs() == ours() == by_id(ODD_PARTITIONS)[1::2]
    shoal.sql("VACUUM shop.t RETAIN 0 HOURS FORCE")
    assert theirs() == ours() == by_id(ODD_PARTITIONS)[1::2]
    assert len(list(Path("shop/t").glob("part=*/**/*.parquet"))) == len(ODD_TEXTS) // 2


@pytest.mark.parametrize("writer", ["shoal", "deltalake"])
def test_partition_values_keep_their_types(writer: str) -> None:
    rows = ALL_TYPES.select(["id", *PARTITION_TYPES]).set_column(4, "f64", pa.array([-2.5, 0.1, None]))
    if writer == "shoal":
        put(rows, partition_by=PARTITION_TYPES)
    else:
        write_deltalake("shop/t", rows, partition_by=PARTITION_TYPES)
    assert theirs() == ours() == by_id(rows)


def test_deltalake_reads_each_version_that_statements_make() -> None:
    statements = [
        "CREATE TABLE shop.t PARTITIONED BY (part) AS SELECT value AS id, value % 3 AS part, 'old' AS s FROM range(30)",
        "INSERT INTO shop.t VALUES (30, 0, 'new'), (31, NULL, NULL)",
        "DELETE FROM shop.t WHERE id < 4",
        "UPDATE shop.t SET part = 7, s = 'moved' WHERE id % 10 = 0",
        """MERGE INTO shop.t t USING (VALUES (5, 1, 'merged'), (40, 1, 'added')) n (id, part, s) ON t.id = n.id
           WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *""",
        "ALTER TABLE shop.t ADD COLUMN fare DECIMAL(5, 2)",
        "INSERT INTO shop.t (id, part, fare) VALUES (50, 1, 2.5)",
        "OPTIMIZE shop.t",
        "INSERT OVERWRITE shop.t SELECT * FROM shop.t WHERE id >= 30",
        "TRUNCATE shop.t",
        "CREATE OR REPLACE TABLE shop.t AS SELECT 'x' AS id",
    ]
    counts = []
    for version, statement in enumerate(statements):
        assert shoal.sql(statement).rows()[0][1] == version, statement
        assert theirs() == ours(), statement
        counts.append(len(theirs()))
    assert counts == [30, 32, 28, 28, 29, 29, 30, 30, 4, 0, 1]
    assert theirs(version=4) == ours("shop.t VERSION AS OF 4")
    history = shoal.sql("DESCRIBE HISTORY shop.t").arrow().to_pylist()
    operations = {its["version"]: its["operation"] for its in history}
    assert {its["version"]: its["operation"] for its in DeltaTable("shop/t").history()} == operations


def test_deltalake_sees_comments_properties_and_not_null() -> None:
    shoal.sql(
        "CREATE TABLE shop.t (id BIGINT NOT NULL COMMENT 'the key', s VARCHAR) COMMENT 'things' "
        "TBLPROPERTIES ('owner' = 'Ada')"
    )
    table = DeltaTable("shop/t")
    assert (table.metadata().description, table.metadata().configuration["owner"]) == ("things", "Ada")
    fields = [(field.name, field.nullable, field.metadata.get("comment")) for field in table.schema().fields]
    assert fields == [("id", False, "the key"), ("s", True, None)]


def remove_commits_before_the_checkpoint() -> None:
    last = max(Path("shop/t/_delta_log").glob("*.checkpoint*.parquet"))
    for commit in last.parent.glob("*.json"):
        if commit.name[:20] < last.name[:20]:
            commit.unlink()


def test_deltalake_reads_from_a_checkpoint_of_shoal() -> None:
    shoal.sql(
        "CREATE TABLE shop.t (id BIGINT, part VARCHAR) PARTITIONED BY (part) "
        "TBLPROPERTIES ('delta.checkpointInterval' = '4')"
    )
    shoal.sql("INSERT INTO shop.t VALUES (0, 'a b'), (1, NULL), (2, '100%')")
    shoal.sql("DELETE FROM shop.t WHERE id = 0")
    for number in range(3, 7):
        shoal.sql(f"INSERT INTO shop.t VALUES ({number}, 'c')")
    remove_commits_before_the_checkpoint()
    assert theirs() == ours()
    assert [row["id"] for row in theirs()] == [1, 2, 3, 4, 5, 6]


def test_deltalake_reads_and_writes_a_table_that_keeps_itself() -> None:
    at_once = {key: "interval 0 days" for key in ("delta.logRetentionDuration", "delta.deletedFileRetentionDuration")}
    rows = pa.table({"id": range(50), "part": [str(number % 2) for number in range(50)]})
    write_deltalake("shop/t", rows[:1], partition_by="part", configuration={"delta.checkpointInterval": "4"})
    for number in range(1, 50):
        write_deltalake("shop/t", rows[number : number + 1], mode="append")
    settings = at_once | {"delta.autoOptimize.autoCompact": "true", "shoal.autoVacuum": "true"}
    shoal.sql(f"ALTER TABLE shop.t SET TBLPROPERTIES ({', '.join(f'{k!r} = {v!r}' for k, v in settings.items())})")
    for number in range(50, 53):
        shoal.sql(f"INSERT INTO shop.t VALUES ({number}, '0')")
    assert len(list(Path("shop/t").glob("part=*/*.parquet"))) == 2 + 3
    assert [int(entry.stem) for entry in sorted(Path("shop/t/_delta_log").glob("*.json"))] == [52, 53, 54]
    write_deltalake("shop/t", pa.table({"id": [53], "part": ["1"]}), mode="append")
    assert theirs() == ours()
    assert [row["id"] for row in theirs()] == list(range(54))


def test_statistics_hide_no_row_from_deltalake() -> None:
    for at in range(3):
        put(ALL_TYPES.slice(at, 1), mode="append")
    files = pa.table(DeltaTable("shop/t").get_add_actions(flatten=True)).sort_by("min.id").to_pylist()
    bounds = [(its["num_records"], its["min.id"], its["max.id"], its["null_count.i8"]) for its in files]
    assert bounds == [(1, 0, 0, 0), (1, 1, 1, 0), (1, 2, 2, 1)]
    dataset = DeltaTable("shop/t").to_pyarrow_dataset()
    for name, values in SCALARS.items():
        column = pc.field(name)
        for at, condition in enumerate([column == values[0], column == values[1], column.is_null()]):
            assert dataset.to_table(["id"], filter=condition)["id"].to_pylist() == [at], condition


def test_statistics_of_deltalake_hide_no_row_from_shoal() -> None:
    for at in range(3):
        write_deltalake("shop/t", ALL_TYPES.slice(at, 1), mode="append")
    for name, values in SCALARS.items():
        for at in range(2):
            found = shoal.sql(f'SELECT id FROM shop.t WHERE "{name}" = $1', params=[values[at].as_py()])
            assert found.rows() == [(at,)], name


def test_statistics_hide_neither_nan_nor_infinity() -> None:
    put({"id": [0, 1], "x": [1.0, math.nan]})
    put({"id": [2, 3], "x": [1.0, math.inf]}, mode="append")
    assert [row["id"] for row in ours("shop.t WHERE x > 5")] == [1, 3]
    assert 3 in [row["id"] for row in theirs(where="x > 5")]


def test_shoal_reads_the_history_that_deltalake_made() -> None:
    write_deltalake("shop/t", pa.table({"id": [0, 1, 2], "part": ["a", "b", None]}), partition_by="part")
    # Commits are told apart by their milliseconds.
    time.sleep(0.05)
    between = datetime.now(UTC)
    time.sleep(0.05)
    wider = pa.table({"id": [3], "part": ["a"], "fare": [2.5]})
    write_deltalake("shop/t", wider, mode="append", schema_mode="merge")
    DeltaTable("shop/t").delete("id = 1")
    DeltaTable("shop/t").update({"fare": "9.5"}, predicate="id = 2")
    DeltaTable("shop/t").optimize.compact()
    DeltaTable("shop/t").create_checkpoint()
    write_deltalake("shop/t", wider.set_column(0, "id", [[4]]), mode="append")
    for version in range(6):
        assert ours(f"shop.t VERSION AS OF {version}") == theirs(version), version
    assert ours(f"shop.t TIMESTAMP AS OF '{between.isoformat()}'") == theirs(0)

    remove_commits_before_the_checkpoint()
    shoal.sql("INSERT INTO shop.t VALUES (5, 'b', 1)")
    shoal.sql("UPDATE shop.t SET fare = 0 WHERE id = 0")
    assert theirs() == ours()
    assert [(row["id"], row["fare"]) for row in ours()] == [(0, 0), (2, 9.5), (3, 2.5), (4, 2.5), (5, 1)]


def test_the_rules_of_another_writer_are_not_broken() -> None:
    write_deltalake("shop/t", pa.table({"id": [1]}), configuration={"delta.appendOnly": "true"})
    with pytest.raises(shoal.Error, match="(?i)append.?only"):
        shoal.sql("DELETE FROM shop.t")
    DeltaTable("shop/t").alter.add_constraint({"positive": "id > 0"})
    with pytest.raises(shoal.Error, match="(?i)constraint"):
        shoal.sql("INSERT INTO shop.t VALUES (-1)")
    assert theirs() == ours() == [{"id": 1}]


def test_a_table_goes_into_a_mesh_and_back_as_its_files(mesh: shoal.Mesh, folder: Path) -> None:
    write_deltalake("made", ODD_PARTITIONS, partition_by="part")
    for file in Path("made").rglob("*"):
        if file.is_file():
            mesh.put(file, f"shop/t/{file.relative_to('made')}")
    assert by_id(mesh.sql("FROM shop.t").arrow()) == by_id(ODD_PARTITIONS)
    mesh.sql("INSERT INTO shop.t SELECT id + 100, part FROM shop.t")
    mesh.sql("DELETE FROM shop.t WHERE id < 5")
    for found in mesh.ls("shop/t/"):
        mesh_file = folder / found.name
        mesh_file.parent.mkdir(parents=True, exist_ok=True)
        mesh.get(found, mesh_file)
    assert theirs() == by_id(mesh.sql("FROM shop.t").arrow())
    assert len(theirs()) == 2 * len(ODD_TEXTS) - 5


def test_deltalake_reads_tables_that_are_renamed_altered_and_cloned() -> None:
    write_deltalake("shop/first", pa.table({"id": [1, 2], "p": [1, 2], "a": [5, 6], "b": ["x", "y"]}), partition_by="p")
    shoal.sql("CREATE TABLE shop.copy CLONE shop.first")
    for statement in [
        "ALTER TABLE shop.first RENAME TO t",
        "ALTER TABLE shop.t RENAME p TO q, DROP b, ALTER a TYPE DOUBLE",
        "INSERT WITH SCHEMA EVOLUTION OVERWRITE shop.t PARTITION (q = 2) SELECT 3, 7, 'z' AS c",
        "CREATE OR REPLACE TABLE shop.t CLONE shop.copy",
    ]:
        shoal.sql(statement)
        assert theirs() == ours(), statement
    assert theirs(version=3) == [{"id": 1, "q": 1, "a": 5.0, "c": None}, {"id": 3, "q": 2, "a": 7.0, "c": "z"}]
    assert theirs() == theirs(version=0)
